import RaftoralArguments
import RaftoralClientCommands
import RaftoralMessages
import RaftoralTransfer

/// What `raftoral import --held` does with the runs that an import has left to the operator.
enum HeldRunsAction: String, Choice {
    case list, release, delete

    /// The held runs that `raftoral import --held list` shows. It counts the others.
    private static let shownCountMax = 1000

    private struct View: Encodable {
        var count = 0
        var runs: [[String: String]] = []
    }

    func run(
        on target: ImportTarget, workflowID: String, asks: Bool, _ format: OutputFormat, _ context: TransferContext
    )
        async throws
    {
        let columns = ["workflow_id", "run_id", "stage", "problem"]
        var view = View()
        try await target.heldRuns(workflowID: workflowID) { page in
            for run in selected(page) {
                view.count += 1
                guard view.count <= Self.shownCountMax else { continue }
                view.runs.append(
                    Dictionary(
                        uniqueKeysWithValues: zip(columns, [run.workflowID, run.runID, "\(run.stage)", run.problem])))
            }
        }
        guard self != .list else {
            if format == .table, view.count > 0 {
                Console.table(
                    ["WORKFLOW", "RUN", "STAGE", "PROBLEM"], view.runs.map { run in columns.compactMap { run[$0] } })
            }
            return Console.answer(format, view, "held runs: \(view.count)")
        }
        guard view.count > 0 else {
            throw TransferFailure(
                "no import holds such a run in namespace '\(target.namespace)': see --held list", code: .notFound)
        }
        if asks {
            let risk = self == .delete ? "they may have no other copy" : "their steps repeat if they also run elsewhere"
            try await context.requireConsent("to \(rawValue) the held runs (\(view.count)), although \(risk)")
        }
        var done = 0
        try await target.heldRuns(workflowID: workflowID) { page in
            for result in try await target.resolve(selected(page), deletes: self == .delete) {
                guard result.outcome != .refused else { throw TransferFailure(result.problem) }
                done += 1
                context.reporter.progress("Resolving held runs", done: done, of: view.count)
            }
        }
        Console.answer(format, view, "\(rawValue)d runs: \(done)")
    }

    /// The runs that `export --move` holds may already continue in another cluster, so only that command resolves them.
    private func selected(_ runs: [HeldRun]) -> [HeldRun] { runs.filter { self == .list || $0.stage != .exported } }
}
