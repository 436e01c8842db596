import Foundation
import RaftoralBase
import RaftoralReactor
import XCTest

@testable import RaftoralObjectStores

final class FolderStoreTests: StoreTestCase {
    private let disk = FileDisk()

    func testAnObjectIsPrivateAndNeverReplacedAndLeavesNothingBehind() throws {
        let objects = ObjectFolder(folder + "/new/root")
        XCTAssertTrue(try objects.create("a/b/1", [1, 2]))
        XCTAssertFalse(try objects.create("a/b/1", [3]))
        XCTAssertEqual(try objects.get("a/b/1", byteCountMax: 2), [1, 2])
        assertFails(try objects.get("a/b/1", byteCountMax: 1), .refused, "a/b/1 has more than 1 bytes")
        XCTAssertTrue(try objects.create("a/empty", []))
        XCTAssertEqual(try objects.get("a/empty", byteCountMax: 0), [])
        for path in ["", "a", "a/b/1", ".incoming"] {
            var status = stat()
            XCTAssertEqual(stat("\(folder)/new/root/\(path)", &status), 0)
            XCTAssertEqual(status.st_mode & 0o077, 0, path)
        }
        for name in ["a/b/1", "a/b/1", "a/empty"] { try objects.delete(name) }
        XCTAssertEqual(try FileManager.default.subpathsOfDirectory(atPath: folder + "/new/root"), [".incoming"])
    }

    func testReadsCreateNothing() throws {
        let store = try ObjectStores.open(folder + "/root", on: loop)
        XCTAssertNil(try outcome { store.get("a/1", byteCountMax: 1, completion: $0) } as [UInt8]?)
        XCTAssertEqual(try outcome { store.list("", after: "", countMax: 1, completion: $0) }, [])
        try outcome { store.delete("a/1", completion: $0) }
        XCTAssertEqual(try disk.list(folder), [])
    }

    func testOneWriterWinsWhileOthersRemoveItsDirectories() throws {
        let store = try ObjectStores.open(folder, on: loop)
        for _ in 0..<20 {
            var results: [UInt8: Result<Bool, ObjectStoreError>] = [:]
            for writer in UInt8(0)..<4 {
                store.create("a/b/1", [writer]) { results[writer] = $0 }
                for _ in 0..<10 { store.delete("a/b/2") { _ in } }
            }
            wait { results.count == 4 }
            let winners = Array(try results.filter { try $0.value.get() }.keys)
            XCTAssertEqual(try outcome { store.get("a/b/1", byteCountMax: 1, completion: $0) }, winners)
            try outcome { store.delete("a/b/1", completion: $0) }
        }
    }

    func testAListEqualsAFilterOfAllNames() throws {
        // A hyphen sorts before the slash, and a digit after it.
        let names = (["a-1", "a/1", "a/1-/x", "a/10/x", "a/10/y", "a0", "B/1", "z"] + (0..<12).map { "b/\($0)" })
            .sorted()
        for name in names + ["a/.DS_Store", "c/1.txt", "d/é", "e/f/_", "lost+found/1"] { try save("", as: name) }
        let objects = ObjectFolder(folder)
        for prefix in ["", "a/", "a/10/", "b/", "none/"] {
            for after in names + ["", "a", "a/", "a/~", "a/10", "b0", "é"] {
                for count in [1, 2, 3, 1_000] {
                    let expected = names.filter { $0.hasPrefix(prefix) && $0 > after }.prefix(count)
                    XCTAssertEqual(
                        try objects.list(prefix, after: after, countMax: count), Array(expected), "\(prefix) \(after)")
                }
            }
        }
    }

    func testAListOpensNoDirectoryOutsideItsRange() throws {
        for name in ["a/1", "b/1", "c/1"] { try save("", as: name) }
        let watcher = inotify_init1(O_NONBLOCK)
        defer { close(watcher) }
        for name in ["/a", "/c"] { inotify_add_watch(watcher, folder + name, UInt32(IN_OPEN)) }
        var events = [UInt8](repeating: 0, count: 1_024)
        XCTAssertEqual(try ObjectFolder(folder).list("", after: "a0", countMax: 1), ["b/1"])
        XCTAssertEqual(read(watcher, &events, 1_024), -1)
        XCTAssertEqual(try ObjectFolder(folder).list("", after: "a0", countMax: 2), ["b/1", "c/1"])
        XCTAssertGreaterThan(read(watcher, &events, 1_024), 0)
    }

    func testARootThatHasVanishedIsUnavailableUntilItReturns() throws {
        let root = folder + "/root"
        let objects = ObjectFolder(root)
        XCTAssertTrue(try objects.create("a/1", [1]))
        try disk.rename(root, to: root + "-away")
        // The second round finds an empty mount point.
        for _ in 0..<2 {
            assertFails(try objects.create("a/1", [2]), .unavailable, "mounted")
            assertFails(try objects.get("a/1", byteCountMax: 1), .unavailable, "mounted")
            assertFails(try objects.list("a/", after: "", countMax: 1), .unavailable, "mounted")
            assertFails(try objects.delete("a/1"), .unavailable, "mounted")
            try disk.createDirectory(root)
        }
        try disk.rename(root + "-away", to: root)
        XCTAssertEqual(try objects.get("a/1", byteCountMax: 1), [1])
    }

    func testOnlyOldUnfinishedFilesAreRemoved() throws {
        for name in ["old", "new"] { try save("", as: ".incoming/" + name) }
        let old = Date(timeIntervalSinceNow: -Double(ObjectFolder.unfinishedFileSecondsMax + 10))
        try FileManager.default.setAttributes([.modificationDate: old], ofItemAtPath: folder + "/.incoming/old")
        XCTAssertTrue(try ObjectFolder(folder).create("1", []))
        XCTAssertEqual(try disk.list(folder + "/.incoming"), ["new"])
    }

    func testWrongNamesAndLocationsAreRefused() throws {
        for name in ["", "../1", "/1", "a//1", "a/", "a\0"] {
            assertFails(try ObjectFolder(folder + "/root").create(name, []), .refused, "no name")
        }
        for location in ["", "s3:/bucket", "s3//bucket", "gs://bucket", "http://me:hush@127.0.0.1/bucket"] {
            assertFails(try ObjectStores.open(location, on: loop), .refused, "s3://BUCKET/PREFIX")
        }
        try save("", as: "file")
        assertFails(try ObjectFolder(folder + "/file").create("1", []), .refused, "is no folder")
    }

    func testCallsThatHangHoldUpNeitherOtherWorkNorTheEndOfTheLoop() throws {
        let (count, gate) = (ReactorLimits().workThreadCountMax, DispatchSemaphore(value: 0))
        defer { for _ in 0..<count { gate.signal() } }
        let work = DetachedWork(on: loop, threadCountMax: count)
        var (lateCount, isDone) = (0, false)
        for _ in 0..<count { work.perform(within: 1, { gate.wait() }, completion: { if $0 == nil { lateCount += 1 } }) }
        work.perform(within: 1, { XCTFail("its time is over") }, completion: { if $0 == nil { lateCount += 1 } })
        loop.work.perform({}, completion: { isDone = true })
        wait { isDone && lateCount == count + 1 }
        gate.signal()
        work.perform(within: .seconds(600), { 7 }, completion: { isDone = $0 != 7 })
        wait { !isDone }
        loop.close()
    }
}
