import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Gives each failed run the id of its group and its message, as rows among its search attributes. So filters and deletions need
/// nothing new.
///
/// Programs below protocol level 10 store failed runs without some of these rows, and a node can go back to one until the level
/// rises. So each batch notes its index, and a store at another index is completed when it is opened.
enum FailureIndex {
    static let attribute = "RaftoralFailure"
    /// Only in filters. Its rows have the name `attribute`, so that every release removes them with the group's id.
    static let messageAttribute = "RaftoralFailureMessage"

    static let creation =
        "CREATE TABLE IF NOT EXISTS failure_index (only INTEGER PRIMARY KEY CHECK (only = 1), applied_index INTEGER NOT NULL);"
    static let confirmation = "INSERT OR REPLACE INTO failure_index SELECT 1, applied_index FROM head"

    /// Failed runs that one transaction adds to their groups, when a store that lacks their rows is opened.
    private static let runCountPerTransaction = 10_000

    /// A run that has not failed costs no statement.
    static func update(_ run: LogIndex, from old: ExecutionState?, to new: ExecutionState, in database: StateDatabase)
        throws(StorageError)
    {
        if new.failureVerdict == .needsAction, old?.failureVerdict == .unspecified {
            try database.execute(
                "DELETE FROM run_attributes WHERE run = ? AND name = ? AND form = ?", .index(run), .text(attribute),
                .integer(IndexedValues.Form.unjudged.rawValue))
        }
        guard new.hasOpenFailure != (old?.hasOpenFailure ?? false) else { return }
        guard new.hasOpenFailure else {
            return try database.execute(
                "DELETE FROM run_attributes WHERE run = ? AND name = ?", .index(run), .text(attribute))
        }
        try add(run, new, to: database)
    }

    private static func add(_ run: LogIndex, _ state: ExecutionState, to database: StateDatabase) throws(StorageError) {
        guard let ending = try RunEnding(of: run, state, database), let group = ending.group else { return }
        var rows: [(IndexedValues.Form, String)] = [
            (.string, group), (.failureMessage, ending.failure.failureMessage),
        ]
        if ending.isDeclaredFinal, state.failureVerdict == .unspecified { rows.append((.unjudged, "")) }
        for (form, value) in rows {
            try database.execute(
                "INSERT OR IGNORE INTO run_attributes VALUES (?, ?, ?, ?, ?, ?)", .index(run), .text(attribute),
                .integer(form.rawValue), .text(value), .int(state.section), .integer(state.closedMilliseconds))
        }
    }

    static func completeIfStale(_ database: StateDatabase, report: (String) -> Void) throws(StorageError) {
        let isStale = """
            SELECT EXISTS (SELECT 1 FROM run_counts WHERE status IN (3, 7))
            AND NOT EXISTS (SELECT 1 FROM failure_index JOIN head USING (applied_index))
            """
        guard !database.isTrial, try database.number(isStale) == 1 else { return }
        let lacking: SQL = """
            SELECT run FROM run_states AS r INDEXED BY states_by_status
            WHERE namespace IN (SELECT namespace FROM run_counts) AND status IN (3, 7) AND NOT EXISTS (SELECT 1 FROM run_attributes
            WHERE run = r.run AND name = \(.text(attribute)) AND form = \(IndexedValues.Form.failureMessage.rawValue))
            """
        let runs = try database.all(lacking.text, lacking.values) { LogIndex($0.number(0)) }
        let reader = RunReader(database, group: .firstWorkflows)
        for done in stride(from: 0, to: runs.count, by: runCountPerTransaction) {
            if done > 0 { report("grouping the failed runs in \(database.path): \(done) of \(runs.count)") }
            try database.transaction { () throws(StorageError) in
                for index in runs[done...].prefix(runCountPerTransaction) {
                    guard case .success(let run)? = try reader.runWithoutEvents(index), run.state.hasOpenFailure
                    else { continue }
                    try add(index, run.state, to: database)
                }
            }
            try database.checkpoint()
        }
        try database.transaction { () throws(StorageError) in try database.run(confirmation) }
        try database.checkpoint()
    }

    /// A new start of the same workflow id does not touch the failed run, so the filter has to exclude that case.
    static func query(_ group: String) -> String {
        "\(attribute) = \(Explanation.quoted(group)) AND \(SDKName.hasSuccessorAttribute) = false"
    }

    static func query(_ groupQuery: String, message: String) -> String {
        "\(groupQuery) AND \(messageAttribute) = \(Explanation.quoted(message))"
    }

    static func failure(of run: Execution, _ database: StateDatabase) throws(StorageError) -> RunFailure? {
        guard !run.isRunning, run.state.status != .completed,
            var failure = try RunEnding(of: run.id.index, run.state, database)?.failure
        else { return nil }
        let sql = "SELECT value FROM run_attributes WHERE run = ? AND name = ? ORDER BY form"
        failure.query = try database.first(sql, [.index(run.id.index), .text(attribute)]) { query($0.text(0)) } ?? ""
        return failure
    }
}

/// What the last event of a run says about its failure.
private struct RunEnding {
    var failure: RunFailure
    /// Nil: a retry or a cron schedule has continued the run.
    var group: String?
    /// The code or one of its steps has said that a retry would not help.
    var isDeclaredFinal = false

    init?(of run: LogIndex, _ state: ExecutionState, _ database: StateDatabase) throws(StorageError) {
        let sql = "SELECT events FROM run_events WHERE run = ? ORDER BY first_event DESC LIMIT 1"
        let stored = try database.first(sql, [.index(run)]) { $0.bytes(0) }
        let bytes = try database.unpacked(stored ?? [], of: run)
        var failure = RunFailure(
            runID: state.runID, workflowID: state.request.workflowID, resetRunID: state.resetRunID,
            dismissal: state.dismissal, isOutcome: state.isOutcome)
        var (title, detail, pattern, nextRunID) = ("The workflow failed", "", "", "")
        switch EventLog(bytes ?? [])?.last {
        case .workflowExecutionFailedEventAttributes(let end):
            let chain = FailureChain(end.failure)
            (failure.cause, failure.failureMessage) = (chain.cause, chain.message.firstLine)
            (detail, pattern, nextRunID) = (chain.cause, chain.pattern, end.newExecutionRunID)
            if state.function != nil { failure.step = failure.failureMessage.text(after: "step \"", upTo: "\"") ?? "" }
            failure.hasUsedUpAttempts = state.function?.hasUsedUpAttempts == true
            isDeclaredFinal =
                chain.isFinal && !chain.isImposed && chain.cause != FailureChain.misuseType
                || state.function.map {
                    $0.hasFinalFailure || chain.message.hasPrefix("step \"") && !$0.hasUsedUpAttempts
                } == true
            guard let step = chain.step else { break }
            failure.step = step.name.shortened(to: 100)
            failure.hasUsedUpAttempts = chain.hasUsedUpAttempts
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
