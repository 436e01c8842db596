import RaftoralBase
import RaftoralMessages

/// Where a move stands, as `raftoral import --status` shows it.
package struct MoveStanding: Encodable {
    package enum Step: String, Encodable {
        case none, copying, copied, switching, switched, releasing, done, undoing, undone

        var note: ImportNote { ImportNote(key: "step", value: Array(rawValue.utf8)) }
    }

    package let step: Step
    package let source: String
    package let query: String
    package let closed: Bool
    /// Nil if no class of objects is closed.
    package let closedClasses: [String]?
    package let ended: Int64
    package let held: Int64

    package init(of target: ImportTarget) {
        let record = target.record
        step =
            switch record.phase {
            case .copying:
                Step(rawValue: String(decoding: target.note(Step.none.note.key) ?? [], as: UTF8.self)) ?? .copying
            case .releasing, .released: .releasing
            case .undoing, .discarding: .undoing
            case .done: .done
            case .undone: .undone
            default: .none
            }
        closed =
            record.gate?.closure ?? .open != .open
            || record.closesNamespace && [.copying, .releasing, .undoing, .discarding].contains(record.phase)
        let classes = record.gate?.closedClasses.map(\.name) ?? []
        closedClasses = classes.isEmpty ? nil : classes
        (source, query, ended, held) = (record.source, record.query, record.endedCount, record.heldCount)
    }

    package var isUnfinished: Bool { ![.none, .done, .undone].contains(step) }

    package var advice: String {
        guard let names = closedClasses?.joined(separator: ", "), !isUnfinished else { return nextStep }
        return
            "\(nextStep) The objects of these classes live elsewhere: \(names). --open --force lets their keys begin anew."
    }

    private var nextStep: String {
        switch step {
        case .copying: "The workflows run on the source. If no command is copying, repeat it."
        case .copied: "The workflows run on the source. Next: --phase switch, or --undo."
        case .switching:
            "The workflows are paused, and some may be terminated on the source. Next: --phase switch, or --undo."
        case .switched:
            "The workflows are paused: terminated on the source, and held here. Next: --phase release, or --undo."
        case .releasing:
            "The workflows continue here. If no command is running, repeat it, so that the schedules continue, too."
        case .undoing: "If no command is running, repeat --undo."
        case .none, .done, .undone:
            closed
                ? "The namespace is closed, because its workflows run elsewhere. --open opens it."
                : "No move is in progress."
        }
    }
}
