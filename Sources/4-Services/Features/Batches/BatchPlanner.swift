import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Finds the runs that stand for a workflow of a job by now, and makes their steps, on a thread of the store.
///
/// All steps for a workflow are parts, except the last. If that one is missing, the workflow has to be read again.
struct BatchPlanner {
    typealias Step = ExecutionCommand.BatchStep

    /// Successors of one run that a batch job deletes before it reads the workflow again.
    private static let partCountMax = 256
    /// How long a reset waits for the first task of a successor that is just beginning.
    static let firstTaskMilliseconds: Int64 = 2_000

    let job: BatchJob
    let search: RunSearch
    private let milliseconds: Int64?
    /// Those that the job's list names without a run.
    private let listedWorkflows: Set<UTF8Key>

    /// - Parameter milliseconds: the present time. Nil: the job has waited long enough for a first task.
    init(_ job: BatchJob, _ search: RunSearch, at milliseconds: Int64?) {
        (self.job, self.search, self.milliseconds) = (job, search, milliseconds)
        listedWorkflows = Set(job.request.executions.filter(\.runID.isEmpty).map { UTF8Key($0.workflowID) })
    }

    private var reader: RunReader { RunReader(search.database, group: search.scope.group) }
    private var type: Temporal.BatchOperationType { job.request.operation?.type ?? .unspecified }

    /// At the start of the job.
    func wasOpen(_ run: Execution) -> Bool {
        run.isRunning || run.state.closedIndex > job.position?.firstPageIndex ?? job.number
    }

    func steps(forSelected index: LogIndex) throws -> [Step] {
        if let run = try run(index) { return try steps(for: run) }
        let isDeletion = type == .deleteWorkflow || type == .deleteActivity
        return [Step(problem: isDeletion ? "" : "a run was deleted or has expired before the job has reached it")]
    }

    func steps(forListed execution: Temporal.WorkflowExecution) throws -> [Step] {
        let (id, namesRun) = (execution.workflowID, !execution.runID.isEmpty)
        let newest = try newestAtStart(id)
        guard let run = try run(namesRun ? reader.index(of: .runID(UTF8Key(execution.runID))) : newest),
            run.state.section == search.scope.namespace, run.request.workflowID.isExactly(id)
        else { return [Step(problem: "there is no \(job.request.runKind.noun) '\(id)'")] }
        // The list names this workflow in both ways.
        if namesRun, run.id.index == newest, listedWorkflows.contains(UTF8Key(id)) { return [Step()] }
        return namesRun && type == .resetWorkflow ? [try step(for: run, as: .run)] : try steps(for: run)
    }

    private func steps(for run: Execution) throws -> [Step] {
        if job.variant?.repairs == true { return try repairs(of: run) }
        if job.variant?.dismisses == true {
            return [
                Step(commands: [
                    ExecutionCommand.dismissFailure(execution: run.execution, reason: job.request.reason).encoded()
                ])
            ]
        }
        if type == .resetWorkflow { return try resets(of: run) }
        guard run.kind == .workflow, wasOpen(run) else { return [try step(for: run, as: .run)] }
        switch type {
        case .deleteWorkflow: return try deletions(of: run)
        case .unpauseActivity, .resetActivity, .updateActivityOptions:
            let last = try newest(inChainOf: run) ?? run
            return [try step(for: last, as: last.isRunning ? .newest : .run)]
        default: return [try step(for: run, as: .chain)]
        }
    }

    /// The resets of children are parts. All have the request id of the job, so it repairs no workflow twice.
    private func repairs(of run: Execution) throws -> [Step] {
        let name = job.part.map { "\($0.homeMilliseconds)/\(job.fingerprint)" } ?? "\(job.number)"
        var request = Temporal.ResetWorkflowExecutionRequest(
            reason: job.request.reason, requestID: "batch/\(name)",
            identity: job.request.operation?.identity ?? "")
        let planner = RepairPlanner(search, job.repairOptions ?? RepairOptions(), request: request)
        guard try planner.result(for: run) == nil else { return [Step()] }
        let repair = try planner.plan(run)
        guard planner.family.questions.isEmpty else {
            // The runner plans a reset that lacks its repair.
            request.workflowExecution = run.execution
            return [Step(commands: [ExecutionCommand.reset(request: request).encoded()])]
        }
        guard !repair.resets.isEmpty else { return [Step(problem: repair.plan.refusal)] }
        return repair.resets.enumerated().map { index, reset in
            Step(commands: [ExecutionCommand.reset(reset).encoded()], isPart: index < repair.resets.count - 1)
        }
    }

    private func resets(of run: Execution) throws -> [Step] {
        guard let last = try newest(inChainOf: run), last.id == run.id || wasOpen(run) else {
            return [
                Step(problem: "workflow '\(run.request.workflowID)' is not reset, because it has a newer run by now")
            ]
        }
        if let milliseconds, last.id != run.id, last.isRunning, !last.isSwiftWorkflow,
            last.workflowTask.previousStartedEventID == 0,
            abs(last.state.executionMilliseconds - milliseconds) < Self.firstTaskMilliseconds
        {
            return []
        }
        return [try step(for: last, as: .newest)]
    }

    /// The newest run goes first, which ends the chain. The selected one goes last, because a new leader finds the others by it.
    private func deletions(of run: Execution) throws -> [Step] {
        guard !run.isRunning else { return [try step(for: run, as: .newest)] }
        let rows = try search.database.prepare(
            sql: """
                SELECT \(SQL.runColumns) \(runs(of: run.request.workflowID)) AND closed_ms >= \(run.state.closedMilliseconds)
                AND run > \(.index(run.id.index)) ORDER BY closed_ms DESC, run DESC
                """)
        var parts: [Step] = []
        while try rows.step() {
            let later = try reader.run(from: rows)
            guard later.state.firstRunID == run.state.firstRunID, !later.state.isDeleted else { continue }
            guard parts.count < Self.partCountMax else { return parts }
            var part = try step(for: later, as: later.isRunning ? .newest : .run)
            part.isPart = true
            parts.append(part)
        }
        return parts + [try step(for: run, as: .run)]
    }

    private func step(for run: Execution, as target: BatchTarget) throws -> Step {
        try job.request.operation?.step(for: run, as: target, of: job, reader) ?? Step()
    }

    // MARK: - Reading

    private func run(_ index: LogIndex?) throws -> Execution? {
        try index.flatMap { try reader.runWithoutEvents($0) }?.get()
    }

    private func runs(of id: String) -> SQL {
        "FROM run_states INDEXED BY states_by_workflow WHERE namespace = \(search.namespace) AND workflow_id = \(.text(id))"
    }

    private func newestAtStart(_ id: String) throws(StorageError) -> LogIndex? {
        let start = StateValue.index(job.number)
        let run = try search.database.number(
            sql: """
                SELECT iif(superseded AND closed_index < \(start), 0, run) \(runs(of: id)) AND run < \(start)
                AND superseded < 2 ORDER BY closed_ms DESC, run DESC LIMIT 1
                """)
        return run > 0 ? LogIndex(UInt64(run)) : nil
    }

    /// Nil: the newest run of the workflow id is deleted, or belongs to another start.
    private func newest(inChainOf first: Execution) throws -> Execution? {
        guard !first.isRunning else { return first }
        let newest = try run(reader.index(of: .newest(search.scope.namespace, UTF8Key(first.request.workflowID))))
        return newest?.state.firstRunID == first.state.firstRunID ? newest : nil
    }
}
