import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

/// The idempotency keys of the steps of Swift workflows.
final class StepKeyTests: XCTestCase {
    private let first = RunID(group: 1, index: 1)

    private func entry(_ index: LogIndex) -> ApplyContext {
        ApplyContext(group: 1, index: index, timeMilliseconds: 1_000_000 + 10_000 * Int64(index.rawValue))
    }

    /// A cluster whose first entry starts the workflow `order`.
    private func cluster(level: UInt32 = Version.protocolLevel, seed: UInt64) -> ExecutionMachine {
        let machine = ExecutionMachine(group: 1)
        machine.begin(level: level, requestKey: SipKey(low: 1, high: 2), at: 0)
        let start = Command.Start(workflowID: "order", type: "t", version: 1, input: .null, owner: 1, seed: seed)
        _ = machine.apply(Command.start(start), entry(1))
        return machine
    }

    private func keys(_ machine: ExecutionMachine, of run: RunID) throws -> [String] {
        let keys = StepKeys(try XCTUnwrap(machine.function(run)))
        return [0, 1, 2, UInt32.max].map { keys[$0] }
    }

    func test_runsWithTheSameIndexTimeAndWorkflowIDShareNoKey() throws {
        let all = try (1...20).flatMap { try keys(cluster(seed: $0), of: first) }
        XCTAssertEqual(Set(all).count, 80)
        for key in all { XCTAssertNotNil(UUID(uuidString: key), key) }
    }

    func test_aKeyIsTheRunsUUIDPlusThePositionFromOne() throws {
        let run = try XCTUnwrap(cluster(seed: 1).function(first))
        run.uuid = "01a2b4ad-0000-7000-8000-fffffffffffe"
        XCTAssertEqual(StepKeys(run)[0], "01a2b4ad-0000-7000-8000-ffffffffffff")
        XCTAssertEqual(StepKeys(run)[17], "01a2b4ad-0000-7000-8000-000000000010")
    }

    func test_keysOutliveAChangeOfOwnersAndARestart() throws {
        let machine = cluster(seed: 1)
        let before = try keys(machine, of: first)
        let change = Command.ownerChange(.init(run: first, oldOwner: 1, newOwner: 2, reason: .nodeFailure, epoch: 1))
        XCTAssertEqual(machine.apply(change, entry(2)).result, .ownerChanged(2))
        XCTAssertEqual(try keys(machine.reloaded(), of: first), before)
    }

    func test_aRunOfLevel7KeepsItsKeysAndItsSuccessorGetsUniqueOnes() throws {
        let machine = cluster(level: 7, seed: 1)
        XCTAssertEqual(machine.function(first)?.uuid, cluster(level: 7, seed: 0).function(first)?.uuid)
        _ = machine.apply(ExecutionCommand.raiseLevel(.init(level: 8)), entry(2))
        XCTAssertEqual(try keys(machine.reloaded(), of: first), ["1-1-0", "1-1-1", "1-1-2", "1-1-4294967295"])
        let end = Command.end(.init(run: first, epoch: 1, status: .completed, next: NextRun(type: "t", version: 1)))
        _ = machine.apply(end, entry(3))
        XCTAssertEqual(try keys(machine, of: RunID(group: 1, index: 3)).map(\.count), [36, 36, 36, 36])
    }
}
