import RaftoralBase
import RaftoralReactor
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralWorkflows

/// Each task reaches one worker, and none stays with a worker that has gone.
final class TaskDispatcherTests: XCTestCase {
    private final class Bench {
        let loop: EventLoop
        let group: TestGroup
        let dispatcher: TaskDispatcher

        init(pollCountMax: Int = 100) throws {
            var limits = Limits()
            limits.node.pollCountMax = pollCountMax
            loop = try EventLoop()
            group = TestGroup(loop, limits: limits)
            dispatcher = TaskDispatcher(group, group.machine)
            group.onApply = { [unowned self] in dispatcher.handle(group.machine.effects.take()) }
            dispatcher.followLeader()
        }

        deinit { loop.close() }

        func start(_ workflowID: String, queue: String = "q") {
            let request = Temporal.StartWorkflowExecutionRequest(
                namespace: "default", workflowID: workflowID, workflowType: .init(name: "t"),
                taskQueue: .init(name: queue), requestID: workflowID)
            dispatcher.propose(.start(.init(runID: "run of \(workflowID)", request: request))) { _ in }
        }

        func poll(_ queue: String = "q", id: String = "") -> TestCall {
            let call = TestCall(id: id)
            let key = TaskQueueKey(name: queue, kind: .workflow)
            dispatcher.poll(Poller(call: call, key: key, identity: "worker", workerKey: "key", isSticky: false))
            return call
        }

        func lead(_ isLeader: Bool) {
            (group.isLeader, group.term) = (isLeader, Term(group.term.rawValue + 1))
            dispatcher.followLeader()
        }
    }

    /// For each answer: the workflow of its task, "empty", or the status.
    private func answers(_ calls: TestCall...) throws -> [String] {
        try calls.flatMap(\.answers).map { answer in
            switch answer {
            case .failure(let status): "\(status.code)"
            case .success(let bytes):
                try Temporal.PollWorkflowTaskQueueResponse(decoding: bytes).workflowExecution?.workflowID ?? "empty"
            }
        }
    }

    func test_aWaitingWorkerGetsItsTaskByTheEntryThatSchedulesIt() throws {
        let bench = try Bench()
        let (first, second, elsewhere) = (bench.poll(), bench.poll(), bench.poll("other"))
        bench.start("w")
        XCTAssertEqual(try answers(first, second), [], "not before the entry is applied")
        XCTAssertEqual(bench.group.commit(), 1)
        XCTAssertEqual(try answers(first, second, elsewhere), ["w"])
    }

    func test_tasksLeaveInTheOrderOfTheirArrival() throws {
        let bench = try Bench()
        for id in ["d", "a", "c", "b"] { bench.start(id) }
        bench.group.commit()
        let calls = (0..<5).map { _ in bench.poll() }
        XCTAssertEqual(bench.group.commit(), 4)
        XCTAssertEqual(try calls.flatMap { try answers($0) }, ["d", "a", "c", "b"])
    }

    func test_theTaskOfAWorkerThatHasGoneReachesTheNext() throws {
        let bench = try Bench()
        let gone = bench.poll()
        bench.start("w")
        gone.cancel()
        let next = bench.poll()
        bench.group.commit()
        XCTAssertEqual(try answers(gone), [])
        XCTAssertEqual(try answers(next), ["w"])
    }

    func test_aHandOutWithAnUnknownOutcomeLosesNoTask() throws {
        for isApplied in [false, true] {
            let bench = try Bench()
            bench.start("w")
            bench.group.commit()
            let first = bench.poll()
            bench.group.failProposals(areKept: isApplied)
            bench.group.commit()
            let (second, third) = (bench.poll(), bench.poll())
            bench.dispatcher.tick()
            bench.group.commit()
            XCTAssertEqual(try answers(first, second, third), ["unavailable", "w"], "applied: \(isApplied)")
        }
    }

    func test_aNewLeaderFindsTheTasksInTheState() throws {
        let bench = try Bench()
        let waiting = bench.poll("other")
        bench.start("w")
        bench.group.commit()
        bench.lead(false)
        XCTAssertEqual(try answers(waiting, bench.poll()), ["unavailable", "unavailable"])
        bench.lead(true)
        let call = bench.poll()
        bench.group.commit()
        XCTAssertEqual(try answers(call), ["w"])
    }

    func test_aForwardedPollThatLostItsAnswerGetsTheSameTaskAgain() throws {
        let bench = try Bench()
        for id in ["a", "b"] { bench.start(id) }
        bench.group.commit()
        let lost = bench.poll(id: "poll")
        bench.group.commit()
        bench.lead(false)
        bench.lead(true)
        let again = bench.poll(id: "poll")
        bench.group.commit()
        XCTAssertEqual(try answers(lost, again), ["a", "a"])
    }

    func test_aTaskOfAnEndedRunIsWithdrawn() throws {
        let bench = try Bench()
        bench.start("w")
        bench.group.commit()
        XCTAssertTrue(bench.dispatcher.isQueued(.workflow(1)))
        bench.dispatcher.propose(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "w"))))) { _ in }
        bench.group.commit()
        XCTAssertFalse(bench.dispatcher.isQueued(.workflow(1)))
    }

    func test_pollsAreBoundedInNumberAndInTime() throws {
        let bench = try Bench(pollCountMax: 2)
        let (first, second, third) = (bench.poll(), bench.poll(), bench.poll())
        XCTAssertEqual(try answers(first, second, third), ["resourceExhausted"])
        second.cancel()
        let fourth = bench.poll()
        bench.group.clock.pass(.milliseconds(NodeLimits().pollMilliseconds))
        XCTAssertEqual(try answers(first, second, fourth), ["empty", "empty"])
    }

    func test_aWorkerThatShutsDownGetsItsPollsBack() throws {
        let bench = try Bench()
        let call = bench.poll()
        bench.dispatcher.endPolls(of: "key", identity: "worker", in: [TaskQueueKey(name: "q", kind: .workflow)])
        XCTAssertEqual(try answers(call), ["empty"])
    }
}
