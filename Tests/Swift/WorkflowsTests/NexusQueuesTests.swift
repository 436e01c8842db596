import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures
@testable import RaftoralWorkflows

/// A poll for Nexus tasks is reserved while its attempt is loaded from the store.
final class NexusQueuesTests: XCTestCase {
    private final class Bench {
        let group: TestGroup
        let queues: NexusQueues
        let key = TaskQueueKey(0, name: "q", type: .nexus)
        private var loads: [(NexusTask?) -> Void] = []

        /// Begins with one attempt in the queue.
        init(_ group: TestGroup) {
            let dispatcher = TaskDispatcher(group, group.machine)
            dispatcher.followLeader()
            (self.group, queues) = (group, NexusQueues(dispatcher))
            queues.carry(
                NexusAttempt(
                    target: .worker(.init(namespace: "default", taskQueue: "q")), dueMilliseconds: 0,
                    load: { [unowned self] in loads.append($0) }, finish: { _, _ in }))
        }

        func poll() -> TestCall {
            let call = TestCall()
            queues.poll(Poller(call: call, key: key, identity: "worker", workerKey: "key", isSticky: false))
            return call
        }

        func finishLoad(isNeeded: Bool) throws {
            try XCTUnwrap(loads.popLast())(isNeeded ? NexusTask(request: .init(), timeoutMilliseconds: 1_000) : nil)
        }
    }

    private func answers(_ call: TestCall) -> [String] {
        call.answers.map { answer in
            switch answer {
            case .failure(let status): "\(status.code)"
            case .success(let bytes): bytes.isEmpty ? "empty" : "task"
            }
        }
    }

    func test_aWorkerThatShutsDownDuringTheLoadGetsItsAnswerAfterIt() throws {
        for (worker, isNeeded, expected) in [("key", false, ["empty"]), ("key", true, ["task"]), ("other", false, [])] {
            let bench = Bench(try makeGroup())
            let call = bench.poll()
            bench.queues.endPolls(of: worker, identity: "worker", in: bench.key)
            XCTAssertEqual(answers(call), [])
            try bench.finishLoad(isNeeded: isNeeded)
            XCTAssertEqual(answers(call), expected)
        }
    }

    func test_aPollWhoseTimeEndsDuringTheLoadIsAnsweredAfterIt() throws {
        let bench = Bench(try makeGroup())
        let call = bench.poll()
        bench.group.clock.pass(.milliseconds(NodeLimits().pollMilliseconds))
        XCTAssertEqual(answers(call), [])
        try bench.finishLoad(isNeeded: false)
        XCTAssertEqual(answers(call), ["empty"])
    }

    func test_theAttemptOfACancelledPollReachesTheNext() throws {
        let bench = Bench(try makeGroup())
        let calls = (0..<3).map { _ in bench.poll() }
        calls[0].cancel()
        for _ in 0..<2 { try bench.finishLoad(isNeeded: true) }
        bench.queues.stepDown()
        XCTAssertEqual(calls.map(answers), [[], ["task"], ["unavailable"]])
    }
}
