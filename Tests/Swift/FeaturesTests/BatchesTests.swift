import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

private typealias Step = ExecutionCommand.BatchStep

extension ListedStore {
    /// Starts a run, which succeeds the open run of the workflow if there is one.
    fileprivate func next(_ id: String, chain: String = "first") {
        time += 1
        if let place = runs.lastIndex(where: { $0.id == id && $0.status == 1 }) { end(place, status: 3) }
        start(ListedRun(id: id, shape: { $0.firstRunID = chain }))
    }

    fileprivate func job(_ operation: BatchOperation, _ query: String, countMax: Int = 100) throws -> BatchJob {
        let filter = try condition(query)
        return try read { search throws(StorageError) in
            var start = ExecutionCommand.StartBatch(request: .init(visibilityQuery: query, operation: operation))
            try start.select(filter, search, countMax: countMax)
            return BatchJob(
                request: start.request, totalCount: start.totalCount, position: start.position,
                selection: start.selection)
        }
    }

    fileprivate func page(of job: BatchJob) throws -> BatchPage {
        let filter = try condition(job.request.visibilityQuery)
        return try read { search throws(StorageError) in
            try BatchPage(BatchPlanner(job, search, at: nil), count: 2, filter)
        }
    }

    /// The runs that the steps of the job name, and their problems.
    fileprivate func targets(of job: BatchJob) throws -> [String] {
        var page = try page(of: job)
        var steps = page.steps
        for _ in runs where !page.isLast {
            page = try self.page(of: page.job)
            steps += page.steps
        }
        XCTAssertEqual(page.job.doneCount, job.totalCount)
        return steps.map(\.target)
    }
}

extension Step {
    fileprivate var target: String {
        switch try? ExecutionCommand(stored: commands.first ?? []) {
        case .delete(let deletion): (deletion.execution?.runID ?? "") + newestRunID
        case .terminate(let end): end.request.workflowExecution?.workflowID ?? ""
        case .reset(let reset): reset.request.workflowExecution?.runID ?? ""
        default: problem
        }
    }
}

final class BatchesTests: XCTestCase {
    private let reset = BatchOperation.resetOperation(.init(options: .init(target: .workflowTaskID(4))))

    func test_aRunThatWasOpenAtTheStartStaysOpenForTheFilter() throws {
        for countMax in [0, 1, 3, 100] {
            let store = try ListedStore()
            for id in ["a", "a", "b", "c"] { store.next(id) }
            let job = try store.job(.terminationOperation(.init()), "ExecutionStatus = 'Running'", countMax: countMax)
            let deletion = try store.job(.deletionOperation(.init()), "ExecutionStatus = 'Failed'", countMax: countMax)
            for id in ["a", "b", "b", "d"] { store.next(id) }
            XCTAssertEqual(try store.targets(of: job), ["c", "b", "a"], "\(countMax)")
            XCTAssertEqual(try store.targets(of: deletion), ["run-1"], "\(countMax)")
        }
    }

    func test_aJobKeepsWhatItsRunsWaitedFor() throws {
        let store = try ListedStore()
        store.next("a")
        let job = try store.job(.terminationOperation(.init()), "RaftoralWaitQueue = 'q'")
        store.next("a")
        XCTAssertEqual(try store.targets(of: job), ["a"])
    }

    func test_aDeletionTakesTheSuccessorsButNoOtherStart() throws {
        for countMax in [1, 100] {
            let store = try ListedStore()
            for id in ["a", "a", "b"] { store.next(id) }
            let job = try store.job(.deletionOperation(.init()), "WorkflowType = 'Order'", countMax: countMax)
            for id in ["a", "a"] { store.next(id) }
            store.next("b", chain: "other")
            XCTAssertEqual(try store.targets(of: job), ["run-4", "run-8", "run-6", "run-3", "run-1"])
            for _ in 0..<300 { store.next("a") }
            let page = try store.page(of: job)
            XCTAssertTrue(page.isCut && !page.isLast)
            XCTAssertEqual(page.steps.count, 257)
        }
    }

    /// A new leader may plan from progress that lacks its predecessor's last steps, while the store has their effects.
    func test_aPlanFromOldProgressSkipsNoRun() throws {
        for (countMax, hasSuccessors) in [(100, true), (0, false)] {
            let (store, bench) = (try ListedStore(), try ScheduleBench(level: 8))
            let batches = try Batches(nil, in: bench.engine)
            bench.engine.components = [batches]
            for id in ["a", "b", "c"] { store.next(id) }
            let job = try store.job(.deletionOperation(.init()), "WorkflowType = 'Order'", countMax: countMax)
            bench.apply(
                .startBatch(request: job.request, totalCount: 3, position: job.position, selection: job.selection))
            for id in ["a", "b", "c"] where hasSuccessors { store.next(id) }
            var left = Set(store.runs.map { "run-\($0.index)" })
            func take(_ steps: [Step]) {
                for step in steps where bench.apply(.batchStep(step)) == .done {
                    guard let place = store.runs.firstIndex(where: { "run-\($0.index)" == step.target }) else {
                        continue
                    }
                    store.change(place) { $0.shape = { $0.isDeleted = true } }
                    store.end(place)
                    left.remove(step.target)
                }
            }
            let old = batches.running[0]
            take(try store.page(of: old).steps.filter { $0.doneCount == 0 })
            take(try store.page(of: old).steps)
            for _ in 0..<3 { take(try store.page(of: batches.running[0]).steps) }
            XCTAssertEqual(left, [], "\(countMax)")
            XCTAssertEqual(batches.running[0].completedCount, 3, "\(countMax)")
        }
    }

    func test_aFilterResetsOnlyTheNewestRunOfAWorkflow() throws {
        let store = try ListedStore()
        for id in ["a", "a", "b", "c"] { store.next(id) }
        for place in [2, 3] { store.end(place, status: 3) }
        XCTAssertEqual(try store.list("RaftoralHasSuccessor = true"), [1])
        let job = try store.job(reset, "WorkflowType = 'Order'")
        for id in ["a", "b"] { store.next(id) }
        XCTAssertEqual(
            try store.targets(of: job),
            ["run-9", "run-5", "workflow 'b' is not reset, because it has a newer run by now"])
    }

    func test_aListNamesTheRunsThatWereTheNewestAtTheStart() throws {
        let store = try ListedStore()
        for id in ["a", "b"] { store.next(id) }
        store.next("a", chain: "other")
        let list: [Temporal.WorkflowExecution] = [
            .init(workflowID: "a"), .init(workflowID: "b", runID: "run-2"), .init(workflowID: "b"),
        ]
        let job = BatchJob(
            number: 3, request: .init(executions: list, operation: .deletionOperation(.init())), totalCount: 3)
        XCTAssertEqual(try store.targets(of: job), ["run-1", "", "run-2"])
    }

    /// With job 1 for two workflows, and the workflow `w`, whose first run `r` has continued as new.
    private func bench(level: UInt32 = 8) throws -> (ScheduleBench, Batches) {
        let bench = try ScheduleBench(level: level)
        let batches = try Batches(nil, in: bench.engine)
        bench.engine.components = [batches]
        bench.apply(.startBatch(.init(request: .init(jobID: "j"), totalCount: 2, selection: .init(runs: [2]))))
        bench.apply(
            .start(
                .init(
                    runID: "r",
                    request: .init(workflowID: "w", workflowType: .init(name: "T"), taskQueue: .init(name: "q")))))
        try bench.answer(.continueAsNewWorkflowExecutionCommandAttributes(.init()))
        return (bench, batches)
    }

    func test_aStepIsOutdatedOnceAnotherRunHasTakenOver() throws {
        let (bench, batches) = try bench()
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w", runID: "r"), workflowTaskFinishEventID: 4)
        let commands: [ExecutionCommand] = [
            .reset(.init(runID: "again", request: request)), .delete(.init(execution: .init(workflowID: "w"))),
        ]
        for (command, runningCount) in zip(commands, [1, 0]) {
            let step = Step(job: 1, commands: [command.encoded()], firstRunID: "r", mayWait: true, newestRunID: "r")
            XCTAssertEqual(bench.apply(.batchStep(step)), .refused(.outdated))
            XCTAssertEqual([bench.engine.runCount, bench.engine.runningCount], [2, runningCount])
        }
        let part = ExecutionCommand.batchStep(Step(job: 1, isPart: true, hash: 1))
        XCTAssertEqual([bench.apply(part), bench.apply(part)], [.done, .refused(.outdated)])
        XCTAssertEqual(batches.running.map(\.doneCount), [0])
    }

    func test_aRefusedPartFailsItsWorkflow() throws {
        let (bench, batches) = try bench()
        let child = Step(job: 1, problem: "no room", isPart: true, hash: 1)
        let parent = Step(job: 1, previousHash: 1, hash: 2)
        XCTAssertEqual(
            [bench.apply(.batchStep(child)), bench.apply(.batchStep(parent))], [.done, .refused(.outdated)])
        let job = try XCTUnwrap(batches.job("j", in: 0))
        XCTAssertEqual([job.completedCount, job.failedCount], [0, 1])
        XCTAssertEqual(job.problem, "no room")
    }

    func test_theTotalDoesNotHideWhatAJobHasMissedFromLevel8On() throws {
        for level: UInt32 in [7, 8] {
            let (bench, batches) = try bench(level: level)
            bench.apply(.batchStep(Step(job: 1)))
            bench.apply(.endBatch(.init(jobID: "j")))
            let job = try XCTUnwrap(batches.job("j", in: 0))
            XCTAssertEqual([job.totalCount, job.failedCount], level == 7 ? [1, 0] : [2, 1])
        }
    }
}
