import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralWorkflows

final class OwnerLossesTests: XCTestCase {
    private struct Unstarted: Error { var result: CommandResult }

    /// A run that node 1 owns.
    private func machine() throws -> (EngineMachine, RunID) {
        let machine = EngineMachine(group: 1, features: [], limits: WorkflowLimits())
        let start = Command.Start(
            workflowID: "w", type: "t", version: 1, input: Payload(data: []), owner: 1, ownerIncarnation: 1)
        let (result, _) = machine.engine.apply(
            .start(start), ApplyContext(group: 1, index: 1, timeMilliseconds: 1, origin: nil))
        guard case .started(let run, _) = result else { throw Unstarted(result: result) }
        return (machine, run)
    }

    private func move(_ run: RunID, to owner: NodeID, in machine: EngineMachine, _ losses: inout OwnerLosses) throws {
        let now = try XCTUnwrap(machine.run(run))
        let change = Command.OwnerChange(
            run: run, oldOwner: now.owner, newOwner: owner, newOwnerIncarnation: 1, reason: .nodeFailure,
            epoch: now.epoch)
        let context = ApplyContext(group: 1, index: 2, timeMilliseconds: 1, origin: nil)
        _ = machine.engine.apply(.ownerChange(change), context)
        for effect in machine.engine.takeFunctionEffects() { losses.record(effect, machine) }
    }

    func testEachFurtherOwnerIsWaitedForLongerUntilTheRunGetsOn() throws {
        var limits = NodeLimits()
        limits.ownerFailureMilliseconds = 2_000
        limits.repeatedOwnerFailureFactor = 15
        limits.repeatedOwnerFailureMillisecondsMax = 60_000
        let (machine, run) = try machine()
        var losses = OwnerLosses()
        XCTAssertEqual(losses.patience(for: run, limits), .seconds(2))
        try move(run, to: 2, in: machine, &losses)
        XCTAssertEqual(losses.patience(for: run, limits), .seconds(30))
        XCTAssertTrue(losses.isNew(run))
        XCTAssertFalse(losses.isNew(run))
        // The new owner claims it for its present life.
        try move(run, to: 2, in: machine, &losses)
        XCTAssertEqual(losses.patience(for: run, limits), .seconds(30))
        for owner in [NodeID(3), 1, 2] { try move(run, to: owner, in: machine, &losses) }
        XCTAssertEqual(losses.patience(for: run, limits), .seconds(60))
        losses.record(.checkpointRecorded(run, position: 0), machine)
        XCTAssertEqual(losses.patience(for: run, limits), .seconds(2))
        XCTAssertEqual(losses.count, 0)
    }
}
