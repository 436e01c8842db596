import XCTest

@testable import RaftoralWorkflows

final class PollStateTests: XCTestCase {
    private let deliveries: [PollState.Delivery] = [.backlog, .offer, .reclaim]
    private let fallbacks: [PollState.Fallback] = [.arriveAgain, .requeue, .answerEmpty]

    func test_aPollWithoutATaskReturnsToWhereItWas() {
        var state = PollState.arrived
        state.reserve(for: .reclaim)
        XCTAssertEqual(state.release(), .arriveAgain)
        state.enqueue()
        for delivery in deliveries {
            state.reserve(for: delivery)
            XCTAssertEqual(state.delivery, delivery)
            XCTAssertEqual(state.release(), .requeue)
            XCTAssertEqual(state, .queued)
        }
    }

    func test_onlyAQueuedPollEndsByItsCallerOrByTheClock() {
        let reserved = deliveries.flatMap { delivery in fallbacks.map { PollState.reserved(delivery, $0) } }
        for state in [.arrived, .queued, .ended] + reserved {
            var (left, expired) = (state, state)
            XCTAssertEqual(left.leave(), state == .queued)
            XCTAssertEqual(left, state == .queued ? .ended : state)
            XCTAssertEqual(expired.expire(), state == .queued)
            XCTAssertEqual(expired, state.delivery.map { .reserved($0, .answerEmpty) } ?? left)
        }
    }

    func test_anExpiredPollTakesItsTaskButNeverWaitsAgain() {
        var state = PollState.reserved(.offer, .requeue)
        XCTAssertFalse(state.expire())
        state.reserve(for: .reclaim)
        var answered = state
        answered.answer()
        XCTAssertEqual(state.release(), .answerEmpty)
        XCTAssertEqual([state, answered], [.ended, .ended])
    }
}
