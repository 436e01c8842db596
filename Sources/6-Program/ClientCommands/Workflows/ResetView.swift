import RaftoralArguments
import RaftoralMessages

/// The choices of a repair, for one workflow or for a batch job.
struct RepairFlags: ArgumentGroup {
    @Flag(
        help:
            "Repair or reset in spite of the risks that the preview names, such as completed steps that may run again.")
    var allowRepeats = false
    @Flag(
        help: "Let the workflow code begin the failed steps again, so that a fix of their arguments or options applies."
    )
    var decideAgain = false
    @Option(
        help: "Also retry the failed steps with this name or event id, and keep the steps after them. May be repeated.")
    var step: [String] = []
}

extension RepairPlan {
    /// A saga has undone steps, so no consent allows the repair.
    var hasCompensated: Bool { changes.contains { $0.effect == "compensated" } }
}

/// The preview of a repair or a reset.
struct ResetView: Encodable {
    var workflowID, runUUID, summary: String
    var obstacle, newRunUUID: String?
    var eventID: Int64
    var repeatedSteps: [RepeatedStepView]
    var changes: [ChangeView]
    var keptStepCount: UInt64
    var risks, warnings: [String]
    /// `--allow-repeats` accepts all that stands against the repair.
    var needsRepeats: Bool

    init(_ plan: RepairPlan) {
        (workflowID, runUUID, summary, eventID) = (plan.workflowID, plan.runID, plan.summary, plan.eventID)
        (keptStepCount, risks, warnings) = (plan.keptStepCount, plan.risks, plan.warnings)
        needsRepeats = plan.needsRepeats
        repeatedSteps = plan.repeatedSteps.map(RepeatedStepView.init)
        changes = plan.changes.map(ChangeView.init)
        obstacle = plan.obstacle.isEmpty ? nil : plan.obstacle
    }

    var lines: [String] {
        guard obstacle == nil || !risks.isEmpty else { return [] }
        var lines = ["\(workflowID), run \(runUUID): \(summary)"] + changes.flatMap(\.lines)
        lines.append("Completed steps that are kept: \(keptStepCount)")
        // The obstacle has only the first risks.
        let further = risks.filter { needsRepeats && obstacle?.contains($0) == false }
        return lines + (further + warnings).map { "▲ \($0)" }
    }
}

struct ChangeView: Encodable {
    var effect, title: String
    var items: [RepeatedStepView]

    init(_ change: RepairChange) {
        (effect, title) = (change.effect, change.title)
        items = change.items.map(RepeatedStepView.init)
    }

    var lines: [String] {
        items.isEmpty ? ["\(title): only workflow code, no recorded step"] : ["\(title):"] + items.map(\.line)
    }
}

struct RepeatedStepView: Encodable {
    var kind, name, outcome: String
    var count: UInt64

    init(_ step: RepeatedStep) { (kind, name, outcome, count) = (step.kind, step.name, step.outcome, step.count) }

    fileprivate var line: String {
        let words = [kind, name, count > 1 ? "×\(count)" : "", outcome.isEmpty ? "" : "(\(outcome))"]
        return "  " + words.filter { !$0.isEmpty }.joined(separator: " ")
    }
}

extension Advice {
    /// The cluster's advice, with the user's way to follow it.
    /// - Parameter commands: by action.
    func sentence(_ commands: [String: String]) -> String { commands[action].map { "\(text): \($0)" } ?? text }
}
