import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import RaftoralTemporalMessages

@testable import RaftoralEngine
@testable import RaftoralFeatures
@testable import RaftoralWorkflows

/// Foreign histories. A run that the reader accepts is imported, released, advanced, reset and stored.
final class FuzzHistories {
    private let engine = ExecutionMachine(group: 1)
    private var index: UInt64 = 0
    private var now: Int64 = 2_000_000
    private var stored: [StoredExecution] = []

    static func read(_ bytes: UnsafeRawBufferPointer) {
        var script = HistoryScript(rest: Array(bytes)[...])
        guard let run = try? ImportedRun(reading: script.run(), in: "default", importID: "i") else { return }
        FuzzHistories().play(run)
    }

    private func play(_ run: ImportedRun) {
        engine.begin(level: Version.protocolLevel, requestKey: SipKey(low: 1, high: 2), at: now)
        apply(.beginImport(.init(id: "i")))
        let commands = ExecutionCommand.importing(
            run.state, history: run.history, description: [], stage: .fenced, epoch: 1, pieceID: "",
            byteCountMax: 1 << 30)
        guard case .imported = apply(commands[0]) else { preconditionFailure("the engine refuses what was read") }
        let execution = Temporal.WorkflowExecution(workflowID: "w", runID: "w1")
        apply(.updateImport(.init(epoch: 1, phase: .releasing)))
        apply(.releaseRun(.init(execution: execution, importID: "i")))
        for round in 0..<3 {
            if round == 2 {
                let request = Temporal.ResetWorkflowExecutionRequest(
                    workflowExecution: execution, workflowTaskFinishEventID: run.state.previousStartedEventID + 1)
                apply(.reset(.init(runID: "w2", request: request)))
            }
            if let newest = engine.run(workflowID: "w") { work(on: newest) }
            now = max(now, engine.nextDeadlineMilliseconds ?? 0)
            for due in engine.dueRuns(at: now, limit: 2) { apply(.advance(.init(run: due))) }
        }
        // A store costs more than all the rest.
        if run.history.count % 16 == 0 { store() }
    }

    private func work(on run: Execution) {
        _ = run.description.encoded()
        for activity in run.activities.open.prefix(2) {
            let start = ExecutionCommand.StartActivity(
                run: run.id.index, scheduledEventID: activity.eventID, attempt: activity.attempt)
            guard case .task(let token) = apply(.startActivity(start)) else { continue }
            precondition(
                !activity.isStarted && run.activities.taskAnswer(token) != nil, "an attempt is doubled or lost")
            apply(.endActivity(.init(target: .init(token: token), outcome: .failed)))
        }
        guard let task = run.workflowTask.pending,
            case .task(let token) = apply(
                .startWorkflowTask(
                    .init(run: run.id.index, scheduledEventID: task.scheduledEventID, attempt: task.attempt)))
        else { return }
        precondition(run.workflowTask.answer(token, hasCache: false) != nil, "a workflow task is lost")
        apply(.completeWorkflowTask(.init(token: token, request: .init())))
    }

    @discardableResult
    private func apply(_ command: ExecutionCommand) -> ExecutionResult {
        index += 1
        let result = engine.apply(command, ApplyContext(group: 1, index: LogIndex(index), timeMilliseconds: now)).result
        if let problem = engine.runInconsistency() { preconditionFailure(problem) }
        stored += engine.cache.runs.filter { $0.changedIndex == LogIndex(index) }.map { $0.takeUnstored() }
        return result
    }

    private func store() {
        let schema = StateSchema(version: 1, tables: [RunTables.tables(indexes: []), Visibility.tables])
        var batch = StateBatch(head: StateHead(metadata: SnapshotMetadata(index: LogIndex(index), term: 1), digest: 0))
        batch.perform { [stored] database throws(StorageError) in
            var writer = RunWriter(database, indexes: [AttributeIndex.self])
            for run in stored { try writer.write(run) }
            try writer.finish()
        }
        do {
            try StateStore(1, directory: "/state", schema: schema, disk: MemoryDisk(), work: ManualWork()).begin(
                with: batch)
        } catch {
            preconditionFailure("\(error)")
        }
    }
}

/// Takes the fuzzer's bytes as choices of events and values, because it would hardly guess a valid first event.
private struct HistoryScript {
    var rest: ArraySlice<UInt8>
    var events: [EventAttributes] = []
    var description = Temporal.DescribeWorkflowExecutionResponse()

    private mutating func byte() -> Int { Int(rest.popFirst() ?? 0) }
    private mutating func pick<Value>(_ values: Value...) -> Value { values[byte() % values.count] }
    private mutating func number() -> Int64 { pick(1, 0, 2, 1_000, 3_000, 90_000_000_000, -1, .max, .min) }
    private mutating func span() -> Temporal.Duration { .init(seconds: number()) }
    private mutating func time() -> Temporal.Timestamp { .init(seconds: number()) }
    private func last(_ type: Temporal.EventType) -> Int64 { Int64(events.lastIndex { $0.eventType == type } ?? 0) + 1 }

    private mutating func policy() -> Temporal.RetryPolicy {
        .init(initialInterval: span(), backoffCoefficient: pick(2, 1, .infinity, .nan), maximumAttempts: pick(0, 1, 3))
    }

    mutating func run() -> TransferredRun {
        let flags = byte()
        var start = Temporal.WorkflowExecutionStartedEventAttributes(
            workflowType: .init(name: "t"), parentWorkflowExecution: .init(workflowID: "p", runID: "p1"),
            taskQueue: .normal("q"))
        if flags & 1 != 0 {
            (start.workflowRunTimeout, start.firstWorkflowTaskBackoff, start.retryPolicy) = (span(), span(), policy())
            (start.attempt, start.workflowExecutionExpirationTime) = (Int32(clamping: number()), time())
            start.cronSchedule = pick("", "* * * * *", "@every 1s", "TZ=Zone @daily")
        }
        events = [.workflowExecutionStartedEventAttributes(start)]
        while let choice = rest.popFirst(), choice < 240 {
            let step = step(choice % 20)
            events += step
        }
        var run = TransferredRun(
            workflowID: "w", runID: "w1", description: description.encoded(), stage: flags & 2 == 0 ? .fenced : .saved,
            parentIsFenced: flags & 4 != 0)
        let storedCount = events.count - (flags & 8 == 0 ? 0 : 2)
        for (id, attributes) in zip(Int64(1)..., events) {
            let event = Temporal.HistoryEvent(
                eventID: id, eventTime: .init(seconds: flags & 16 == 0 ? 1_000 + id : 90_000_000_000 - id),
                eventType: attributes.eventType, attributes: attributes)
            if id > storedCount {
                EventLog.append(event, to: &run.bufferedEvents)
            } else {
                EventLog.append(event, to: &run.history)
            }
        }
        // The remaining bytes damage the encodings.
        while !rest.isEmpty {
            let (value, place) = (UInt8(byte()), byte() + 256 * byte())
            if place < run.history.count { run.history[place] = value } else { run.description.append(value) }
        }
        return run
    }

    private mutating func step(_ choice: UInt8) -> [EventAttributes] {
        let (id, name) = (Int64(events.count + 1), "\(events.count)")
        let (activity, child) = (last(.activityTaskScheduled), last(.startChildWorkflowExecutionInitiated))
        let task: [EventAttributes] = [.workflowTaskScheduled(attempt: 1), .workflowTaskStarted(scheduledEventID: id)]
        switch choice {
        case 0: return task + [.workflowTaskCompletedEventAttributes(.init(startedEventID: id + 1))]
        case 1: return task + [.workflowTaskFailed(cause: .resetWorkflow)]
        case 2: return Array(task.prefix(pick(1, 2)))
        case 3:
            let info = Temporal.PendingActivityInfo(
                activityID: name, state: .init(rawValue: Int32(byte() % 7)), lastHeartbeatTime: time(),
                lastStartedTime: time(),
                attempt: Int32(clamping: number()), scheduledTime: time())
            description.pendingActivities.append(info)
            return [
                .activityTaskScheduled(
                    activityID: name, activityType: .init(name: "a"), scheduleToCloseTimeout: span(),
                    startToCloseTimeout: span(), heartbeatTimeout: span(), retryPolicy: policy())
            ]
        case 4:
            return [.activityTaskStarted(scheduledEventID: activity), .activityTaskFailed(scheduledEventID: activity)]
        case 5: return [.activityTaskCancelRequested(scheduledEventID: activity)]
        case 6: return [.timerStarted(timerID: "t", startToFireTimeout: span())]
        case 7: return [.timerFired(startedEventID: last(.timerStarted))]
        case 8:
            return [
                .startChildWorkflowExecutionInitiated(
                    workflowID: pick("c", "w"), workflowType: .init(name: "t"), taskQueue: .normal("q"))
            ]
        case 9:
            return [
                .childWorkflowExecutionStarted(
                    initiatedEventID: child, workflowExecution: .init(workflowID: pick("c", "w"), runID: "w1"))
            ]
        case 10: return [.childWorkflowExecutionCompleted(initiatedEventID: child)]
        case 11: return [.signalExternalWorkflowExecutionInitiated(workflowExecution: .init(workflowID: pick("c", "")))]
        case 12: return [.workflowExecutionSignaled(signalName: "s", requestID: name)]
        case 13: return [.workflowExecutionCancelRequested(externalWorkflowExecution: .init(workflowID: "p"))]
        case 14:
            return [pick(.workflowExecutionUpdateAcceptedEventAttributes(.init()), .workflowExecutionUpdateAdmitted())]
        case 15: return [.workflowExecutionUpdateCompleted(acceptedEventID: last(.workflowExecutionUpdateAccepted))]
        case 16:
            return [
                pick(
                    .workflowExecutionPausedEventAttributes(.init()), .workflowExecutionUnpausedEventAttributes(.init())
                )
            ]
        case 17:
            return [
                .workflowExecutionTerminated(reason: ImportFence.reason(pick("i", "j")), identity: ImportFence.identity)
            ]
        default:
            // Any kind of event, with the fuzzer's bytes as its attributes.
            var encoded: [UInt8] = []
            encoded.appendField(UInt64(6 + byte() % 59), (0..<byte() % 32).map { _ in UInt8(byte()) })
            return (try? Temporal.HistoryEvent(decoding: encoded))?.attributes.map { [$0] } ?? []
        }
    }
}
