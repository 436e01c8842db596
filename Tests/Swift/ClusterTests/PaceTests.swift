import RaftoralBase
import RaftoralRaft
import XCTest

@testable import RaftoralCluster

final class PaceTests: XCTestCase {
    private func stretch(round: UInt64, _ role: Role = .candidate, _ disks: ElectionPace.Disks = .init()) -> Int? {
        var pace = ElectionPace()
        XCTAssertTrue(pace.passesTick(role: .follower, hasLeader: true, term: 7, disks, timeout: .milliseconds(600)))
        return (1...100).first { _ in
            pace.passesTick(role: role, hasLeader: false, term: Term(7 + round), disks, timeout: .milliseconds(600))
        }
    }

    func test_onlySlowDisksOrManyRoundsStretchAnElection() {
        XCTAssertEqual((0...4).map { stretch(round: $0) }, [1, 1, 1, 2, 2])
        XCTAssertEqual((0...4).map { stretch(round: $0, .candidate, .init(hasSlowPeer: true)) }, [1, 1, 4, 16, 32])
        XCTAssertEqual(stretch(round: 1, .follower, .init(ownWrite: .seconds(2))), 10)
        XCTAssertEqual(stretch(round: 1, .follower, .init(ownWrite: .seconds(900))), Int(ElectionPace.stretchMax))
        XCTAssertEqual(stretch(round: 9, .preCandidate, .init(ownWrite: .seconds(2), hasSlowPeer: true)), 1)
    }

    func test_aDelayAddsBoundedSlackUntilItIsForgotten() {
        var delays = RecentDelay()
        delays.record(.milliseconds(RecentDelay.usualMillisecondsMax), now: 0)
        XCTAssertEqual(delays.slack(at: 0), 0)
        delays.record(.seconds(900), now: 0)
        delays.record(.seconds(2), now: .seconds(35))
        XCTAssertEqual([39, 41, 52].map { delays.slack(at: .seconds($0)) / .seconds(1) }, [30, 6, 0])
    }

    func test_anEntryThatHangsStallsItsGroupAndExtendsNoCall() {
        var pace = CommitPace()
        for _ in 0...CommitPace.stalledCommitMilliseconds / 1_000 {
            XCTAssertFalse(pace.isStalled)
            pace.tick(.seconds(1), term: 1, last: 9, done: 8, now: 0)
        }
        XCTAssertTrue(pace.isStalled)
        XCTAssertEqual(pace.slack(at: 0), 0)
        pace.tick(.seconds(1), term: 1, last: 9, done: 9, now: 0)
        XCTAssertFalse(pace.isStalled)
        XCTAssertEqual(pace.slack(at: 0), 0)
    }

    func test_twoVeryLongCommitsInARowExtendCalls() {
        var pace = CommitPace()
        for last: LogIndex in [8, 9, 10] { pace.tick(.seconds(25), term: 1, last: last, done: last - 1, now: 0) }
        XCTAssertEqual(pace.slack(at: 0), .milliseconds(RecentDelay.slackMillisecondsMax))
    }

    func test_aGroupCatchesUpOnlyWithAMajorityThatStaysAhead() {
        var check = ClockCheck()
        check.record(900_000, of: 1, at: 0)
        XCTAssertNil(check.agreedMilliseconds(of: [1, 2, 3], at: 0))
        check.record(1_000, of: 2, at: 0)
        XCTAssertEqual(check.agreedMilliseconds(of: [1, 2, 3], at: 0), 1_000)
        check.record(800_000, of: 3, at: 0)
        XCTAssertEqual(check.agreedMilliseconds(of: [1, 2, 3], at: 0), 800_000)
        XCTAssertNil(check.agreedMilliseconds(of: [1, 2, 3], at: .seconds(6)))
        let bound = ClockCheck.clockDifferenceMillisecondsMax
        let readings: [(Int64, UInt64)] = [
            (bound + 1, 0), (bound, 20), (bound + 1, 31), (bound + 1, 60), (bound + 1, 61),
        ]
        XCTAssertEqual(
            readings.map { check.catchesUp(from: 0, to: $0, at: .seconds($1)) }, [false, false, false, false, true])
    }
}
