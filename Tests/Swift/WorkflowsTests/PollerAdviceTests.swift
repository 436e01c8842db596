import RaftoralBase
import XCTest

@testable import RaftoralWorkflows

/// The polls that the leader invites stay bounded, whatever the workers make of its advice.
final class PollerAdviceTests: XCTestCase {
    private let key = TaskQueueKey(0, name: "q", kind: .activity)

    private func poller(of worker: Int) -> Poller {
        Poller(call: TestCall(), key: key, identity: "same", workerKey: "\(worker)", isSticky: false)
    }

    func test_aThousandWorkersShareTheBudget() {
        var advice = PollerAdvice(pollCountMax: NodeLimits().pollCountMax)
        let workers = (0..<1_000).map(poller)
        func round(at now: Nanoseconds) -> Int32 {
            workers.reduce(0) { $0 + advice.change(for: $1, isBehind: true, now: now) }
        }
        XCTAssertEqual((0..<20).map { _ in round(at: 1) }.reduce(0, +), 8_000)
        let later = 1 + Nanoseconds.milliseconds(PollerAdvice.reminderMilliseconds)
        XCTAssertEqual([round(at: later), round(at: later)], [1_000, 0])
    }

    func test_aFewWorkersAreAlwaysInvited() {
        var advice = PollerAdvice(pollCountMax: NodeLimits().pollCountMax)
        for number in 0..<1_000 {
            XCTAssertEqual(advice.change(for: poller(of: number % 3), isBehind: true, now: 1), 1)
        }
        XCTAssertEqual((0..<200).count { _ in advice.takeBack(from: poller(of: 0)) }, PollerAdvice.workerPollCountMax)
    }

    func test_theTableOfWorkersIsBoundedAndForgets() {
        var advice = PollerAdvice(pollCountMax: 2)
        XCTAssertEqual((0..<3).map { advice.change(for: poller(of: $0), isBehind: true, now: 0) }, [1, 1, 0])
        let later = Nanoseconds.milliseconds(PollerAdvice.memoryMilliseconds)
        XCTAssertEqual(advice.change(for: poller(of: 2), isBehind: true, now: later), 1)
    }

    func test_aCrowdedLeaderTakesBackOnlyThePollsThatItHasInvited() throws {
        let queue = TaskQueue(key)
        let polls = Polls(on: try makeGroup { $0.node.pollCountMax = 32 }.node, refusal: "") { _ in queue }
        XCTAssertNil(polls.advice(for: poller(of: 1), in: queue, hasBacklog: true, reservedCount: 5))
        for _ in 0..<3 {
            XCTAssertNotNil(polls.advice(for: poller(of: 1), in: queue, hasBacklog: true, reservedCount: 0))
        }
        let waits = [1, 1, 1, 1, 2, 1, 1, 1, 1].map { polls.add(poller(of: $0), onCancel: {}) != nil }
        XCTAssertEqual(waits, [true, true, true, true, true, false, false, false, true])
    }
}
