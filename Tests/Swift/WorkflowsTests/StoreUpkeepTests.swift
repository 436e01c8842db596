import RaftoralBase
import RaftoralEngineMessages
import RaftoralRaft
import RaftoralStorage
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

final class StoreUpkeepTests: XCTestCase {
    func test_aStoreKeepsFormat5BelowLevel8() {
        for (level, version): (UInt32, Int64) in [(7, 5), (8, 6)] {
            let machine = EngineMachine(group: 1, features: [], limits: WorkflowLimits())
            var random = SeededRandom(seed: 1)
            machine.begin(level: level, milliseconds: 1, random: &random)
            var batch = StateBatch(
                head: StateHead(metadata: .init(index: 1, term: 1, confState: ConfState()), digest: 0))
            machine.fill(&batch)
            XCTAssertEqual(batch.schemaVersion, version)
        }
    }

    func test_aFrozenFileStaysAsItIsUntilItThaws() throws {
        let group = try makeGroup()
        var result: Result<FrozenStore, StorageError>?
        group.store.freeze { result = $0 }
        let frozen = try XCTUnwrap(result).get()
        func bytes() throws -> [UInt8] {
            try StateFiles.readPiece(group.store.path, at: 0, byteCountMax: .max, disk: group.disk)
        }
        let before = try bytes()
        group.propose(.registerNamespace(.init(record: NamespaceRecord(name: "later")))) { _ in }
        group.commit()
        group.save()
        XCTAssertEqual(try group.number("SELECT count(*) FROM namespaces WHERE name = 'later'"), 1)
        XCTAssertEqual(try bytes(), before)
        XCTAssertNoThrow(try frozen.confirm())
        group.store.thaw(all: true)
        group.commit()
        XCTAssertNotEqual(try bytes(), before)
        XCTAssertThrowsError(try frozen.confirm())
    }
}
