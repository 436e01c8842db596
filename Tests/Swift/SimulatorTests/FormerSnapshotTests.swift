import RaftoralBase
import RaftoralMigrations
import RaftoralRaft
import RaftoralStorageTesting
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralStorage

/// Data directories whose first state is in snapshot files, as `SnapshotFile` describes them.
final class FormerSnapshotTests: XCTestCase {
    private let path = "/data/snapshots/1-1.snapshot"

    /// Version 1 of group 1 at revision 1: no runs, the variable "k" with the value 7, no answers, no origins.
    private let variables: [UInt8] = [1, 1, 1, 0, 1, 1, UInt8(ascii: "k"), 1, 7, 1, 0, 0]

    private func file(of group: GroupID, _ machine: [UInt8], version: UInt32 = 1) -> [UInt8] {
        var (data, metadata, header) = (ByteWriter(), ByteWriter(), ByteWriter())
        data.append(1)
        data.append(fixed: UInt64(0))
        data.append(string: machine)
        metadata.append(fixed: group.rawValue)
        metadata.append(SnapshotMetadata(index: 1, term: 1, confState: ConfState(voters: [1])))
        for byte in "RAFTOSNP".utf8 { header.append(byte) }
        header.append(fixed: version)
        header.append(fixed: UInt32(metadata.bytes.count))
        header.append(fixed: UInt64(data.bytes.count))
        header.append(fixed: crc32c(data.bytes))
        for byte in metadata.bytes { header.append(byte) }
        header.append(fixed: crc32c(header.bytes))
        return header.bytes + data.bytes
    }

    private func makeDisk(_ workflows: [UInt8]) throws -> FaultDisk {
        let disk = FaultDisk()
        let first = TestMachine(disk: disk)
        let members = try XCTUnwrap(first.start()).get().cluster.membership.encoded()
        first.end()
        disk.killProcess()
        XCTAssertEqual(snapshots(disk), [], "a bootstrap writes none")
        for path in disk.paths where path.hasPrefix("/data/state/") { try disk.remove(path) }
        try disk.synchronizeDirectory("/data/state")
        try disk.createDurableDirectory("/data/snapshots")
        for (group, machine) in [(GroupID.membership, members), (.firstWorkflows, workflows)] {
            let path = "/data/snapshots/\(group)-1.snapshot"
            try disk.replaceFile(path, with: [file(of: group, machine)], by: path + ".new")
        }
        return disk
    }

    private func snapshots(_ disk: FaultDisk) -> [String] { disk.paths.filter { $0.hasSuffix(".snapshot") } }

    @discardableResult
    private func checkStarts(_ disk: FaultDisk, _ context: String = "") throws -> Node {
        let machine = TestMachine(disk: disk)
        let node = try XCTUnwrap(machine.start(), context).get()
        XCTAssertEqual(node.observedVariable("k", in: .firstWorkflows)?.value, [7], context)
        XCTAssertEqual(snapshots(disk), [], context)
        machine.end()
        disk.killProcess()
        return node
    }

    func test_theStateMovesIntoTheStoreDespiteACrashAtAnyPoint() throws {
        let former = try makeDisk(variables)
        var (operation, isComplete) = (0, false)
        while !isComplete, operation < 2_000 {
            operation += Variants.areAll ? 1 : 3
            let disk = former.copy()
            disk.inject(.from(disk.operationCount + operation))
            let machine = TestMachine(disk: disk)
            _ = machine.start(untilItLeads: false)
            isComplete = snapshots(disk).isEmpty
            machine.end()
            disk.removeFaults()
            // The removal may reach the disk before anything else that is not synchronized.
            try disk.synchronizeDirectory("/data/snapshots")
            disk.crash()
            try checkStarts(disk, "operation \(operation)")
        }
        XCTAssertTrue(isComplete)
        XCTAssertGreaterThan(operation, 20)
    }

    func test_everyFlippedByteAndEveryLengthIsRefused() throws {
        let disk = try makeDisk(variables)
        let bytes = try XCTUnwrap(disk.contents(path))
        for offset in bytes.indices {
            var flipped = bytes
            flipped[offset] ^= 0x40
            for damaged in [flipped, Array(bytes[..<offset]), file(of: 2, variables)] {
                disk.setContents(path, damaged)
                XCTAssertThrowsError(try SnapshotFile.newest(of: 1, in: "/data/snapshots", disk: disk)) {
                    guard case StorageError.damaged(file: path, _, _) = $0 else { return XCTFail("\($0)") }
                }
            }
        }
    }

    func test_aNewerVersionIsNamedAndKept() throws {
        let disk = try makeDisk(variables)
        disk.setContents(path, file(of: 1, variables, version: 2))
        let machine = TestMachine(disk: disk)
        defer { machine.end() }
        guard case .failure(.storage(.newerVersion(path, 2, 1))) = machine.start() else {
            return XCTFail(machine.outcomeText)
        }
        XCTAssertNotNil(disk.contents(path))
    }
}
