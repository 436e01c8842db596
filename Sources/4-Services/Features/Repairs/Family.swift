import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// Reads the runs for one verdict, on a thread of the store, and notes what it has to ask other shards.
final class Family {
    /// The obstacle of a plan with open questions.
    static let obstacle = "The workflow has a child or a parent in another group, which has not been asked yet."

    let search: RunSearch
    let reader: RunReader
    /// By the encoded question.
    var answers: [[UInt8]: ExamineRelativeResponse] = [:]
    private(set) var questions: [ExamineRelativeRequest] = []
    /// The runs that were examined, and the size of the histories that were read.
    var runCount = 0
    private(set) var byteCount = 0
    var isTooLarge: Bool {
        runCount > RepairPlanner.repairedRunCountMax || byteCount > RepairPlanner.repairedByteCountMax
    }

    init(_ search: RunSearch) {
        self.search = search
        reader = RunReader(search.database, group: search.scope.group)
    }

    /// Each verdict has the whole limits.
    func beginVerdict() {
        runCount = 0
        byteCount = 0
    }

    func owns(_ workflowID: String) -> Bool {
        search.scope.range.isWhole
            || search.scope.range.contains(search.scope.owned.hash(of: workflowID))
    }

    /// Without its events. An empty id stands for the newest run.
    func run(_ id: String = "", of workflowID: String) throws(StorageError) -> Execution? {
        try reader.workflow(workflowID, run: id, in: search.scope.namespace.namespace)
    }

    /// Nil also for a run that has expired, or has moved to another shard.
    func listedRun(_ id: String, of workflowID: String) throws(StorageError) -> Execution? {
        try run(id, of: workflowID).flatMap {
            ($0.state.listedEndMilliseconds >= search.scope.expiryMilliseconds || $0.state.isRetainedCall)
                && owns($0.request.workflowID) ? $0 : nil
        }
    }

    func withHistory(_ run: Execution) throws -> Execution {
        guard let whole = try reader.run(run.id.index) else { throw RepairObstacle("The run has been deleted.") }
        byteCount += whole.history.byteCount
        return whole
    }

    /// Returns nil until the shard of the relative has answered.
    func ask(_ asked: ExamineRelativeRequest) -> ExamineRelativeResponse? {
        var question = asked
        question.namespace = search.scope.name
        guard let answer = answers[question.encoded()] else {
            questions.append(question)
            return nil
        }
        runCount += answer.isTooLarge ? RepairPlanner.repairedRunCountMax + 1 : Int(answer.runCount)
        byteCount += Int(answer.byteCount)
        return answer
    }

    /// Whether the schedule of this ended run has had another one since, in any shard.
    func isOvertaken(_ run: Execution) throws -> Bool {
        guard let id = run.request.scheduleID else { return false }
        let filter =
            "TemporalScheduledById = \(Explanation.quoted(id)) AND CloseTime > \(run.state.closedMilliseconds)000000"
        return try hasRuns(matching: filter)
            || !search.scope.range.isWhole && ask(.init(filter: filter))?.mayHaveReacted != false
    }

    /// Whether a limit has counted this run, and may have let others run since. A successor keeps the slot.
    func hasGivenUpSlot(_ run: Execution) throws(StorageError) -> Bool {
        guard run.slot.own != nil, !run.isRunning else { return false }
        return try self.run(of: run.request.workflowID)?.isRunning != true
    }

    func hasRuns(matching filter: String) throws -> Bool {
        try search.count(search.condition(FilterSyntax(filter)).get()).values.contains { $0 > 0 }
    }
}
