import RaftoralBase
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import XCTest

@testable import RaftoralCluster
@testable import RaftoralEngine
@testable import RaftoralWorkflows

final class UsageRecountTests: XCTestCase {
    private func open(_ disk: FaultDisk) throws -> StateStore {
        let configuration = NodeConfiguration(address: HostPort(host: "", port: 0), dataDirectory: "")
        let schema = EngineMachine.machines(features: Bench.features, configuration).schema
        return try StateStore(1, directory: "/state", schema: schema, disk: disk, work: ManualWork())
    }

    func test_onlyAStoreThatHasAdvancedWithoutItsSumsIsCountedAgain() throws {
        // An earlier release leaves both the sums and their index behind.
        for (rows, error) in [("namespace >= -1", Int64(0)), ("namespace >= 0", -1)] {
            let (bench, disk) = (Bench(.engine), FaultDisk())
            _ = try bench.run()
            var batch = bench.machine.firstBatch(
                StateHead(metadata: .init(index: bench.index, term: 1, confState: ConfState()), digest: 0))
            batch.execute("UPDATE stored_bytes SET count = count - 1 WHERE \(rows)")
            let written = try open(disk)
            try written.begin(with: batch)
            written.close()

            let store = try open(disk)
            defer { store.close() }
            let stored = try XCTUnwrap(try store.load())
            let machine = EngineMachine(group: 1, features: Bench.features, limits: WorkflowLimits())
            machine.take(try machine.preparation(stored))
            let byteCount = try stored.database.number("SELECT sum(history_bytes) FROM run_states")
            XCTAssertGreaterThan(byteCount, 0)
            XCTAssertEqual(machine.engine.namespaces.standard.storedByteCount, byteCount + error)
        }
    }
}
