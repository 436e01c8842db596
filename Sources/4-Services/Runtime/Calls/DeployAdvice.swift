import RaftoralBase

/// The lines with which one version of the code finishes both the runs from before a deploy and those that began under it.
///
/// A replay cannot see which edit has caused its stall, so each line names the edit that it is for. New runs do what the stalled
/// code does.
struct DeployAdvice {
    /// A step that the code asks for, and whose name and id the history lacks.
    var added: Call?
    /// A step that the code has not reached, and whose name and id the history has only once.
    var removed: Call?
    /// A patch without a step, which was false just before `removed`.
    var declinedPatch: String?

    /// Whether only the names of the two steps differ.
    var mayBeRename: Bool {
        guard let added, let removed else { return false }
        return added.hasID == removed.hasID && added.id.isExactly(removed.id) && !added.name.isExactly(removed.name)
    }

    /// Continues the text of a stall. Empty: no line would tell the two kinds of runs apart.
    var text: String {
        var lines: [String] = []
        if let removed, let declinedPatch {
            lines.append("If the patch guards \"\(removed.name)\", write `\(condition(declinedPatch, removed))`")
        }
        if let added {
            let line = "if try \(condition("add-\(added.name)", added))"
            lines.append("If \"\(added.name)\" was added, put it behind `\(line)`")
        }
        if let removed {
            let line =
                "if try \(condition("had-\(removed.name)", removed)) "
                + "&& !context.patched(\("drop-\(removed.name)".debugDescription))"
            lines.append("If \"\(removed.name)\" was removed, put it back behind `\(line)`")
        }
        if mayBeRename, let added, let removed {
            let line = "formerNames: [\(removed.name.debugDescription)]"
            lines.append("If \"\(removed.name)\" was renamed to \"\(added.name)\", give it `\(line)`")
        }
        if lines.isEmpty { return "" }
        if added?.hasID == true || removed?.hasID == true { lines.append("For ID, write what gives the step its id") }
        // The status knows by this sentence that the text has lines.
        return ". One version of the code can finish the runs from before and after a deploy. "
            + lines.joined(separator: ". ")
    }

    private func condition(_ patch: String, _ step: Call) -> String {
        "context.patched(\(patch.debugDescription), step: \(step.name.debugDescription)\(step.hasID ? ", id: ID" : ""))"
    }
}
