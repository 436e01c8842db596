import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

final class ImportedSwiftRunTests: XCTestCase {
    private let start = EventAttributes.workflowExecutionStartedEventAttributes(
        .init(workflowType: .init(name: "t"), taskQueue: .normal(Execution.functionQueue)))
    private let end = EventAttributes.workflowExecutionTerminated(reason: "why")

    private func activity(coefficient: Double) -> EventAttributes {
        .activityTaskScheduled(
            activityID: "a", activityType: .init(name: "a"), taskQueue: .normal("q"),
            startToCloseTimeout: .init(seconds: 5),
            retryPolicy: .init(backoffCoefficient: coefficient, maximumInterval: .init(seconds: 1)))
    }

    private func history(_ events: [EventAttributes]) -> [UInt8] {
        var bytes: [UInt8] = []
        for (id, attributes) in zip(Int64(1)..., events) {
            let event = Temporal.HistoryEvent(
                eventID: id, eventTime: .init(seconds: 1_000), eventType: attributes.eventType, taskID: -1,
                attributes: attributes)
            EventLog.append(event, to: &bytes)
        }
        return bytes
    }

    private func read(_ events: [EventAttributes]) throws -> ImportedRun {
        try ImportedRun(
            reading: TransferredRun(workflowID: "w", runID: "w1", history: history(events)), in: "default",
            importID: "i")
    }

    /// The entry has what the reader of release 0.4.0 let pass.
    private func imported(level: UInt32) throws -> Bench {
        let bench = Bench(level: level)
        bench.apply(.beginImport(.init(id: "i")))
        let commands = ExecutionCommand.importing(
            try read([start, activity(coefficient: 2), end]).state,
            history: history([start, activity(coefficient: .infinity), end]), description: [], stage: .copied,
            epoch: 1, pieceID: "", byteCountMax: 1 << 20)
        bench.apply(commands[0])
        for phase: JournalPhase in [.releasing, .released] { bench.apply(.updateImport(.init(epoch: 1, phase: phase))) }
        return bench
    }

    private func repair(on bench: Bench) -> ExecutionResult {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: bench.run.execution, workflowTaskFinishEventID: 3)
        return bench.apply(.reset(.init(runID: "w2", request: request, repair: Repair())))
    }

    func test_everyEventIsChecked() {
        let child = EventAttributes.childWorkflowExecutionStarted(initiatedEventID: 1)
        for wrong in [activity(coefficient: .infinity), start, end, child] {
            XCTAssertThrowsError(try read([start, wrong, end]), "\(wrong.eventType)")
        }
    }

    func test_itCannotBeReset() throws {
        let bench = try imported(level: 9)
        XCTAssertEqual(repair(on: bench), .refused(.precondition(try XCTUnwrap(bench.run.obstacleToReset))))
        XCTAssertEqual(bench.run.state.runID, "w1")
    }

    func test_theEntriesThatStoppedRelease040AreApplied() throws {
        let bench = try imported(level: 8)
        _ = repair(on: bench)
        XCTAssertEqual(bench.run.state.runID, "w2")
        for _ in 1...3 {
            bench.pass(1_000)
            bench.end(bench.takeActivity(), .failed, failure: .init(message: "no"))
        }
        XCTAssertEqual(bench.run.activities[0].attempt, 4)
        XCTAssertEqual(bench.run.activities[0].attemptMilliseconds, bench.now + 1_000)
    }

    func test_eventsWithANegativeTaskIDCanBeDescribed() throws {
        XCTAssertEqual(try imported(level: 9).run.outline?.status, .terminated)
    }
}
