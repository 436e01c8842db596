import XCTest

@testable import RaftoralFeatures

final class AttemptQueueTests: XCTestCase {
    func test_withdrawnAttemptsLeaveOnceTheyAreTheMajority() {
        for (withdrawnCount, first) in [(2, Int64(0)), (3, 3)] {
            let queue = AttemptQueue()
            let attempts = (0..<Int64(4)).map {
                NexusAttempt(target: nil, dueMilliseconds: $0, load: { $0(nil) }, finish: { _, _ in })
            }
            for index in [1, 3] { queue.append(attempts[index]) }
            queue.prepend(attempts[0])
            queue.insert(attempts[2]) { $0.dueMilliseconds > 2 }
            for attempt in attempts.prefix(withdrawnCount) { attempt.withdraw() }
            XCTAssertEqual(queue.needed.map(\.dueMilliseconds), Array(Int64(withdrawnCount)..<4))
            XCTAssertEqual(queue.popFirst()?.dueMilliseconds, first)
        }
    }
}
