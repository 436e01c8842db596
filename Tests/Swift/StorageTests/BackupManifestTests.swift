import RaftoralBase
import RaftoralStorageTesting
import XCTest

@testable import RaftoralStorage

final class BackupManifestTests: XCTestCase {
    private func write(_ groups: [GroupID], at time: UInt8, to disk: FaultDisk) throws {
        let manifest = BackupManifest(
            clusterID: "c", milliseconds: Int64(time), directory: [time],
            parts: groups.map { .init(group: $0, index: 7) })
        try BackupManifest.prepare("/b", disk: disk)
        for group in groups {
            let file = try IncomingFile(manifest.stagedPath(of: group, in: "/b"), disk: disk)
            defer { file.close() }
            try file.append([time])
            try file.finish()
        }
        try manifest.complete(in: "/b", disk: disk)
    }

    func test_aCrashLeavesTheFormerBackupOrTheNewOne() throws {
        let former = FaultDisk(seed: 1)
        try write([1, 2, 3], at: 10, to: former)
        former.setContents("/b/group-1.sqlite.zst", [0])
        var (times, operation, isComplete) = (Set<Int64>(), 0, false)
        while !isComplete {
            operation += 1
            let disk = former.copy(seed: UInt64(operation))
            disk.inject(.from(disk.operationCount + operation))
            isComplete = (try? write([1, 2], at: 20, to: disk)) != nil
            disk.removeFaults()
            disk.crash()
            let found = try XCTUnwrap(try BackupManifest.load(from: "/b", disk: disk))
            if !isComplete { times.insert(found.milliseconds) }
            for part in found.parts {
                XCTAssertEqual(
                    disk.contents(found.file(of: part.group, in: "/b", disk: disk)), found.directory, "\(operation)")
            }
            try write([1], at: 30, to: disk)
            XCTAssertEqual(try disk.list("/b"), ["group-1.sqlite", "group-1.sqlite.zst", "manifest"])
        }
        XCTAssertEqual(times, [10, 20])
    }

    func test_aChangedManifestIsRefused() throws {
        let disk = FaultDisk(seed: 1)
        try write([1, 2], at: 10, to: disk)
        disk.flip("/b/manifest", at: 12, mask: 1)
        XCTAssertThrowsError(try BackupManifest.load(from: "/b", disk: disk))
    }
}
