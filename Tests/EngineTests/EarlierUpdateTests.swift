import RaftoralEngineMessages
import XCTest

@testable import RaftoralEngine

final class EarlierUpdateTests: XCTestCase {
    func test_aRunRemembersOnlyTheNewestUpdatesOfEarlierRuns() {
        let bench = Bench()
        bench.start()
        let count = UInt64(UpdatePart.earlierUpdateCountMax)
        bench.run.state.earlierUpdates = (0...count).map {
            EarlierUpdate(fingerprint: $0, askedMilliseconds: bench.now)
        }
        bench.complete(bench.take(), .continued)
        XCTAssertEqual(bench.run.state.earlierUpdates.map(\.fingerprint), Array(1...count))
    }
}
