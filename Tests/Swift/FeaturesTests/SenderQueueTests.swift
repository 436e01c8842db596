import RaftoralBase
import XCTest

@testable import RaftoralFeatures

final class SenderQueueTests: XCTestCase {
    private let runs = (0...UInt64(SenderQueue.queuedSenderCountMax)).map { LogIndex($0 + 1) }

    func test_aRunBeyondTheLimitAsksForASearchOfTheStore() {
        for pauses in [false, true] {
            var queue = SenderQueue()
            for run in runs {
                XCTAssertFalse(queue.hasOverflowed)
                for _ in 0..<2 { pauses ? queue.pause(run, at: 0) : queue.add(run) }
            }
            XCTAssertTrue(queue.hasOverflowed)
            XCTAssertEqual(queue.count, SenderQueue.queuedSenderCountMax)
        }
    }

    func test_pausesDoubleUpToTenSeconds() {
        var (queue, now) = (SenderQueue(), Nanoseconds(0))
        for milliseconds: UInt64 in [20, 40, 80, 160, 320, 640, 1_280, 2_560, 5_120, 10_000, 10_000] {
            queue.pause(1, at: now)
            now += .milliseconds(milliseconds)
            queue.endPauses(at: now - 1)
            XCTAssertEqual(queue.readyCount, 0)
            queue.endPauses(at: now)
            guard queue.first(9) == [1] else { return XCTFail("the run still pauses after \(milliseconds) ms") }
            queue.removeFirst()
        }
    }
}
