import RaftoralBase
import XCTest

@testable import RaftoralCluster

final class CopyPaceTests: XCTestCase {
    private let pace = CopyPace()
    private var (now, index) = (Nanoseconds.seconds(1), LogIndex(0))

    /// Returns the MiB a second of a copy that could do 1,000, beside entries that each take this time.
    @discardableResult
    private func run(seconds: Int, entryMilliseconds: Int?, copies: Bool = true) -> Int {
        var (count, readyAt) = (0, now)
        for step in 0..<seconds * 1000 {
            now += .milliseconds(1)
            if let entryMilliseconds, step % entryMilliseconds == 0 { index = index + 1 }
            pace.observe(last: index + (entryMilliseconds == nil ? 0 : 1), applied: index, now: now)
            if copies, now >= readyAt { (count, readyAt) = (count + 1, now + pace.take(1 << 20, now: now)) }
        }
        return count / seconds
    }

    func test_aCopyYieldsOnlyWhileEntriesAreSlowerThanBeforeAndNeverStops() {
        XCTAssertEqual(run(seconds: 2, entryMilliseconds: nil), 1000)
        run(seconds: 5, entryMilliseconds: 4, copies: false)
        run(seconds: 10, entryMilliseconds: 5)
        XCTAssertEqual(run(seconds: 2, entryMilliseconds: 5), 1000)
        run(seconds: 1, entryMilliseconds: 8)
        XCTAssertEqual(run(seconds: 10, entryMilliseconds: 8), Int(CopyPace.copyBytesPerSecondMin >> 20))
        run(seconds: 2, entryMilliseconds: nil)
        XCTAssertEqual(run(seconds: 2, entryMilliseconds: nil), 1000)
    }
}
