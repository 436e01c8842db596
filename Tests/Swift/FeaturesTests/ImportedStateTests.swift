import RaftoralBase
import RaftoralEngineMessages
import RaftoralEngineTrace
import RaftoralMessages
import RaftoralModel
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures

final class ImportedStateTests: XCTestCase {
    func test_afterEachStepOfTheTracesTheReaderFindsTheEnginesState() throws {
        let features =
            "Activities Deployments Diagnosis Ends IDs Messaging Nexus Pauses Repairs Resets Runs SwiftRuns Timers Updates WorkflowTasks"
        for feature in features.split(separator: " ").map(String.init) {
            var readers: [Rereader] = []
            _ = try Traces.differences(in: feature) {
                try TracedEngine { engine in
                    let reader = Rereader(engine, feature)
                    readers.append(reader)
                    return [reader]
                }
            }
            XCTAssertTrue(readers.contains { $0.comparedCount > 0 }, feature)
        }
    }
}

/// A trace asks for the records after each entry. Then this reads each changed run as an import would.
private final class Rereader: TracedFeature {
    private let engine: ExecutionMachine
    private let feature: String
    private var savedHistories: [String: [UInt8]] = [:]
    private(set) var comparedCount = 0

    init(_ engine: ExecutionMachine, _ feature: String) { (self.engine, self.feature) = (engine, feature) }

    var nextDeadlineMilliseconds: Int64? { nil }
    func dueCommand(at _: Int64, index _: LogIndex) -> (command: ExecutionCommand, namespace: String)? { nil }

    var records: [(name: String, message: any ProtobufMessage)] {
        for run in engine.cache.runs where run.changedIndex == engine.changedIndex && run.kind == .workflow {
            let place = "\(feature), '\(run.request.workflowID)' at entry \(run.changedIndex)"
            let isTied = run.isSwiftWorkflow || !run.operations.open.isEmpty || !run.callbacks.all.isEmpty
            do { try compare(run, place) } catch { XCTAssertTrue(run.isRunning && isTied, "\(place): \(error)") }
        }
        return []
    }

    private func compare(_ run: Execution, _ place: String) throws {
        var transferred = TransferredRun(
            workflowID: run.request.workflowID, runID: run.state.runID, history: run.page(from: 1).events,
            description: run.description.encoded(), stage: .saved)
        for event in run.state.bufferedEvents { EventLog.append(event, to: &transferred.bufferedEvents) }
        let saved = try ImportedRun(reading: transferred, in: "default", importID: "i")
        XCTAssertTrue(run.history.bytes.starts(with: savedHistories[run.state.runID] ?? []), place)
        savedHistories[run.state.runID] = saved.history
        (transferred.history, transferred.stage) = (run.history.bytes, .fenced)
        transferred.unrecorded = UnrecordedState(of: run) { engine.run($0)?.state.runID }
        let read = try ImportedRun(reading: transferred, in: "default", importID: "i")
        XCTAssertTrue(read.history.starts(with: run.history.bytes), place)
        XCTAssertEqual(
            read.hasAttemptUnderWay, run.workflowTask.isStarted || run.activities.open.contains(where: \.isStarted),
            place)
        // Older rules record less.
        guard engine.rules.fillsAllFields else { return }
        let flushed = try Execution(of: run.wholeState, id: run.id, history: run.history.bytes)
        _ = flushed.flushBufferedEvents(engine.makeChange(ApplyContext(group: 1, index: 1, timeMilliseconds: 1)))
        let state = transferred.unrecorded?.added(to: read.state, at: .max) ?? read.state
        for (found, expected) in zip(state.facts, flushed.wholeState.facts).prefix(run.isSwiftWorkflow ? 1 : .max) {
            XCTAssertEqual(found, expected, place)
        }
        if engine.rules == .newest { XCTAssertEqual(state.hasOnlyWaited, run.state.hasOnlyWaited, place) }
        // No history has an update that waits for its task, and a paused run loses the task that a worker has.
        if run.workflowTask.pending?.isSpeculative != true, !run.isPaused {
            XCTAssertEqual(read.state.workflowTask != nil, run.workflowTask.pending != nil, place)
        }
        comparedCount += 1
    }
}

extension ExecutionState {
    /// All that decides how a run continues, without what only its own cluster knows.
    fileprivate var facts: [String] {
        let isRunning = status == .running
        let attempts = (activities + abandonedActivities).map { one -> [Any?] in
            var options = one.options
            options.taskQueue?.kind = .normal
            var pause = one.pause
            // No description says that an attempt is overdue. Its deadline marks it again after an import.
            var unmarked = one
            unmarked.overdueIndex = 0
            // A token and an absence are those of one cluster.
            pause?.lapsedIndex = 0
            unmarked.leaseEndMilliseconds = 0
            unmarked.timeoutEndMilliseconds = 0
            return [
                one.id, one.eventID, one.attempt, options.encoded(), one.scheduledMilliseconds, one.attemptMilliseconds,
                one.isStarted ? unmarked.dueMilliseconds : nil, one.heartbeatDetails, one.lastFailure,
                one.cancelRequestedEventID, pause, one.isHeld, one.endedMilliseconds, one.hasChangedOptions,
                one.isReset, one.clearsHeartbeat,
            ]
        }
        let recordedUpdates = updates.filter { $0.acceptedEventID > 0 }.sorted {
            $0.acceptedEventID < $1.acceptedEventID
        }
        let messages = remoteOutbox.map(\.message) + outbox
        let groups: [[Any?]] = [
            [
                "run", status, runID, firstRunID, attempt, startedMilliseconds, closedMilliseconds, eventCount,
                historyByteCount,
            ],
            [
                "times", executionMilliseconds, expiresMilliseconds, chainExpiresMilliseconds,
                isRunning ? firstTaskMilliseconds : 0,
            ],
            [
                "request", request.workflowType.name, request.taskQueue.name, request.requestID, request.input,
                request.priority,
            ],
            ["chain", request.cronSchedule, request.retryPolicy?.filled, lastCompletionResult, resetRunID],
            ["lists", request.memo?.encoded() ?? [], request.searchAttributes?.encoded() ?? [], externalPayloadCount],
            ["task", previousStartedEventID, request.taskTimeoutMilliseconds, isCancelRequested, pauses],
            ["family", parent?.execution, parent?.initiatedEventID, root, children.map(\.recorded)],
            ["messages", isRunning ? messages.map(\.initiatedEventID).filter { $0 > 0 } : []],
            ["requests", signalRequestIDs, inheritedSignalCount, attachedRequests, resetRequestID],
            // A run's own ids follow from its events, which record no rejection of an update.
            ["ids", chosenIDs?.followsFunction == true, chosenIDs?.firstStart, chosenIDs?.earlier ?? []],
            ["repairs", origins, awaitsFamilyMilliseconds, holdsRepairedActivities, dismissal, isCancelledAfterEnd],
            ["retries", recordedUpdates.map(\.askedMilliseconds), earlierUpdates.map(\.fingerprint)],
            ["updates", recordedUpdates.map { ($0.updateID, $0.acceptedEventID, $0.completedEventID) }],
            ["version", versioning?.pin.text ?? "", versioning?.version ?? "", versioning?.forced, resetPoints],
            ["timers", timers], ["activities", attempts],
        ]
        return groups.map { "\($0.map { $0 ?? "-" })" }
    }
}

extension PendingChild {
    /// No event has the findings of the reconciler, which makes them again after an import.
    fileprivate var recorded: Self {
        var child = self
        (child.isLost, child.isReminded) = (false, false)
        return child
    }
}
