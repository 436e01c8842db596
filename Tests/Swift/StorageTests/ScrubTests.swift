import RaftoralBase
import RaftoralStorageTesting
import XCTest

@testable import RaftoralStorage

final class ScrubTests: XCTestCase {
    func test_aReadErrorIsDamageOnlyIfTheNextScrubHasItToo() throws {
        let (disk, work) = (FaultDisk(), ManualWork())
        let store = try StateFixture.open(disk, work)
        defer { store.close() }
        try StateFixture.write(StateFixture.batches[0], to: store, work)
        func findsDamage(readsFail: Bool) -> Bool {
            if readsFail {
                // One fault for each of the two attempts.
                disk.inject(.at(disk.operationCount + 1))
                disk.failNextRead(at: 0)
            }
            var isDamaged = false
            store.scrub(piece: 0) { if case .failure(.damaged) = $0 { isDamaged = true } }
            work.runUntilIdle()
            return isDamaged
        }
        XCTAssertEqual([true, false, true, true, true].map(findsDamage), [false, false, false, true, true])
    }
}
