import RaftoralBase
import XCTest

@testable import RaftoralReactor

final class BusyWaitTests: XCTestCase {
    private func afterShortWaits(microsecondsMax: UInt64 = 500) -> BusyWait {
        var wait = BusyWait(microsecondsMax: microsecondsMax)
        for _ in 0..<100 { wait.didWait(for: 0) }
        return wait
    }

    func test_aThreadStaysAwakeOnlyAfterManyShortWaits_andOnlyForTheLimit() {
        var wait = BusyWait(microsecondsMax: 500)
        for _ in 0..<BusyWait.shortWaitCountMin {
            XCTAssertFalse(wait.continues(since: 0, now: 1))
            wait.didWait(for: 749_000)
        }
        XCTAssertTrue(wait.continues(since: 1_000, now: 500_999))
        XCTAssertFalse(wait.continues(since: 1_000, now: 501_000))
    }

    func test_theSecondLongWaitEndsIt_andHeartbeatsDoNotBeginIt() {
        var wait = afterShortWaits()
        wait.didWait(for: 750_000)
        XCTAssertTrue(wait.continues(since: 0, now: 0))
        for _ in 0..<50 {
            wait.didWait(for: 750_000)
            for _ in 0..<6 { wait.didWait(for: 1) }
            XCTAssertFalse(wait.continues(since: 0, now: 0))
        }
    }

    func test_onlyAQuickCallerKeepsTheLoopAwakeForItsWrites() {
        let limit = BusyWait.callerMicrosecondsMax * 1_000
        for (gap, staysAwake) in [(limit - 1, true), (limit, false)] {
            var wait = afterShortWaits()
            for _ in 0..<10 {
                wait.didWait(for: gap, onOwnWork: false)
                wait.didWait(for: 200_000)
            }
            XCTAssertEqual(wait.continues(since: 0, now: 0), staysAwake)
        }
    }

    func test_aLimitOfZeroTurnsItOff() {
        var wait = afterShortWaits(microsecondsMax: 0)
        XCTAssertFalse(wait.yield(since: 0) { 0 })
    }

    func test_twoLongYieldsSoonAfterEachOtherMakeTheThreadSleepForAWhile() {
        let long = BusyWait.yieldMicrosecondsMax * 1_000 + 1
        for (shortCount, rests) in [
            (BusyWait.waitCountBetweenLossesMin - 2, true), (BusyWait.waitCountBetweenLossesMin - 1, false),
        ] {
            var wait = afterShortWaits()
            var now: Nanoseconds = 1
            for took in [long] + Array(repeating: long - 1, count: shortCount) + [long] {
                var times = [now, now + took]
                XCTAssertTrue(wait.yield(since: now) { times.removeFirst() })
                now += took
            }
            let restEnd = now + .milliseconds(BusyWait.restMilliseconds)
            XCTAssertEqual(wait.continues(since: restEnd - 1, now: restEnd - 1), !rests)
            XCTAssertTrue(wait.continues(since: restEnd, now: restEnd))
        }
    }
}
