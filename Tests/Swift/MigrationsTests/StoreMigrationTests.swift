import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

@testable import RaftoralCluster
@testable import RaftoralEngine
@testable import RaftoralMigrations
@testable import RaftoralWorkflows

/// Stores with the tables of release 0.2.0. The Python tests open those that the released programs have written.
final class StoreMigrationTests: XCTestCase {
    private static let oldTables = Tables(
        creation: """
            CREATE TABLE IF NOT EXISTS executions (run INTEGER PRIMARY KEY, state BLOB, remembered INTEGER);
            CREATE TABLE IF NOT EXISTS execution_events (run INTEGER, first_event INTEGER, events BLOB);
            """, removal: "")
    private let oldSchema = StateSchema(version: 4, tables: [LegacyState.tables, oldTables])
    private let schema = EngineMachine.machines(
        features: Bench.features, NodeConfiguration(address: HostPort(host: "", port: 0), dataDirectory: "")
    ).schema
    /// Of the runs in the old store, oldest first.
    private var expected: [String] = []

    private func open(_ disk: FaultDisk, _ schema: StateSchema) throws -> StateStore {
        try StateStore(1, directory: "/state", schema: schema, disk: disk, work: ManualWork())
    }

    /// Runs 1, 4 and 7 have ended in the format of release 0.1.0, and 10 and 13 in that of 0.2.0. Run 16 is running.
    private func makeOldStore(then damage: String = "") throws -> FaultDisk {
        let (bench, disk) = (Bench(.engine), FaultDisk())
        var batch = StateBatch(head: StateHead(metadata: .init(index: 20, term: 1, confState: ConfState()), digest: 0))
        batch.schemaVersion = 4
        for number in 0..<6 {
            let id = try bench.run("w\(number)")
            XCTAssertEqual(bench.checkpoint(id, 0, "\(number)"), .recorded)
            if number < 5 { XCTAssertEqual(bench.end(id), .ended) }
            let (run, index) = (try XCTUnwrap(bench.engine.run(id.index)), StateValue.number(id.index.rawValue))
            guard number >= 3 else {
                for row in SwiftRunRows.statements(try bench.get(id), prefix: "") { batch.execute(row.sql, row.values) }
                continue
            }
            batch.execute(
                "INSERT INTO executions VALUES (?, ?, ?)", index, .bytes(run.wholeState.encoded()),
                .integer(number > 3 ? 1 : 0))
            for event in 1...run.history.count {
                let bytes = Array(run.history.slice(from: event, through: event))
                batch.execute("INSERT INTO execution_events VALUES (?, ?, ?)", index, .integer(event), .bytes(bytes))
            }
        }
        expected = bench.machine.allRuns.map(\.text)
        let store = try open(disk, oldSchema)
        defer { store.close() }
        try store.begin(with: batch)
        let database = try XCTUnwrap(try store.load()).database
        try database.run("UPDATE runs SET remembered = 0; \(damage); PRAGMA auto_vacuum = 0; VACUUM")
        XCTAssertEqual(try database.number("PRAGMA auto_vacuum"), 0)
        try database.checkpoint()
        return disk
    }

    private func migrate(_ disk: FaultDisk, _ check: (StateDatabase, _ runs: [String?]) throws -> Void) throws {
        let store = try open(disk, schema)
        defer { store.close() }
        let database = try XCTUnwrap(try store.load()).database
        let reader = RunReader(database, group: 1)
        try check(database, try reader.indexes(where: "1 ORDER BY run").map { try reader.run($0)?.wholeFunction?.text })
    }

    func test_aMigrationContinuesAfterACrashAtAnyOperation() throws {
        let old = try makeOldStore()
        let whole = old.copy()
        let first = whole.operationCount
        try open(whole, schema).close()
        XCTAssertGreaterThan(whole.operationCount, first + 50)
        for operation in stride(from: first + 1, through: whole.operationCount + 3, by: 3) {
            let disk = old.copy()
            disk.inject(.from(operation))
            try? open(disk, schema).close()
            if operation % 2 == 0 { disk.crash() } else { disk.killProcess() }
            disk.removeFaults()
            try migrate(disk) { database, runs in
                XCTAssertEqual(runs, expected, "operation \(operation)")
                let numbers = try [
                    "SELECT sum(count) FROM run_counts", "SELECT sum(remembered) FROM run_states",
                    "PRAGMA user_version",
                    "PRAGMA auto_vacuum", "SELECT (SELECT count(*) FROM runs) + (SELECT count(*) FROM records)",
                    "SELECT count(*) FROM sqlite_schema WHERE name IN ('executions', 'migration')",
                ].map { try database.number($0) }
                XCTAssertEqual(numbers, [6, 2, 5, 2, 0, 0], "operation \(operation)")
            }
        }
    }

    func test_withoutSpaceTheStoreStaysOneOfItsRelease() throws {
        let disk = try makeOldStore(then: "CREATE TABLE large AS SELECT zeroblob(1000000)")
        disk.limitCapacity(to: disk.usedByteCount + 1_000_000)
        XCTAssertThrowsError(try open(disk, schema)) { error in
            guard case StorageError.noSpace = error else { return XCTFail("\(error)") }
            XCTAssertTrue("\(error)".contains("migrate"), "\(error)")
        }
        try open(disk.copy(), oldSchema).close()
        disk.limitCapacity(to: nil)
        try migrate(disk) { XCTAssertEqual($1, expected) }
        XCTAssertThrowsError(try open(disk, oldSchema)) { error in
            guard case StorageError.newerVersion = error else { return XCTFail("\(error)") }
        }
    }

    func test_endedRunsThatCannotBeDecodedKeepTheirRowsAndHoldUpNoOther() throws {
        let disk = try makeOldStore(
            then: "UPDATE runs SET status_code = 99 WHERE run = 1; UPDATE executions SET state = x'ff' WHERE run = 10")
        try migrate(disk) { database, runs in
            XCTAssertEqual(runs, [1, 2, 4, 5].map { expected[$0] })
            XCTAssertEqual(try database.number("SELECT run FROM runs"), 1)
            XCTAssertEqual(try database.number("SELECT run FROM unreadable_executions"), 10)
        }
    }

    func test_aRunningRunThatCannotBeDecodedIsDamage() throws {
        let disk = try makeOldStore(then: "DELETE FROM execution_events WHERE run = 16")
        XCTAssertThrowsError(try open(disk, schema)) { error in
            guard case StorageError.damaged = error else { return XCTFail("\(error)") }
        }
    }
}
