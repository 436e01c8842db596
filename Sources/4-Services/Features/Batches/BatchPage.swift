import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// The next steps of a job, made on a thread of the store.
struct BatchPage: Sendable {
    /// A page of steps ends with the one that exceeds this.
    private static let byteCountMax = 4 << 20

    /// As it will be after the steps, each counted as completed. The next page continues from there.
    private(set) var job: BatchJob
    private(set) var steps: [ExecutionCommand.BatchStep] = []
    private(set) var isLast = false
    /// The page ends within a workflow, which has to be read again when the steps are applied.
    private(set) var isCut = false
    private let count: Int
    private var byteCount = 0

    init(_ planner: BatchPlanner, count: Int, _ filter: Condition) throws(StorageError) {
        (job, self.count) = (planner.job, count)
        guard job.position != nil else {
            for execution in job.request.executions.dropFirst(Int(job.doneCount)) {
                guard hasRoom else { return }
                try add { try planner.steps(forListed: execution) }
            }
            isLast = !isCut
            return
        }
        for run in job.selection?.runs.dropFirst(Int(job.doneCount)) ?? [] {
            guard hasRoom else { return }
            try add { try planner.steps(forSelected: run) }
        }
        if job.selection?.count == job.totalCount { isLast = !isCut } else { try addUnselected(planner, filter) }
    }

    private var hasRoom: Bool { !isCut && steps.count < count && byteCount <= Self.byteCountMax }

    /// Continues the list behind the selection: first the runs that were open at the start of the job, then the others.
    private mutating func addUnselected(_ planner: BatchPlanner, _ filter: Condition) throws(StorageError) {
        guard hasRoom, var position = job.position else { return }
        let (open, count) = (RunTables.openMilliseconds, count)
        var found: [ListPosition] = []
        if position.closedMilliseconds == open {
            let recent = Condition.column(.close, .range(.init(value: .integer(position.firstPageMilliseconds)), nil))
            _ = try planner.search.list(
                .all(filter.takingRunsAsOpen.conjuncts + [recent]), after: position, expectedCount: count
            ) { run, _ in
                guard planner.wasOpen(run) else { return false }
                position.run = run.id.index
                found.append(position)
                return found.count < count
            }
            position.closedMilliseconds = open - 1
        }
        let reach = BatchReach(job.request.operation, job.variant)
        if found.count < count, reach != .running {
            _ = try planner.search.list(reach.narrowing(filter), after: position, expectedCount: count) {
                run, _ in
                (position.closedMilliseconds, position.run) = (run.state.closedMilliseconds, run.id.index)
                found.append(position)
                return found.count < count
            }
        }
        for position in found {
            guard hasRoom else { return }
            job.position = position
            try add { try planner.steps(forSelected: position.run) }
        }
        isLast = !isCut && found.count < count
    }

    /// Adds the steps for one workflow.
    private mutating func add(_ make: () throws -> [ExecutionCommand.BatchStep]) throws(StorageError) {
        let made: [ExecutionCommand.BatchStep]
        do { made = try make() } catch let error as StorageError { throw error } catch {
            made = [.init(problem: "a run cannot be read: \(error)")]
        }
        isCut = made.last?.isPart ?? true
        for var step in made {
            (step.job, step.doneCount, step.previousHash, step.position) = (
                job.number, job.doneCount, job.lastStepHash, job.position
            )
            step.hash = ExecutionCommand.batchStep(step).encoded().fingerprint
            job.lastStepHash = step.hash
            if !step.isPart { job.completedCount += 1 }
            steps.append(step)
            byteCount += step.commands.reduce(0) { $0 + $1.count }
        }
    }
}

extension [UInt8] {
    var fingerprint: UInt64 { reduce(into: StableHash()) { $0.add(UInt64($1)) }.value }
}
