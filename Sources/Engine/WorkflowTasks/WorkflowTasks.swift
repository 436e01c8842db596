import RaftoralBase
import RaftoralTemporalMessages

// A workflow task says "the history has grown, decide what is next". A run has one at most.
extension Execution {
    /// Milliseconds for a workflow task, unless the start asks for another timeout.
    static let workflowTaskTimeoutDefault: Int64 = 10_000
    /// Milliseconds for a workflow task. A longer timeout is shortened.
    static let workflowTaskTimeoutMax: Int64 = 120_000

    public var workflowTaskTimeout: Int64 {
        let runTimeout = shorter(
            request.workflowRunTimeout.milliseconds, request.workflowExecutionTimeout.milliseconds)
        return Self.workflowTaskTimeout(request.workflowTaskTimeout.milliseconds, runTimeout: runTimeout)
    }

    static func workflowTaskTimeout(_ asked: Int64, runTimeout: Int64) -> Int64 {
        shorter(asked == 0 ? workflowTaskTimeoutDefault : min(asked, workflowTaskTimeoutMax), runTimeout)
    }

    /// A worker that keeps failing has more and more time: it reports only its first failure, and lets the others time out.
    func deadline(of task: PendingWorkflowTask) -> Int64 {
        var extra: Int64 = 0
        if task.attempt >= 4 { extra = min(5_000 << Int64(min(task.attempt - 4, 10)), 600_000) }
        return task.startedMilliseconds + workflowTaskTimeout + extra
    }

    /// Queries and updates are refused instead of waiting for a worker whose code fails again and again.
    public var isTaskFailing: Bool { state.workflowTask.map { $0.attempt >= 3 } ?? false }

    // MARK: - Scheduling

    /// Has a worker look at the history, unless one is about to.
    /// - Parameter isSpeculative: nothing of it stays in the history when it leads to nothing.
    func scheduleWorkflowTask(
        _ change: inout Change, originalMilliseconds: Int64? = nil, isSpeculative: Bool = false
    ) {
        guard isRunning, state.workflowTask == nil, !isPaused else { return }
        // An update gets a task before the run's time has come. The delay continues if the worker rejects it.
        let isEarly = change.now < state.firstTaskMilliseconds
        if isEarly, !change.rules.discardsTasksSafely || !hasWaitingUpdates { return }
        if state.firstTaskMilliseconds > 0, !takeSlot(isEarly: isEarly, change) { return }
        if isFunction { return beginFunction() }
        if !isEarly { state.firstTaskMilliseconds = 0 }
        let isSpeculative = isSpeculative || isEarly
        let attempt = max(1, state.nextAttempt)
        let queue =
            state.sticky?.workerTaskQueue ?? Temporal.TaskQueue(name: request.taskQueue?.name ?? "", kind: .normal)
        var task = PendingWorkflowTask(
            scheduledEventID: history.nextEventID, isTransient: attempt > 1 || isSpeculative, attempt: attempt,
            scheduledMilliseconds: change.now, originalScheduledMilliseconds: originalMilliseconds ?? change.now,
            taskQueue: queue, isSpeculative: isSpeculative)
        if !task.isTransient {
            task.scheduledEventID = append(.workflowTaskScheduledEventAttributes(scheduled(task)), change)
        }
        state.workflowTask = task
        change.effects.append(.workflowTaskQueued(id.index))
    }

    /// The next workflow task does not wait for the rest of a start delay, or for the time of a retry or cron run.
    func endBackoff(_ change: borrowing Change) {
        state.firstTaskMilliseconds = min(state.firstTaskMilliseconds, change.now)
    }

    private func scheduled(_ task: PendingWorkflowTask) -> Temporal.WorkflowTaskScheduledEventAttributes {
        Temporal.WorkflowTaskScheduledEventAttributes(
            taskQueue: task.taskQueue, startToCloseTimeout: Temporal.Duration(milliseconds: workflowTaskTimeout),
            attempt: task.attempt)
    }

    private func started(
        _ task: PendingWorkflowTask, scheduled: Int64
    ) -> Temporal.WorkflowTaskStartedEventAttributes {
        Temporal.WorkflowTaskStartedEventAttributes(
            scheduledEventID: scheduled, identity: task.identity, requestID: task.requestID,
            suggestContinueAsNew: task.suggestsContinueAsNew, historySizeBytes: task.historyByteCount,
            targetWorkerDeploymentVersionChanged: state.versioning?.isTargetChanged ?? false,
            suggestContinueAsNewReasons: task.reasonsToContinue)
    }

    /// Puts the events of a task that ends into the history, as far as they are not there yet.
    func storeEvents(of task: PendingWorkflowTask, _ change: borrowing Change) -> (scheduled: Int64, started: Int64) {
        var scheduledID = task.scheduledEventID
        for var event in unstoredEvents(of: task) {
            event.taskID = Int64(taskID(change).rawValue)
            history.append(event)
            if case .workflowTaskScheduledEventAttributes = event.attributes { scheduledID = event.eventID }
        }
        return (scheduledID, history.count)
    }

    /// The events of a pending task that have ids, and no place in the history yet. Readers see them all the same.
    func unstoredEvents(of task: PendingWorkflowTask) -> [Temporal.HistoryEvent] {
        var events: [Temporal.HistoryEvent] = []
        func add(_ attributes: Temporal.HistoryEvent.Attributes, _ milliseconds: Int64) {
            events.append(
                Temporal.HistoryEvent(
                    eventID: history.nextEventID + Int64(events.count),
                    eventTime: Temporal.Timestamp(milliseconds: milliseconds), eventType: attributes.eventType,
                    attributes: attributes))
        }
        if task.isTransient { add(.workflowTaskScheduledEventAttributes(scheduled(task)), task.scheduledMilliseconds) }
        if task.startedIndex > 0 {
            add(
                .workflowTaskStartedEventAttributes(started(task, scheduled: task.scheduledEventID)),
                task.startedMilliseconds)
        }
        return events
    }

    // MARK: - Handing out

    /// Any worker may take the next task, also one that waits already.
    func leaveStickyQueue(_ change: inout Change) -> ExecutionResult {
        if state.sticky != nil, state.workflowTask?.startedIndex == 0 {
            change.effects.append(.workflowTaskQueued(id.index))
        }
        state.sticky = nil
        return .done
    }

    func startWorkflowTask(
        _ start: ExecutionCommand.StartWorkflowTask, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        guard let task = state.workflowTask, task.startedIndex == 0, task.scheduledEventID == start.scheduledEventID,
            task.attempt == start.attempt, WorkerVersion(start.version) == workflowVersion
        else { throw .notFound("the workflow task is gone") }
        // Who has the run not in its cache gets the whole history, and is asked again as one of many.
        if !start.isFromStickyQueue { state.sticky = nil }
        return .task(handOut(identity: start.identity, requestID: start.requestID, change))
    }

    private func handOut(identity: String, requestID: String, _ change: borrowing Change) -> TaskToken {
        guard var task = state.workflowTask else { invariantBroken("a task was found") }
        task.startedIndex = change.index
        task.startedMilliseconds = change.now
        task.tokenCheck = makeTokenCheck(change)
        task.identity = identity
        task.requestID = requestID
        task.historyByteCount = Int64(history.byteCount)
        task.suggestsContinueAsNew =
            history.count >= Self.suggestedEventCountMax || history.byteCount >= Self.suggestedByteCountMax
        if task.suggestsContinueAsNew || !state.updates.isEmpty, change.rules.fillsAllFields {
            task.reasonsToContinue = reasonsToContinue
            task.suggestsContinueAsNew = !task.reasonsToContinue.isEmpty
        }
        state.workflowTask = task
        didHandOut(to: workflowVersion)
        return token(of: task)
    }

    /// Events of a history from which workers get the suggestion to continue as new.
    private static var suggestedEventCountMax: Int64 { 4_096 }
    /// The size of a history from which workers get the suggestion to continue as new.
    private static var suggestedByteCountMax: Int { 4 << 20 }
    /// Updates of a run from which workers get the suggestion to continue as new.
    private static var suggestedUpdateCountMax: Int { 1_800 }

    private var reasonsToContinue: [Temporal.SuggestContinueAsNewReason] {
        var reasons: [Temporal.SuggestContinueAsNewReason] = []
        if history.byteCount >= Self.suggestedByteCountMax { reasons.append(.historySizeTooLarge) }
        if history.count >= Self.suggestedEventCountMax { reasons.append(.tooManyHistoryEvents) }
        if state.updates.count >= Self.suggestedUpdateCountMax { reasons.append(.tooManyUpdates) }
        return reasons
    }

    /// The worker was gone before the task came to it. Another one gets it, with what has happened meanwhile.
    func returnWorkflowTask(
        _ token: TaskToken, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        var task = try workflowTask(token)
        (task.startedIndex, task.deliveredUpdateIDs) = (0, [])
        state.workflowTask = task
        if !state.bufferedEvents.isEmpty {
            if task.isTransient {
                state.workflowTask = nil
                state.nextAttempt = 1
            }
            _ = flushBufferedEvents(change)
            scheduleWorkflowTask(&change, originalMilliseconds: task.originalScheduledMilliseconds)
        }
        if isPaused { withholdWorkflowTask(&change) }
        if state.workflowTask != nil { change.effects.append(.workflowTaskQueued(id.index)) }
        return .done
    }

    // MARK: - Completion

    func completeWorkflowTask(
        _ completion: ExecutionCommand.CompleteWorkflowTask, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        let task = try workflowTask(completion.token)
        let request = completion.request
        if isOverextended(task, by: request, change) {
            timeOutWorkflowTask(&change)
            return .refused(.notFound("workflow task heartbeat timeout"))
        }
        let problem =
            problem(in: request.commands, change) ?? problem(
                in: request.checkedMessages(change.rules), request.commands, change.rules)
            ?? problem(in: completion.functions)
        if let problem { return try refuse(task, problem, identity: request.identity, &change) }
        restoreTimers(cancelledBy: request.commands, change)
        if request.commands.last?.isClosing == true, !state.bufferedEvents.isEmpty,
            !change.injectedBugs.closesOverUnseenEvents
        {
            return refuseEnd(task, identity: request.identity, &change)
        }
        state.spoiltTaskCount = 0
        state.trouble = nil
        if change.rules.carriesQueries { report(request.queryResults, of: task, &change) }
        let delivered = updates(with: task).map(\.updateID)
        if mayDiscard(task, request, change.rules) { return discard(request, delivered, &change) }
        let ids = storeEvents(of: task, change)
        var completed = Temporal.WorkflowTaskCompletedEventAttributes(
            scheduledEventID: ids.scheduled, startedEventID: ids.started, identity: request.identity,
            binaryChecksum: request.binaryChecksum, workerVersion: request.build,
            sdkMetadata: request.sdkMetadata, meteringMetadata: request.meteringMetadata)
        recordVersion(of: request, in: &completed, &change)
        let completedID = append(.workflowTaskCompletedEventAttributes(completed), change)
        if change.rules.recordsDetails { addResetPoint(request, completedID, change) }
        state.previousStartedEventID = ids.started
        state.workflowTask = nil
        state.firstTaskMilliseconds = 0
        state.nextAttempt = 1
        state.sticky = request.stickyQueue
        var outcome = CommandOutcome()
        let messages = request.messagesByID
        for command in request.commands where isRunning {
            if let message = command.messageID.flatMap({ messages[$0] }) {
                apply(message, &change)
            } else {
                apply(command, completedID, &outcome, &change)
            }
        }
        if outcome.changesRequest { didChangeRequest() }
        nameFunctions(completion.functions)
        for message in request.messagesWithoutCommand { apply(message, &change) }
        let isExtended = request.forceCreateNewWorkflowTask && change.rules.extendsTasks
        // An update that the worker ignores would end the backoff of one retry or cron run after the other.
        if isRunning ? !isExtended : successor.map({ $0.initiator != .workflow }) == true {
            reject(unanswered: delivered, &change)
        }
        guard isRunning else { return .completed(next: nil, activities: []) }
        let hasNews = flushBufferedEvents(change)
        if hasNews || request.forceCreateNewWorkflowTask { scheduleWorkflowTask(&change) }
        if hasWaitingUpdates { scheduleWorkflowTask(&change, isSpeculative: true) }
        let activities = startEagerly(outcome.eagerActivities, identity: request.identity, &change)
        let next = startNext(for: request, &change)
        if isExtended { didExtend(task, by: request, delivered) }
        return .completed(next: next, activities: activities)
    }

    /// The next task brings the events of a discarded one again. Older SDKs cannot take them twice, and many are not worth it.
    private func mayDiscard(
        _ task: PendingWorkflowTask, _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ rules: Rules
    ) -> Bool {
        guard task.isSpeculative, request.isOnlyRejection, state.bufferedEvents.isEmpty, !isMoving else { return false }
        let eventCountMax: Int64 = request.capabilities?.discardSpeculativeWorkflowTaskWithEvents == true ? 10 : 0
        return !rules.discardsTasksSafely || history.count - (state.previousStartedEventID + 1) <= eventCountMax
    }

    /// The worker rejects all that the task was made for: it forgets the task, as the history does.
    private func discard(
        _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ delivered: [String], _ change: inout Change
    ) -> ExecutionResult {
        state.workflowTask = nil
        // No worker has a run in its cache whose first task is still to come.
        let isFirst = state.previousStartedEventID == 0
        state.sticky = isFirst ? nil : request.stickyQueue
        for message in request.messages { apply(message, &change) }
        reject(unanswered: delivered, &change)
        if hasWaitingUpdates { scheduleWorkflowTask(&change, isSpeculative: true) }
        // The delay may have ended meanwhile.
        if isFirst { scheduleWorkflowTask(&change) }
        return .completed(
            next: isFirst ? nil : startNext(for: request, &change), activities: [],
            resetEventID: state.previousStartedEventID)
    }

    /// Operators reset to the first task that a bad build has completed.
    private func addResetPoint(
        _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ completedID: Int64, _ change: borrowing Change
    ) {
        state.buildPlace = 0
        let build = taskVersion.isUnversioned ? request.build?.buildID ?? "" : taskVersion.build
        guard !build.isEmpty, Validation.name(build, "BuildId") == nil else { return }
        if let place = state.resetPoints.firstIndex(where: { $0.buildID == build }) {
            state.buildPlace = Int32(place + 1)
            return
        }
        if state.resetPoints.count == Self.resetPointCountMax { state.resetPoints.removeFirst() }
        state.resetPoints.append(
            Temporal.ResetPointInfo(
                runID: state.runID,
                firstWorkflowTaskCompletedID: completedID, createTime: Temporal.Timestamp(milliseconds: change.now),
                resettable: true, buildID: build))
        state.buildPlace = Int32(state.resetPoints.count)
    }

    /// Reset points that a run keeps. The oldest is dropped first.
    private static var resetPointCountMax: Int { 20 }

    /// Whoever starts the run works on it at once.
    func startFirstTask(identity: String, _ change: inout Change) -> TaskToken? {
        guard state.workflowTask != nil else { return nil }
        change.effects.removeAll { $0 == .workflowTaskQueued(id.index) }
        return handOut(identity: identity, requestID: "\(change.index)", change)
    }

    /// A timer that fired while the worker cancelled it has not fired.
    private func restoreTimers(cancelledBy commands: [Temporal.Command], _ change: borrowing Change) {
        guard state.bufferedEvents.contains(where: { $0.attributes?.firedTimerID != nil }) else { return }
        let cancelled = commands.compactMap(\.cancelledTimerID)
        var kept: [Temporal.HistoryEvent] = []
        for event in state.bufferedEvents {
            guard case .timerFiredEventAttributes(let fired) = event.attributes,
                cancelled.contains(where: { [rules = change.rules] in rules.isSame($0, fired.timerID) })
            else {
                kept.append(event)
                continue
            }
            timers.append(
                PendingTimer(timerID: fired.timerID, startedEventID: fired.startedEventID, fireMilliseconds: change.now)
            )
        }
        state.bufferedEvents = kept
    }

    /// The worker has the run at hand, and gets the next task with the answer.
    private func startNext(
        for request: Temporal.RespondWorkflowTaskCompletedRequest, _ change: inout Change
    ) -> TaskToken? {
        guard request.returnNewWorkflowTask, state.sticky != nil || change.rules.fillsAnswers,
            state.workflowTask != nil,
            taskVersion == workflowVersion
        else { return nil }
        change.effects.removeAll { $0 == .workflowTaskQueued(id.index) }
        return handOut(identity: request.identity, requestID: "\(change.index)", change)
    }
}

extension Temporal.RespondWorkflowTaskCompletedRequest {
    /// Workers name their build in one of two fields; workflows that ask for it look into the event's newer one.
    fileprivate var build: Temporal.WorkerVersionStamp? {
        workerVersionStamp ?? (binaryChecksum.isEmpty ? nil : Temporal.WorkerVersionStamp(buildID: binaryChecksum))
    }

    fileprivate var stickyQueue: Temporal.StickyExecutionAttributes? {
        stickyAttributes?.workerTaskQueue?.name.isEmpty == false ? stickyAttributes : nil
    }

    fileprivate var isOnlyRejection: Bool {
        commands.isEmpty && !forceCreateNewWorkflowTask
            && messages.allSatisfy { UpdateAnswer($0)?.isRejection ?? false }
    }

    /// Of several with one id the first.
    fileprivate var messagesByID: [String: Temporal.Message] {
        messages.isEmpty ? [:] : Dictionary(messages.map { ($0.id, $0) }) { first, _ in first }
    }

    /// The commands decide the order in which messages are applied.
    fileprivate func checkedMessages(_ rules: Rules) -> [Temporal.Message] {
        guard messages.count > 1, rules.ordersUpdateAnswers else { return messages }
        let byID = messagesByID
        return commands.compactMap { $0.messageID.flatMap { byID[$0] } } + messagesWithoutCommand
    }

    fileprivate var messagesWithoutCommand: [Temporal.Message] {
        guard !messages.isEmpty else { return [] }
        let named = Set(commands.compactMap(\.messageID))
        return messages.filter { !named.contains($0.id) }
    }
}
