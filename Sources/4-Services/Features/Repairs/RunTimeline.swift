import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralTemporalMessages

/// What a history has besides its steps: the decisions of the code, its timers, and the messages that it has received.
struct RunTimeline {
    struct Task {
        /// Its `WorkflowTaskCompleted` event.
        var eventID: Int64
        /// The events that the code has seen for the first time.
        var newsIDs: [Int64]
        /// The last of them that is a message or a timer, and no outcome of a step.
        var promptID: Int64?
        var seesOutcome = false
        /// The task has left commands that a replay must give again. An update that it both accepts and answers does not count,
        /// because the replay gets that update from the history.
        var hasCommands = false
    }

    struct Timer {
        let id: String
        let eventID: Int64
        let dueMilliseconds: Int64
        var endID = Int64.max
    }

    struct Update {
        let name: String
        /// The first event that has its request.
        let eventID: Int64
        var acceptedID: Int64?
        var answeredID: Int64?
        var hasSucceeded = false
    }

    /// What a Swift workflow has recorded, or has begun to wait for.
    struct Checkpoint {
        let position: UInt32
        let eventID: Int64
        let hasResult: Bool
        /// The positions that the code is known to have reached by this event.
        let begunCount: Int64
    }

    private(set) var tasks: [Task] = []
    /// The events that schedule or start a workflow task.
    private(set) var pendingTaskEventIDs: Set<Int64> = []
    private(set) var timers: [Timer] = []
    private(set) var signals: [(name: String, eventID: Int64)] = []
    private(set) var updates: [Update] = []
    private(set) var checkpoints: [Checkpoint] = []
    /// The request to cancel the workflow itself.
    private(set) var cancelRequestID: Int64?
    /// That request is the timeout of a function.
    private(set) var isCancelledByTimeout = false
    /// The non-determinism error, unless a workflow task has completed or the run was reset since.
    private(set) var replayError: String?
    private var next = Task(eventID: 0, newsIDs: [])
    private var timerIndexes: [Int64: Int] = [:]
    private var updateIndexes: [UTF8Key: Int] = [:]

    /// - Parameter record: what the event is in a Swift run.
    mutating func read(_ whole: Temporal.HistoryEvent, _ id: Int64, _ record: HistoryEvent?) {
        guard let event = whole.attributes, !event.isStreamBatch, !event.isGrantOfKey else { return }
        if let record { read(record, id) }
        readTask(event, whole.eventType, id)
        readUpdate(event, id)
        switch event {
        case .timerStartedEventAttributes(let timer):
            timerIndexes[id] = timers.count
            let due = (whole.eventTime?.milliseconds ?? 0) &+ timer.startToFireTimeout.milliseconds
            timers.append(Timer(id: timer.timerID, eventID: id, dueMilliseconds: due))
        case .timerFiredEventAttributes(let end): endTimer(end.startedEventID, id)
        case .timerCanceledEventAttributes(let end): endTimer(end.startedEventID, id)
        case .workflowExecutionSignaledEventAttributes(let signal): signals.append((signal.signalName, id))
        case .workflowExecutionCancelRequestedEventAttributes:
            cancelRequestID = id
            isCancelledByTimeout = event.isTimeoutRequest
        default: return
        }
    }

    /// The code has seen this failure, and has ended only after it has waited for a message or a timer.
    func hasWaited(after failureID: Int64) -> Bool {
        guard let last = tasks.last else {
            let messageID = max(signals.last?.eventID ?? 0, updates.last?.eventID ?? 0)
            return messageID > failureID && checkpoints.last?.eventID ?? 0 > failureID
        }
        return failureID < last.eventID && last.promptID != nil && !last.seesOutcome
    }

    /// The positions that the code of a Swift run had reached by this event.
    func begunCount(at eventID: Int64) -> Int64 { checkpoints.last { $0.eventID <= eventID }?.begunCount ?? 0 }

    /// The first event that shows that the code of a Swift run had reached this position.
    func firstEvent(afterBeginningOf position: UInt32) -> Int64? {
        checkpoints.reversed().prefix { $0.begunCount > position }.last?.eventID
    }

    private mutating func read(_ record: HistoryEvent, _ id: Int64) {
        let begunCount = max(checkpoints.last?.begunCount ?? 0, Int64(record.position) + 1, Int64(record.begunCount))
        let hasResult = record.failure.isEmpty && !record.isPending && record.kind != .answer
        checkpoints.append(
            Checkpoint(position: record.position, eventID: id, hasResult: hasResult, begunCount: begunCount))
    }

    private mutating func endTimer(_ startedID: Int64, _ id: Int64) {
        if let index = timerIndexes[startedID] { timers[index].endID = id }
    }

    private mutating func readTask(_ event: EventAttributes, _ type: Temporal.EventType, _ id: Int64) {
        switch type {
        case .workflowTaskScheduled, .workflowTaskStarted: pendingTaskEventIDs.insert(id)
        case .workflowTaskCompleted:
            next.eventID = id
            tasks.append(next)
            next = Task(eventID: 0, newsIDs: [])
            replayError = nil
        case .workflowTaskFailed:
            guard case .workflowTaskFailedEventAttributes(let task) = event else { return }
            let message = FailureChain(task.failure).message
            if task.cause == .nonDeterministicError || message.includes(ReplayError.code) { replayError = message }
            if task.cause == .resetWorkflow { replayError = nil }
        case .activityTaskScheduled, .activityTaskCancelRequested, .timerStarted, .timerCanceled, .markerRecorded,
            .startChildWorkflowExecutionInitiated, .signalExternalWorkflowExecutionInitiated,
            .requestCancelExternalWorkflowExecutionInitiated, .nexusOperationScheduled, .nexusOperationCancelRequested,
            .upsertWorkflowSearchAttributes, .workflowPropertiesModified:
            noteCommand()
        case .workflowExecutionStarted: next.newsIDs.append(id)
        case .timerFired, .workflowExecutionSignaled, .workflowExecutionCancelRequested:
            next.newsIDs.append(id)
            next.promptID = id
        default:
            guard event.reportedStep != nil else { return }
            next.newsIDs.append(id)
            next.seesOutcome = true
        }
    }

    private mutating func noteCommand() { if !tasks.isEmpty { tasks[tasks.count - 1].hasCommands = true } }

    private mutating func readUpdate(_ event: EventAttributes, _ id: Int64) {
        switch event {
        case .workflowExecutionUpdateAdmittedEventAttributes(let admitted):
            let updateID = (try? Temporal.Request(decoding: admitted.request))?.meta?.updateID ?? ""
            _ = index(ofUpdate: updateID, request: admitted.request, id)
        case .workflowExecutionUpdateAcceptedEventAttributes(let accepted):
            let index = index(ofUpdate: accepted.protocolInstanceID, request: accepted.acceptedRequest, id)
            updates[index].acceptedID = id
            guard let last = tasks.indices.last else { return }
            tasks[last].newsIDs.append(id)
            tasks[last].promptID = id
        case .workflowExecutionUpdateCompletedEventAttributes(let end):
            if let index = updates.lastIndex(where: { $0.acceptedID == end.acceptedEventID }) {
                updates[index].answeredID = id
                if case .success? = (try? Temporal.Outcome(decoding: end.outcome))?.value {
                    updates[index].hasSucceeded = true
                }
            }
            if end.acceptedEventID < tasks.last?.eventID ?? 0 { noteCommand() }
        default: return
        }
    }

    private mutating func index(ofUpdate updateID: String, request: [UInt8], _ id: Int64) -> Int {
        if let index = updateIndexes[UTF8Key(updateID)] { return index }
        updateIndexes[UTF8Key(updateID)] = updates.count
        updates.append(Update(name: FunctionUpdate(request).name, eventID: id))
        return updates.count - 1
    }
}
