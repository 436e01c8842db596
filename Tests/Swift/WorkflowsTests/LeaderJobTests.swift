import RaftoralBase
import RaftoralWorkflows
import XCTest

final class LeaderJobTests: XCTestCase {
    func test_aKeyHasOneAttemptAtATime() throws {
        let group = try TestGroup()
        defer { group.close() }
        let job = LeaderJob(group)
        let attempt = try XCTUnwrap(job.begin("a"))
        XCTAssertNil(job.begin("a", revision: 1))
        XCTAssertNotNil(job.begin("b"))
        attempt.end()
        XCTAssertNotNil(job.begin("a"))
    }

    func test_aPauseHoldsForItsRevision() throws {
        let group = try TestGroup()
        defer { group.close() }
        let job = LeaderJob(group)
        try XCTUnwrap(job.begin(revision: 1)).end(pause: .seconds(3_600))
        XCTAssertNil(job.begin(revision: 1))
        XCTAssertNotNil(job.begin(revision: 2))
    }

    func test_theEndOfATermCancelsAttemptsAndForgetsPauses() throws {
        let group = try TestGroup()
        defer { group.close() }
        let job = LeaderJob(group)
        var endCount = 0
        job.onTermEnd = { endCount += 1 }
        try XCTUnwrap(job.begin("paused")).end(pause: .seconds(3_600))
        let old = try XCTUnwrap(job.begin("open"))
        group.term = Term(group.term.rawValue + 1)
        XCTAssertFalse(old.isCurrent)
        XCTAssertTrue(old.cancellation.isSet)
        XCTAssertNotNil(job.begin("paused"))
        XCTAssertNil(job.begin("open"))
        old.end(pause: .seconds(3_600))
        XCTAssertNotNil(job.begin("open"))
        XCTAssertEqual(endCount, 1)
    }
}
