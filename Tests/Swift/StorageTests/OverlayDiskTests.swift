import RaftoralBase
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

/// What runs over an overlay sees a disk like any other, and the disk below stays as it is.
final class OverlayDiskTests: XCTestCase {
    func test_aStateStoreIsWrittenAndNothingChangesBelow() throws {
        let disk = FaultDisk()
        let work = ManualWork()
        let store = try StateFixture.open(disk, work)
        try StateFixture.write(StateFixture.batches[0], to: store, work)
        store.close()
        let before = disk.paths.map { disk.contents($0) }
        let overlay = OverlayDisk(disk)
        let copy = try StateFixture.open(overlay, work)
        for batch in StateFixture.batches.dropFirst() { try StateFixture.write(batch, to: copy, work) }
        let last = try XCTUnwrap(try copy.contents())
        copy.close()
        XCTAssertEqual(try StateFixture.loaded(overlay), last)
        XCTAssertEqual(last.head, StateFixture.batches.last?.head)
        XCTAssertEqual(disk.paths.map { disk.contents($0) }, before)
    }

    func test_filesAreMovedRemovedAndShortened() throws {
        let disk = FaultDisk()
        for name in ["a", "b"] { disk.setContents("/d/\(name)", [UInt8](repeating: 7, count: 5000)) }
        let overlay = OverlayDisk(disk)
        try overlay.rename("/d/a", to: "/d/c")
        try overlay.remove("/d/b")
        XCTAssertEqual(try overlay.list("/d"), ["c"])
        XCTAssertThrowsError(try overlay.open("/d/b", .readOnly))
        let file = try overlay.open("/d/c", .readWrite)
        try file.truncate(to: 4500)
        try file.truncate(to: 6000)
        var bytes = [UInt8](repeating: 1, count: 6000)
        XCTAssertEqual(try bytes.withUnsafeMutableBytes { try file.read(into: $0, at: 0) }, 6000)
        XCTAssertEqual(bytes, [UInt8](repeating: 7, count: 4500) + [UInt8](repeating: 0, count: 1500))
        XCTAssertEqual(disk.paths, ["/d/a", "/d/b"])
    }
}
