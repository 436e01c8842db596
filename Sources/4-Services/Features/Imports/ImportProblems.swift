import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages

extension ImportJournal {
    /// The deadline, while the import still needs the runs on the source.
    var openDeadlineMilliseconds: Int64? {
        deadlineMilliseconds > 0 && (phase == .copying || phase == .undoing) ? deadlineMilliseconds : nil
    }
}

extension Finding {
    /// It is nil unless the namespace has an unfinished import.
    init?(importOf namespace: Namespace) {
        guard let journal = namespace.record.journal, journal.isUnfinished else { return nil }
        let (deadline, isUndoing) = (
            journal.openDeadlineMilliseconds, journal.phase == .undoing || journal.phase == .discarding
        )
        let query = journal.query.isEmpty ? "" : " with the query \"\(journal.query.shortened(to: 500))\""
        let others = journal.gate?.openTypes.isEmpty == false ? ", except those of types that have moved" : ""
        let closed = namespace.isClosed ? " The namespace starts no workflows\(others)." : ""
        let warning = deadline.map {
            " Finish it before \(CivilDate.text(seconds: $0 / 1_000)), when the source may delete the runs that it has terminated."
        }
        self.init(
            problem: WorkflowProblem(
                reason: .import, namespace: namespace.name, count: 1,
                summary: "The import from \(journal.source.shortened(to: 300))\(query) is unfinished.\(closed)",
                remedy:
                    "If 'raftoral import\(isUndoing ? " --undo" : "")' no longer runs, repeat it. With --status it shows the next phase.\(warning ?? "")",
                sinceMilliseconds: journal.beganMilliseconds, query: Explanation.query([.held]),
                deadlineMilliseconds: deadline ?? 0))
    }
}

extension Explanation {
    /// The cause of a held run is its stage.
    var ofHold: (summary: String, remedy: String) {
        let decide = "Decide with 'raftoral import --namespace NAME --held release' or '--held delete'."
        switch group.cause {
        case "copied":
            return (
                "Imported copies are held, because their originals may have continued.",
                "After a release, steps may repeat. \(decide)"
            )
        case "failed":
            let problem = (wait?.message ?? "").shortened(to: 300).prefix { !$0.isNewline }
            return (
                "An import could not move runs safely, and holds them: \"\(problem)\"", "Check the source. \(decide)"
            )
        case "exported":
            return (
                "An export holds runs that move to another cluster.",
                "When they run there, use 'raftoral export --finish PATH'. If they were never imported, 'raftoral export --undo' with the --query of the move."
            )
        case "undone":
            return ("Held runs continue on their source.", "Finish 'raftoral import --undo', which deletes them.")
        case "saved":
            return (
                "An import has saved runs that may still be live on the source.",
                "Finish 'raftoral import', or undo it."
            )
        default:
            return (
                "An import holds runs that have stopped on the source.",
                "Finish 'raftoral import', which releases them."
            )
        }
    }
}
