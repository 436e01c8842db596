import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The next steps of a job, made on a thread of the store.
struct BatchPage: Sendable {
    /// A page of steps ends with the one that exceeds this.
    private static let byteCountMax = 4 << 20

    private(set) var steps: [ExecutionCommand.BatchStep] = []
    private(set) var isLast = true
    private var byteCount = 0

    init(
        of job: BatchJob, after position: ListPosition?, doneCount: Int64, count: Int, _ search: RunSearch,
        _ condition: Condition
    ) throws(StorageError) {
        let reader = RunReader(search.database, group: search.scope.group)
        var (page, failure): (Self, StorageError?) = (Self(), nil)
        /// False: the page is full.
        func add(_ id: String, position: ListPosition?, _ make: () throws -> ExecutionCommand.BatchStep?) -> Bool {
            var step = ExecutionCommand.BatchStep(
                job: job.number, problem: "there is no \(job.request.runKind.noun) '\(id)'")
            do { step = try make() ?? step } catch let error as StorageError { failure = error } catch {
                step.problem = "workflow '\(id)' cannot be read: \(error)"
            }
            (step.doneCount, step.position) = (doneCount + Int64(page.steps.count), position)
            page.steps.append(step)
            page.byteCount += step.commands.reduce(0) { $0 + $1.count }
            return failure == nil && page.steps.count < count && page.byteCount <= Self.byteCountMax
        }
        if let position {
            // A run that has continued as new since the job began stands for its successor, which the list does not have.
            let condition = job.request.restricting(condition, to: [.running, .continuedAsNew])
            var isPastRunning = false
            let next = try search.list(condition, after: position, expectedCount: count) { run, _ in
                let moved = position.moved(to: run)
                isPastRunning =
                    job.request.operation?.takesEndedRuns != true
                    && moved.closedMilliseconds < RunTables.openMilliseconds
                guard !isPastRunning else { return false }
                return add(run.request.workflowID, position: moved) {
                    try job.request.operation?.step(for: run, of: job, followsChain: true, reader)
                }
            }
            page.isLast = next == nil || isPastRunning
        } else {
            for execution in job.request.executions.dropFirst(Int(doneCount)) {
                let name = RunName(workflowID: execution.workflowID, runID: execution.runID, in: search.scope.namespace)
                page.isLast = add(execution.workflowID, position: nil) {
                    guard let run = try reader.index(of: name).flatMap({ try reader.run($0, byteCountMax: 0) }),
                        run.state.section == search.scope.namespace,
                        run.request.workflowID.isExactly(execution.workflowID)
                    else { return nil }
                    return try job.request.operation?.step(
                        for: run, of: job, followsChain: execution.runID.isEmpty, reader)
                }
                guard page.isLast else { break }
            }
        }
        if let failure { throw failure }
        self = page
    }

    private init() {}
}

extension ListPosition {
    /// A run that has ended since the first page keeps its place among the running ones.
    fileprivate func moved(to run: Execution) -> Self {
        var position = self
        position.run = run.id.index
        position.closedMilliseconds =
            run.state.closedIndex > firstPageIndex ? RunTables.openMilliseconds : run.state.listedEndMilliseconds
        return position
    }
}
