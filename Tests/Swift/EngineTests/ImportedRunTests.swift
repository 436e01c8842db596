import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Histories as other servers write them. `ImportedStateTests` reads those of the engine.
final class ImportedRunTests: XCTestCase {
    private let parent = Temporal.WorkflowExecution(workflowID: "p", runID: "p1")
    private let fence = EventAttributes.workflowExecutionTerminated(
        reason: ImportFence.reason("i"), identity: ImportFence.identity)
    private let signal = EventAttributes.workflowExecutionSignaled(signalName: "s")
    private let scheduled = EventAttributes.workflowTaskScheduled(
        taskQueue: .init(name: "own", kind: .sticky), attempt: 1)
    private let activity = EventAttributes.activityTaskScheduled(
        activityID: "a", activityType: .init(name: "a"), startToCloseTimeout: .init(seconds: 10),
        retryPolicy: .init(maximumAttempts: 1, nonRetryableErrorTypes: ["Fatal"]))
    private var policyCancel: EventAttributes { .workflowExecutionCancelRequested(externalWorkflowExecution: parent) }

    /// A child that has completed its first task, so these events have the ids from 5 on. Each has an unknown field.
    private func child(
        _ events: [EventAttributes], pending: [Temporal.PendingActivityInfo] = [], stage: HoldStage = .fenced,
        change: (inout Temporal.HistoryEvent) -> Void = { _ in }
    ) -> TransferredRun {
        let first: [EventAttributes] = [
            .workflowExecutionStartedEventAttributes(
                .init(workflowType: .init(name: "t"), parentWorkflowExecution: parent, taskQueue: .normal("q"))),
            scheduled, .workflowTaskStarted(scheduledEventID: 2),
            .workflowTaskCompletedEventAttributes(.init(startedEventID: 3)),
        ]
        var history: [UInt8] = []
        for (id, attributes) in zip(Int64(1)..., first + events) {
            var event = Temporal.HistoryEvent(
                eventID: id, eventTime: .init(seconds: 1_000), eventType: attributes.eventType, attributes: attributes)
            change(&event)
            var bytes = event.encoded()
            bytes.appendField(999, varint: 7)
            history.appendField(HistoryField.events, bytes)
        }
        return TransferredRun(
            workflowID: "w", runID: "w1", history: history,
            description: Temporal.DescribeWorkflowExecutionResponse(pendingActivities: pending).encoded(), stage: stage,
            parentIsFenced: true, sourceNamespace: "shop")
    }

    private func read(_ run: TransferredRun, importID: String = "i") throws -> ImportedRun {
        try ImportedRun(reading: run, in: "default", importID: importID)
    }

    private func released(_ run: ImportedRun) -> Bench {
        let bench = Bench()
        bench.apply(.beginImport(.init(id: "i")))
        let commands = ExecutionCommand.importing(
            run.state, history: run.history, description: [], stage: .fenced, epoch: 1, pieceID: "",
            byteCountMax: 1 << 20)
        XCTAssertEqual(bench.apply(commands[0]), .imported(.held))
        bench.apply(.updateImport(.init(epoch: 1, phase: .releasing)))
        XCTAssertEqual(bench.apply(.releaseRun(.init(execution: bench.run.execution, importID: "i"))), .done)
        return bench
    }

    func test_theWaitBeforeARetryStopsGrowingAtLevel8() {
        let policy = Temporal.RetryPolicy(
            initialInterval: .init(seconds: 100), backoffCoefficient: 1.0001, maximumInterval: .init(seconds: 10_000))
        for (level, differentCount): (UInt32, Int) in [(7, 3), (8, 2)] {
            let delays = [9_999, 10_000, 10_001].map { policy.delay(after: $0, Rules(level: level)) }
            XCTAssertEqual(Set(delays).count, differentCount)
        }
    }

    func test_onlyTheOwnFenceIsDroppedAndAllOtherBytesStay() throws {
        let byPolicy = EventAttributes.workflowExecutionTerminated(reason: "by parent close policy")
        for end in [fence, byPolicy] {
            let run = try read(child([end]))
            XCTAssertTrue(run.isFenced && run.isRunning)
            XCTAssertEqual(run.history, child([]).history)
            XCTAssertNil(run.state.workflowTask)
        }
        XCTAssertEqual(try read(child([fence]), importID: "other").otherImportID, "i")
        XCTAssertEqual(try read(child([.workflowExecutionTerminated(reason: "why")])).state.status, .terminated)
        var orphan = child([policyCancel, byPolicy])
        orphan.parentIsFenced = false
        XCTAssertEqual(try read(orphan).history, orphan.history)
    }

    func test_theCancelOfTheClosePolicyGoesWithItsTaskAndLaterEventsMoveUp() throws {
        let late: [EventAttributes] = [
            .workflowTaskStarted(scheduledEventID: 7), .workflowTaskFailed(cause: .forceCloseCommand),
            .activityTaskStarted(scheduledEventID: 5), signal,
            .activityTaskCompleted(scheduledEventID: 5, startedEventID: 10),
        ]
        let bench = released(try read(child([activity, policyCancel, scheduled] + late + [fence])))
        XCTAssertFalse(bench.run.state.isCancelRequested)
        XCTAssertEqual(bench.event(7), signal)
        XCTAssertEqual(bench.event(8), .activityTaskCompleted(scheduledEventID: 5, startedEventID: 6))
        bench.complete(bench.take(), .done)
        XCTAssertEqual(
            bench.events[8...],
            ["workflowTaskScheduled", "workflowTaskStarted", "workflowTaskCompleted", "workflowExecutionCompleted"])
        XCTAssertNil(try read(child([policyCancel, scheduled, fence])).state.workflowTask)
        let byCode = EventAttributes.workflowExecutionCancelRequested(
            externalInitiatedEventID: 9, externalWorkflowExecution: parent)
        XCTAssertTrue(try read(child([byCode, scheduled, fence])).state.isCancelRequested)
    }

    func test_aStartedStickyTaskReturnsToTheNormalQueue() throws {
        let events = [signal, scheduled, .workflowTaskStarted(scheduledEventID: 6)]
        XCTAssertEqual(try read(child(events, stage: .saved)).history, child([signal]).history)
        let run = try read(child(events))
        XCTAssertTrue(run.hasAttemptUnderWay)
        XCTAssertEqual(run.state.workflowTask?.taskQueue, .normal("q"))
        XCTAssertEqual(released(run).take().scheduledEventID, 6)
    }

    func test_anAttemptUnderWayTimesOutAndIsNotHandedOutAgain() throws {
        let info = Temporal.PendingActivityInfo(
            activityID: "a", state: .started, lastStartedTime: .init(seconds: 1_001))
        let bench = released(try read(child([activity, fence], pending: [info])))
        bench.pass(10_999)
        XCTAssertEqual(bench.run.activities[0].phase, .started)
        bench.pass(1)
        XCTAssertEqual(bench.events[5...6], ["activityTaskStarted", "activityTaskTimedOut"])
    }

    func test_aRetryKeepsItsTimeAndTheErrorTypesThatNoDescriptionHas() throws {
        let info = Temporal.PendingActivityInfo(
            activityID: "a", state: .scheduled, lastStartedTime: .init(seconds: -62_135_596_800), attempt: 3,
            scheduledTime: .init(seconds: 1_060),
            activityOptions: .init(startToCloseTimeout: .init(seconds: 5), retryPolicy: .init(maximumAttempts: 9)))
        let bench = released(try read(child([activity, fence], pending: [info])))
        XCTAssertEqual(bench.machine.nextDeadlineMilliseconds, 1_060_000)
        bench.pass(60_000)
        bench.end(
            bench.takeActivity(), .failed, failure: .init(failureInfo: .applicationFailureInfo(.init(type: "Fatal"))))
        XCTAssertEqual(bench.event(6), .activityTaskStarted(scheduledEventID: 5, identity: "worker", attempt: 3))
    }

    func test_aPauseEndsWithAResetOrWithOneUnpause() throws {
        let (pause, unpause): (EventAttributes, EventAttributes) = (
            .workflowExecutionPaused(), .workflowExecutionUnpaused()
        )
        let reset: [EventAttributes] = [
            scheduled, .workflowTaskStarted(scheduledEventID: 6), .workflowTaskFailed(cause: .resetWorkflow),
        ]
        for (events, areOver): ([EventAttributes], [Bool]) in [
            ([pause] + reset, []), ([pause] + reset + [pause], [false]), ([pause, pause, unpause], [true]),
        ] {
            let run = try read(child(events))
            XCTAssertEqual(run.state.pauses.map(\.isOver), areOver)
            XCTAssertEqual(run.state.workflowTask == nil, areOver == [false])
        }
    }

    func test_anUpdateThatIsAdmittedAgainCountsOnce() throws {
        let admitted = EventAttributes.workflowExecutionUpdateAdmitted(
            request: Temporal.Request(meta: .init(updateID: "u")).encoded())
        let accepted = EventAttributes.workflowExecutionUpdateAcceptedEventAttributes(.init(protocolInstanceID: "u"))
        XCTAssertEqual(try read(child([admitted, admitted])).state.updates.map(\.admittedEventID), [6])
        XCTAssertEqual(try read(child([admitted, accepted, admitted])).state.updates.map(\.acceptedEventID), [6])
    }

    func test_aRefusalNamesTheRunTheEventAndTheCause() {
        func refuses(_ run: TransferredRun, _ eventID: Int, _ cause: String, line: UInt = #line) {
            XCTAssertThrowsError(try read(run), line: line) {
                XCTAssert(
                    "\($0)".hasPrefix("workflow 'w', run w1, event \(eventID): ") && "\($0)".contains(cause), "\($0)",
                    line: line)
            }
        }
        func task(_ end: Temporal.WorkflowTaskCompletedEventAttributes) -> [EventAttributes] {
            [scheduled, .workflowTaskStarted(scheduledEventID: 6), .workflowTaskCompletedEventAttributes(end)]
        }
        var cut = child([signal])
        cut.history.removeLast()
        refuses(cut, 5, "cut off")
        refuses(TransferredRun(workflowID: "w", runID: "w1"), 1, "does not begin")
        refuses(child([]) { if $0.eventID == 3 { $0.eventID = 4 } }, 3, "has the id 4")
        refuses(child([]) { if $0.eventID == 2 { $0.eventType = .init(rawValue: 999) } }, 2, "type 999 is unknown")
        refuses(child([]) { $0.eventTime?.seconds = .max }, 1, "no valid time")
        refuses(child([.timerFired(startedEventID: 4)]), 5, "no open timer")
        refuses(child([.workflowExecutionCompleted(), signal]), 6, "follows the end")
        refuses(child([activity, fence], stage: .saved), 5, "description lacks")
        refuses(child([activity, activity], stage: .copied), 6, "id of its own")
        refuses(child([activity], pending: [.init(activityID: "a", attempt: .max)]), 5, "attempts")
        refuses(child(Array(repeating: activity, count: 2_001)), 2_005, "limit of 2000")
        let attached = EventAttributes.workflowExecutionOptionsUpdated(attachedRequestID: "r")
        refuses(child(Array(repeating: attached, count: 12_001)), 12_005, "attached starts")
        refuses(child([.nexusOperationScheduledEventAttributes(.init())]), 5, "Nexus operation is open")
        let callback = Temporal.Callback(nexus: .init(url: "temporal://system"))
        refuses(child([.workflowExecutionOptionsUpdated(attachedCompletionCallbacks: [callback])]), 5, "callback")
        refuses(child([.signalExternalWorkflowExecutionInitiated(namespace: "bank")]), 5, "another namespace, 'bank'")
        refuses(
            child([signal] + task(.init(startedEventID: 7, workerVersion: .init(useVersioning: true)))), 8, "build ids")
        refuses(child([policyCancel] + task(.init(startedEventID: 7)) + [fence]), 5, "has acted on the cancel")
        var limits = RunLimits.standard
        limits.eventCount = 5
        XCTAssertThrowsError(try ImportedRun(reading: child([signal]), in: "default", importID: "i", limits: limits))
    }
}
