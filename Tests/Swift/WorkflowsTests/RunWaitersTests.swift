import RaftoralBase
import XCTest

@testable import RaftoralWorkflows

final class RunWaitersTests: XCTestCase {
    func test_waitersAreAskedInTheOrderOfTheirArrival_whicheverHaveLeft() {
        var random = SeededRandom(seed: 7)
        let waiters = RunWaiters()
        var expected: [LogIndex: [(number: Int, waiter: RunWaiters.Waiter)]] = [:]
        var asked: [Int] = []
        for number in 0..<2_000 {
            let run = LogIndex(UInt64.random(in: 1...3, using: &random))
            if Bool.random(using: &random), let place = expected[run]?.indices.randomElement(using: &random),
                let leaving = expected[run]?.remove(at: place).waiter
            {
                waiters.remove(leaving, for: run)
                waiters.remove(leaving, for: run)
            } else {
                let waiter = RunWaiters.Waiter(TestCall(), followsChanges: false) { _ in
                    asked.append(number)
                    return false
                }
                waiters.add(waiter, for: run)
                expected[run, default: []].append((number, waiter))
            }
            asked = []
            waiters.recheck(run)
            XCTAssertEqual(asked, expected[run]?.map(\.number))
            XCTAssertEqual(waiters.count, expected.values.joined().count)
        }
    }

    func test_aWaiterIsReleasedWhenItLeaves_andWithItsTable() {
        var waiters: RunWaiters? = RunWaiters()
        weak var answered: RunWaiters.Waiter?
        weak var left: RunWaiters.Waiter?
        for isAnswered in [true, false] {
            let waiter = RunWaiters.Waiter(TestCall(), followsChanges: false) { _ in isAnswered }
            waiters?.add(waiter, for: 1)
            if isAnswered { answered = waiter } else { left = waiter }
        }
        waiters?.recheck(1)
        XCTAssertNil(answered)
        XCTAssertNotNil(left)
        waiters = nil
        XCTAssertNil(left)
    }
}
