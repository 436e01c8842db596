import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Gives each failed run the id of its group, as a row among its search attributes. So filters and deletions need nothing new.
enum FailureIndex {
    static let attribute = "RaftoralFailure"

    /// A run that has not failed costs no statement.
    static func update(_ run: LogIndex, from old: ExecutionState?, to new: ExecutionState, in database: StateDatabase)
        throws(StorageError)
    {
        guard new.hasOpenFailure != (old?.hasOpenFailure ?? false) else { return }
        guard new.hasOpenFailure else {
            return try database.execute(
                "DELETE FROM run_attributes WHERE run = ? AND name = ?", .index(run), .text(attribute))
        }
        guard let group = try RunEnding(of: run, new, database)?.group else { return }
        try database.execute(
            "INSERT OR IGNORE INTO run_attributes VALUES (?, ?, ?, ?, ?, ?)", .index(run), .text(attribute),
            .integer(AttributeIndex.Form.string.rawValue), .text(group), .int(new.section),
            .integer(new.closedMilliseconds))
    }

    /// A new start of the same workflow id does not touch the failed run, so the filter has to exclude that case.
    static func query(_ group: String) -> String {
        "\(attribute) = \(Explanation.quoted(group)) AND RaftoralHasSuccessor = false"
    }

    static func failure(of run: Execution, _ database: StateDatabase) throws(StorageError) -> RunFailure? {
        guard !run.isRunning, run.state.status != .completed,
            var failure = try RunEnding(of: run.id.index, run.state, database)?.failure
        else { return nil }
        let sql = "SELECT value FROM run_attributes WHERE run = ? AND name = ?"
        failure.query = try database.first(sql, [.index(run.id.index), .text(attribute)]) { query($0.text(0)) } ?? ""
        return failure
    }
}

/// What the last event of a run says about its failure.
private struct RunEnding {
    var failure: RunFailure
    /// Nil: a retry or a cron schedule has continued the run.
    var group: String?

    init?(of run: LogIndex, _ state: ExecutionState, _ database: StateDatabase) throws(StorageError) {
        let sql = "SELECT events FROM run_events WHERE run = ? ORDER BY first_event DESC LIMIT 1"
        let stored = try database.first(sql, [.index(run)]) { $0.bytes(0) }
        let bytes = try database.unpacked(stored ?? [], of: run)
        var failure = RunFailure(runID: state.runID, workflowID: state.request.workflowID, resetRunID: state.resetRunID)
        var (title, detail, pattern, nextRunID) = ("The workflow failed", "", "", "")
        switch EventLog(bytes ?? [])?.last {
        case .workflowExecutionFailedEventAttributes(let end):
            let chain = FailureChain(end.failure)
            (failure.cause, failure.failureMessage) = (chain.cause, chain.message.firstLine)
            (detail, pattern, nextRunID) = (chain.cause, chain.pattern, end.newExecutionRunID)
            if state.function != nil { failure.step = failure.failureMessage.text(after: "step \"", upTo: "\"") ?? "" }
            guard let step = chain.step else { break }
            failure.step = step.name.shortened(to: 100)
            title =
                "\(step.kind.rawValue.prefix(1).uppercased())\(step.kind.rawValue.dropFirst()) \(failure.step) failed"
        case .workflowExecutionTimedOutEventAttributes(let end):
            (title, failure.cause, nextRunID) = ("The workflow timed out", Wait.timeout, end.newExecutionRunID)
        case .workflowExecutionTerminatedEventAttributes(let end):
            (title, failure.failureMessage) = ("The workflow was terminated", end.reason.firstLine)
        default: return nil
        }
        failure.summary = title + Explanation.detail(detail, failure.failureMessage)
        var hash = StableHash()
        for text in [
            state.request.workflowType.name, title, failure.step.filter { !("0"..."9").contains($0) }, pattern,
        ] {
            hash.add(text)
            hash.add(0)
        }
        self.failure = failure
        group = nextRunID.isEmpty ? String(hash.mixed, radix: 16) : nil
    }
}
