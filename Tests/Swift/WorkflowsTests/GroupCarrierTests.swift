import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

final class GroupCarrierTests: XCTestCase {
    private final class Bench {
        let group: TestGroup
        /// The open calls, with the numbers of their attempts.
        var calls: [(number: Int32, reply: (GroupCarrier.Reply) -> Void)] = []
        var finished: [Int32] = []
        var attempts: [NexusAttempt] = []
        private lazy var carrier: GroupCarrier = GroupCarrier(group.node) { [unowned self] task, _, reply in
            calls.append((task.attempt, reply))
            return { [unowned self] in calls.removeAll { $0.number == task.attempt } }
        }

        init(_ group: TestGroup) { self.group = group }

        func carry(_ count: Int, to namespace: UInt32 = 0, byteCount: Int = 0) {
            let start = Temporal.StartOperationRequest(payload: [UInt8](repeating: 0, count: byteCount))
            for _ in 0..<count {
                let number = Int32(attempts.count)
                let task = NexusTask(
                    request: .init(variant: .startOperation(start)), timeoutMilliseconds: 1, attempt: number)
                let attempt = NexusAttempt(
                    target: nil, dueMilliseconds: 0, load: { $0(task) },
                    finish: { [unowned self] _, completion in
                        finished.append(number)
                        completion(nil)
                    })
                attempts.append(attempt)
                carrier.carry(attempt, to: .callers(lane: UTF8Key("\(namespace)")))
            }
            pass()
        }

        func reply(_ reply: GroupCarrier.Reply, count: Int = 1) {
            for _ in 0..<count { calls.removeFirst().reply(reply) }
            pass()
        }

        func pass() { for _ in 0..<2 { group.clock.pass(.seconds(1)) } }
    }

    func test_onlyAnAnswerEndsAnAttempt() throws {
        let bench = Bench(try makeGroup())
        bench.carry(1)
        for reply in [GroupCarrier.Reply.lost, .untaken, .lost] { bench.reply(reply) }
        XCTAssertEqual(bench.finished, [])
        bench.reply(.answered(NexusOutcome()))
        XCTAssertEqual(bench.finished, [0])
        XCTAssertEqual(bench.calls.count, 0)
    }

    func test_aSilentDestinationGetsFewCallsUntilItAnswers() throws {
        let (bench, most) = (Bench(try makeGroup()), GroupCarrier.destinationCallCountMax)
        bench.carry(2 * most)
        XCTAssertEqual(bench.calls.count, most)
        bench.reply(.untaken, count: most)
        XCTAssertEqual(bench.calls.map(\.number), Array(0..<Int32(GroupCarrier.silentCallCountMax)))
        bench.reply(.answered(NexusOutcome()))
        XCTAssertEqual(bench.calls.count, most)
    }

    func test_allDestinationsTogetherHaveLimits() throws {
        let (small, large) = (Bench(try makeGroup()), Bench(try makeGroup()))
        for namespace: UInt32 in 0..<6 {
            small.carry(GroupCarrier.destinationCallCountMax, to: namespace)
            large.carry(20, to: namespace, byteCount: GroupCarrier.groupCallByteCountMax / 32)
            XCTAssertEqual(large.calls.count, min(32, 8 * Int(namespace + 1)))
        }
        XCTAssertEqual(small.calls.count, GroupCarrier.groupCallCountMax)
        large.reply(.answered(NexusOutcome()), count: 2)
        XCTAssertEqual(large.calls.suffix(2).map(\.number), [80, 100])
    }

    func test_aWithdrawnAttemptIsRecalledAndFreesItsPlace() throws {
        let (bench, most) = (Bench(try makeGroup()), GroupCarrier.destinationCallCountMax)
        bench.carry(most + 2)
        for place in [0, most] { bench.attempts[place].withdraw() }
        bench.pass()
        XCTAssertEqual(bench.calls.map { Int($0.number) }, Array(1..<most) + [most + 1])
    }
}
