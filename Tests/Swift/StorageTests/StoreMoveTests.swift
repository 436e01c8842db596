import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

final class StoreMoveTests: XCTestCase {
    private let voters = ConfState(voters: [4, 5, 6])

    private func identity(in group: GroupID) -> NodeIdentity {
        NodeIdentity(clusterID: "c", nodeID: 4, incarnation: 1, advertisedAddress: "n:1", groups: [0, group])
    }

    /// The last batch is only in the journal.
    private func diskOfLearner() throws -> FaultDisk {
        let (disk, work) = (FaultDisk(), ManualWork())
        try DataDirectory.open("/data", disk: disk).saveIdentity(identity(in: 1))
        let store = try StateFixture.open(disk, work)
        defer { store.close() }
        try store.begin(with: StateFixture.batches[0])
        try StateFixture.commit(StateFixture.batches[1], to: store, work)
        return disk.copy()
    }

    private func move(on disk: FaultDisk, at index: LogIndex = 250) throws {
        let directory = try DataDirectory.open("/data", disk: disk)
        defer { directory.close() }
        let next = try directory.prepareNextData()
        try disk.createDirectory(next.statePath)
        try StoreMove(directory: next.statePath, disk: disk)
            .prepare(from: 1, to: 2, SnapshotMetadata(index: index, term: 2, confState: voters))
        try directory.use(next, as: identity(in: 2))
    }

    private func found(on disk: FaultDisk) throws -> (group: GroupID, contents: StoreContents) {
        let directory = try DataDirectory.open("/data", disk: disk)
        defer { directory.close() }
        let group = try XCTUnwrap(directory.identity?.groups.last)
        let store = try StateStore(
            group, directory: directory.statePath, schema: StateFixture.schema, disk: disk, work: ManualWork())
        defer { store.close() }
        let contents = try store.contents()
        return (group, try XCTUnwrap(contents))
    }

    func testACrashAtAnyOperationLeavesTheWholeStoreInOneOfTheGroups() throws {
        let original = try diskOfLearner()
        let before = try found(on: original.copy()).contents
        let whole = original.copy()
        try move(on: whole)
        var groups: Set<GroupID> = []
        for operation in 1...whole.operationCount + 1 {
            for losesPower in [false, true] {
                let disk = original.copy(seed: UInt64(operation))
                disk.inject(.from(operation))
                try? move(on: disk)
                if losesPower { disk.crash() } else { disk.killProcess() }
                disk.removeFaults()
                let (group, contents) = try found(on: disk)
                var head = before.head
                if group == 2 { head.metadata.confState = voters }
                XCTAssertEqual(contents.head, head, "operation \(operation)")
                XCTAssertTrue(contents.items == before.items, "operation \(operation)")
                XCTAssertEqual(disk.paths.count { $0.hasSuffix(".state") || $0.hasSuffix("/move") }, 1)
                groups.insert(group)
            }
        }
        XCTAssertEqual(groups, [1, 2])
    }

    func testAStoreAtAnotherIndexNeverBecomesThatOfTheNewGroup() throws {
        let disk = try diskOfLearner()
        try move(on: disk, at: 251)
        XCTAssertThrowsError(try found(on: disk)) {
            XCTAssertTrue("\($0)".contains("it holds group 1 and not 2"), "\($0)")
        }
    }

    func testDamageIsReportedForTheNewStoreSoThatAPeerReplacesIt() throws {
        let disk = try diskOfLearner()
        _ = try found(on: disk)
        disk.flip(StateFixture.path, at: 200, mask: 1)
        try move(on: disk)
        XCTAssertThrowsError(try found(on: disk)) {
            guard case StorageError.damaged(let file, _, _) = $0 else { return XCTFail("\($0)") }
            XCTAssertEqual(file, "/data/state.1/2.state")
        }
    }
}
