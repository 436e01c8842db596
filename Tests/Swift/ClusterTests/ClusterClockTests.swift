import RaftoralBase
import XCTest

@testable import RaftoralCluster

/// Every node has a monotonic clock of its own, which begins anywhere.
final class ClusterClockTests: XCTestCase {
    private let hour: Int64 = 3_600_000
    private let start: Int64 = 1_800_000_000_000

    private func clock() -> ClusterClock { ClusterClock(slewPartsPerMillionMax: 10_000) }

    /// Leads for some seconds, asked once in each; the time at the end.
    private func lead(
        _ clock: inout ClusterClock, from: UInt64, seconds: UInt64, wall: (UInt64) -> Int64
    ) -> Int64 {
        var time: Int64 = 0
        for second in from...from + seconds {
            let now = clock.lead(at: .seconds(second), wall: wall(second), newest: time, voters: [1])
            XCTAssertGreaterThanOrEqual(now, time)
            time = now
        }
        return time
    }

    func test_jumpsOfTheTimeOfDayDoNotShow() {
        for jump in [25 * hour, -hour, 10_000, -10_000] {
            var clock = clock()
            let end = lead(&clock, from: 100, seconds: 1_000) { start + Int64($0) * 1_000 + ($0 > 110 ? jump : 0) }
            let expected = start + 1_100_000
            // 1 % of the time at most, in the direction of the jump.
            XCTAssertEqual(end > expected, jump > 0)
            XCTAssertLessThanOrEqual(abs(end - expected), 10_000)
        }
    }

    func test_theTimeOfDayIsApproachedAndThenFollowed() {
        var clock = clock()
        _ = lead(&clock, from: 0, seconds: 1) { start + Int64($0) * 1_000 }
        let end = lead(&clock, from: 2, seconds: 2_000) { start + Int64($0) * 1_000 + 5_000 }
        XCTAssertEqual(end, start + 2_002_000 + 5_000)
    }

    func test_aNewLeaderContinuesWhatTheOldOneSaid() {
        var old = clock()
        var new = clock()
        // The new one's clock began 1,000 s later, and its time of day is wrong by a day.
        for second in UInt64(2_000)...2_100 {
            _ = old.lead(at: .seconds(second), wall: start + Int64(second) * 1_000, newest: 0, voters: [1, 2])
            new.heard(old.told(at: .seconds(second), wall: 0), from: 1, at: .seconds(second - 1_000))
        }
        let time = new.lead(at: .seconds(1_150), wall: start + 24 * hour, newest: 0, voters: [1, 2])
        XCTAssertLessThanOrEqual(abs(time - (start + 2_150_000)), 1_000)
    }

    func test_afterAnOutageTheTimeOfDaySaysHowLongItWas() {
        var clock = clock()
        let week = 7 * 24 * hour
        XCTAssertEqual(clock.lead(at: 5, wall: start + week, newest: start, voters: [1]), start + week)
    }

    func test_afterAnOutageOneWrongClockFiresNothing() {
        for wrong in [1, 2, 3] as [NodeID] {
            func wall(_ node: NodeID) -> Int64 { node == wrong ? start + 25 * hour : start + 60_000 }
            var leader = clock()
            for voter in [2, 3] as [NodeID] {
                leader.heard(clock().told(at: 77, wall: wall(voter)), from: voter, at: 0)
            }
            XCTAssertEqual(leader.lead(at: 0, wall: wall(1), newest: start, voters: [1, 2, 3]), start + 60_000)
            // One vote is enough to lead.
            leader = clock()
            leader.heard(-wall(2), from: 2, at: 0)
            let time = leader.lead(at: 0, wall: wall(1), newest: start, voters: [1, 2, 3])
            XCTAssertEqual(time, start + 60_000)
        }
    }

    func test_aClockThatIsBehindTheLogGoesOnFromThere() {
        var clock = clock()
        XCTAssertEqual(clock.lead(at: 0, wall: start - hour, newest: start, voters: [1]), start)
        let time = clock.lead(at: .seconds(100), wall: start - hour + 100_000, newest: start, voters: [1])
        XCTAssertEqual(time, start + 99_000)
    }

    func test_aHeartbeatThatWasHeldUpDoesNotSetTheClockBack() {
        var clock = clock()
        clock.heard(start, from: 1, at: .seconds(10))
        clock.heard(start + 20_000, from: 1, at: .seconds(30))
        clock.heard(start + 21_000, from: 1, at: .seconds(41))
        let time = clock.lead(at: .seconds(41), wall: start, newest: 0, voters: [1, 2])
        XCTAssertGreaterThan(time, start + 29_000)
    }

    func test_anyNumberIsTaken() {
        for told in [Int64.min, -1, 1, .max] {
            var clock = clock()
            clock.heard(told, from: 2, at: 1 << 60)
            clock.heard(told, from: 2, at: 0)
            _ = clock.lead(at: 0, wall: told, newest: told, voters: [1, 2])
            _ = clock.lead(at: 1 << 60, wall: told, newest: told, voters: [1, 2])
            _ = clock.told(at: 1 << 60, wall: told)
        }
    }
}
