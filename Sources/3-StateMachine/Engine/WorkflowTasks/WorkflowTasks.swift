import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var workflowTask: WorkflowTaskPart { WorkflowTaskPart(run: self) } }

/// A workflow task says "the history has grown, decide what is next". A run has one at most.
/// - State: `workflowTask`, `sticky`, `nextAttempt`, `previousStartedEventID`, `spoiltTaskCount`, `queriedIndex`, `decidedStep`.
package struct WorkflowTaskPart: RunPart {
    package let run: Execution

    package enum Phase {
        case idle
        /// The task waits for a worker.
        case queued
        /// A worker has the task. Events that arrive meanwhile are buffered until it ends.
        case started
    }

    package var phase: Phase { run.state.workflowTask.map { $0.isStarted ? .started : .queued } ?? .idle }
    package var isStarted: Bool { phase == .started }
    package var pending: PendingWorkflowTask? { run.state.workflowTask }
    package var sticky: Temporal.StickyExecutionAttributes? { run.state.sticky }
    /// The event that started the last completed task; 0 before the first one.
    package var previousStartedEventID: Int64 { run.state.previousStartedEventID }
    var nextAttempt: Int32 { run.state.nextAttempt }
    var deadline: Int64? {
        pending.flatMap {
            $0.isStarted
                ? max(deadline(of: $0), $0.timeoutEndMilliseconds) : $0.isDeferred ? $0.deferredMilliseconds : nil
        }
    }
    var neededEventIDs: [Int64] { run.isRunning ? [min(previousStartedEventID + 1, run.history.count)] : [] }

    func didClose(_: borrowing Change) { run.state.workflowTask = nil }

    /// New events take the ids that a transient task would have had. So that task ends, and the next one is a first attempt.
    func dropIfTransient() -> Bool {
        guard pending?.isTransient == true else { return false }
        (run.state.workflowTask, run.state.nextAttempt) = (nil, 1)
        run.trouble.renewRetries()
        return true
    }

    func excuse(_ presence: Presence, now: Int64) {
        guard isStarted, deadline ?? .max <= now, let due = pending.map(deadline(of:)) else { return }
        run.state.workflowTask?.timeoutEndMilliseconds = presence.extend(workflowTask: due, now: now)
    }

    func advance(_ change: inout Change) {
        if isStarted { return timeOut(&change) }
        run.state.workflowTask?.deferredMilliseconds = 0
        change.effects.append(.workflowTaskQueued(run.id.index))
    }

    /// Milliseconds for a workflow task, unless the start asks for another timeout.
    static let workflowTaskTimeoutDefault: Int64 = 10_000
    /// Milliseconds for a workflow task. A longer timeout is shortened.
    static let workflowTaskTimeoutMax: Int64 = 120_000

    /// A short timeout of the run has shortened that of its tasks, but must not prevent its compensations.
    package var timeout: Int64 {
        max(run.state.request.taskTimeoutMilliseconds, run.ending.hasTimedOut ? Self.workflowTaskTimeoutDefault : 0)
    }

    /// A worker that keeps failing has more and more time: it reports only its first failure, and lets the others time out.
    /// The worker of a stalled function reports all.
    private func deadline(of task: PendingWorkflowTask) -> Int64 {
        var extra: Int64 = 0
        if task.attempt >= 4, !run.stall.isOn { extra = min(5_000 << Int64(min(task.attempt - 4, 10)), 600_000) }
        return task.startedMilliseconds + timeout + extra
    }

    /// Queries and updates are refused instead of waiting for a worker whose code fails again and again.
    package var isFailing: Bool { run.state.workflowTask.map { $0.attempt >= 3 } ?? false }

    // MARK: - Scheduling

    /// Queues a task, unless the run has one or may not get one yet.
    /// - Parameter isSpeculative: nothing of it stays in the history when it leads to nothing.
    func schedule(
        _ change: inout Change, originalMilliseconds: Int64? = nil, isSpeculative: Bool = false
    ) {
        guard run.isRunning, run.state.workflowTask == nil, !run.isPaused else { return }
        // An update gets a task before the run's time has come. The delay continues if the worker rejects it.
        let isEarly = change.now < run.state.firstTaskMilliseconds
        if isEarly, !change.rules.discardsTasksSafely || !run.updates.areWaiting { return }
        if run.state.firstTaskMilliseconds > 0, run.awaitsParent || !run.slot.take(isEarly: isEarly, change) { return }
        guard run.call.mayBegin(isEarly: isEarly, change) else { return }
        if run.isSwiftWorkflow { return run.swift.begin() }
        if !isEarly { run.state.firstTaskMilliseconds = 0 }
        let isSpeculative = isSpeculative || isEarly
        let attempt = run.stall.trouble.map { max(2, $0.count.saturatingSum(1)) } ?? max(1, run.state.nextAttempt)
        let queue =
            run.state.sticky?.workerTaskQueue
            ?? .normal(run.request.taskQueue.name)
        var task = PendingWorkflowTask(
            scheduledEventID: run.history.nextEventID, isTransient: attempt > 1 || isSpeculative, attempt: attempt,
            scheduledMilliseconds: change.now, originalScheduledMilliseconds: originalMilliseconds ?? change.now,
            taskQueue: queue, isSpeculative: isSpeculative)
        if attempt > 1 { task.deferredMilliseconds = run.stall.endOfPause(change) }
        if !task.isTransient {
            task.scheduledEventID = run.append(scheduled(task), change)
        }
        run.state.workflowTask = task
        change.effects.append(.workflowTaskQueued(run.id.index))
    }

    /// Gives an imported run its task. No worker has that run in its cache.
    func restore(scheduledEventID: Int64, isStored: Bool, at milliseconds: Int64) {
        run.state.workflowTask = PendingWorkflowTask(
            scheduledEventID: scheduledEventID, isTransient: !isStored, attempt: 1, scheduledMilliseconds: milliseconds,
            originalScheduledMilliseconds: milliseconds, taskQueue: .normal(run.request.taskQueue.name))
    }

    func scheduled(_ task: PendingWorkflowTask) -> EventAttributes {
        .workflowTaskScheduled(
            taskQueue: task.taskQueue, startToCloseTimeout: .init(milliseconds: timeout), attempt: task.attempt)
    }

    private func started(_ task: PendingWorkflowTask) -> EventAttributes {
        .workflowTaskStarted(
            scheduledEventID: task.scheduledEventID, identity: task.identity, requestID: task.requestID,
            suggestContinueAsNew: task.suggestsContinueAsNew, historySizeBytes: task.historyByteCount,
            targetWorkerDeploymentVersionChanged: run.version.mayBeVersioned
                && run.version.current?.isTargetChanged == true,
            suggestContinueAsNewReasons: task.reasonsToContinue)
    }

    /// Puts the events of a task that ends into the history, as far as they are not there yet.
    /// - Parameter worker: the caller that completes the task.
    func storeEvents(of task: PendingWorkflowTask, by worker: [UInt8] = [], _ change: borrowing Change) -> (
        scheduled: Int64, started: Int64
    ) {
        var scheduledID = task.scheduledEventID
        let index = run.taskID(change)
        if task.isTransient {
            run.history.append(scheduled(task), at: task.scheduledMilliseconds, index: index, by: worker)
            scheduledID = run.history.count
        }
        if task.isStarted { run.history.append(started(task), at: task.startedMilliseconds, index: index, by: worker) }
        return (scheduledID, run.history.count)
    }

    /// The events of a pending task have ids before they are in the history. Readers see them all the same.
    func appendUnstoredEvents(from first: Int64, to page: inout [UInt8]) {
        guard let task = pending else { return }
        var id = run.history.nextEventID
        if task.isTransient {
            if id >= first { scheduled(task).append(to: &page, id: id, at: task.scheduledMilliseconds) }
            id += 1
        }
        if task.isStarted, id >= first { started(task).append(to: &page, id: id, at: task.startedMilliseconds) }
    }

    // MARK: - Handing out

    /// Any worker may take the next task, also one that waits already.
    func leaveStickyQueue(_ change: inout Change) -> ExecutionResult {
        if run.state.sticky != nil, run.state.workflowTask?.isStarted == false {
            change.effects.append(.workflowTaskQueued(run.id.index))
        }
        run.state.sticky = nil
        return .done
    }

    func handOut(
        _ start: ExecutionCommand.StartWorkflowTask, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        guard phase == .queued, pending?.scheduledEventID == start.scheduledEventID, pending?.attempt == start.attempt,
            WorkerVersion(start.version) == run.version.ofNextTask
        else {
            reached("a hand-out meets a workflow task that is gone")
            throw .notFound("the workflow task is gone")
        }
        guard run.sdk.admits(start.sdkFormat) else {
            let count = pending?.deferralCount ?? 0
            let end = run.sdk.endOfDeferral(after: count, change)
            run.state.workflowTask?.deferralCount = count.saturatingSum(1)
            run.state.workflowTask?.deferredMilliseconds = end
            return .done
        }
        run.sdk.didHandOut(to: start.sdkFormat, change.rules)
        if change.rules.pacesStalls { run.state.workflowTask?.isAtSdk = start.sdkFormat > 0 }
        // A worker without the run in its cache gets the whole history, and the sticky queue is dropped.
        if !start.isFromStickyQueue { run.state.sticky = nil }
        return .task(handOut(identity: start.identity, requestID: start.requestID, change))
    }

    private func handOut(identity: String, requestID: String, _ change: borrowing Change) -> TaskToken {
        // A task that stayed in the state would be copied at its first change.
        guard var task = run.state.workflowTask.take(), !task.isStarted else {
            invariantBroken("only a task that waits goes to a worker")
        }
        task.deferralCount = 0
        task.deferredMilliseconds = 0
        task.timeoutEndMilliseconds = 0
        task.startedIndex = change.index
        task.startedMilliseconds = change.now
        task.tokenCheck = run.makeTokenCheck(change)
        task.identity = identity
        task.requestID = requestID
        task.historyByteCount = Int64(run.history.byteCount)
        task.suggestsContinueAsNew = hasManyEvents || hasManyBytes
        if task.suggestsContinueAsNew || !run.updates.all.isEmpty, change.rules.fillsAllFields {
            task.reasonsToContinue = reasonsToContinue
            task.suggestsContinueAsNew = !task.reasonsToContinue.isEmpty
        }
        run.state.workflowTask = task
        run.version.didHandOut(to: run.version.ofNextTask)
        return run.token(of: task)
    }

    /// Events of a history from which workers get the suggestion to continue as new.
    private static var suggestedEventCountMax: Int64 { 4_096 }
    /// The size of a history from which workers get the suggestion to continue as new.
    private static var suggestedByteCountMax: Int { 4 << 20 }
    /// The part of its limit of updates from which a run gets the suggestion to continue as new.
    private static var suggestedUpdatePercentMin: Int64 { 90 }

    private var hasManyEvents: Bool {
        isLong(run.history.count, run.unread.carriedEventCount, Self.suggestedEventCountMax, run.keptLimits.eventCount)
    }
    private var hasManyBytes: Bool {
        isLong(
            Int64(run.history.byteCount), run.unread.carriedByteCount, Int64(Self.suggestedByteCountMax),
            run.keptLimits.historyByteCount)
    }

    /// The suggestion has to come before a low limit of the namespace ends the run. Carried signals do not count, or each run would
    /// take one of a long backlog and copy the rest. They may fill 90% of the limit, and our SDKs stop at 95%.
    private func isLong(_ size: Int64, _ carried: Int64, _ suggested: Int64, _ limit: Int64) -> Bool {
        size - carried >= min(suggested, (limit - carried) / (carried > 0 ? 4 : 2))
    }

    private var reasonsToContinue: [Temporal.SuggestContinueAsNewReason] {
        var reasons: [Temporal.SuggestContinueAsNewReason] = []
        if hasManyBytes { reasons.append(.historySizeTooLarge) }
        if hasManyEvents { reasons.append(.tooManyHistoryEvents) }
        if Int64(run.updates.all.count) * 100 >= run.limits.updateCount * Self.suggestedUpdatePercentMin {
            reasons.append(.tooManyUpdates)
        }
        return reasons
    }

    /// The worker was gone before the task came to it. Another one gets it, with what has happened meanwhile.
    func takeBack(
        _ token: TaskToken, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        var task = try startedTask(token)
        (task.startedIndex, task.deliveredUpdateIDs) = (0, [])
        run.state.workflowTask = task
        if !run.state.bufferedEvents.isEmpty {
            reached("a returned workflow task meets buffered events")
            _ = dropIfTransient()
            _ = run.flushBufferedEvents(change)
            schedule(&change, originalMilliseconds: task.originalScheduledMilliseconds)
        }
        if run.isPaused {
            reached("a returned workflow task meets a paused run")
            withhold(&change)
        }
        if run.state.workflowTask != nil { change.effects.append(.workflowTaskQueued(run.id.index)) }
        return .done
    }

    // MARK: - Completion

    /// - Parameter called: the token by which the worker would repeat its call, if that is not the task's own.
    func complete(
        _ completion: ExecutionCommand.CompleteWorkflowTask, calledWith called: TaskToken? = nil, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        if change.rules.redeliversEagerAttempts, pending?.startedIndex != completion.token.startedIndex {
            let activities = run.activities.redeliver(after: completion.token, to: completion.request.identity)
            if !activities.isEmpty { return .completed(next: nil, activities: activities) }
        }
        let task = try startedTask(completion.token)
        let request = completion.request
        if isOverextended(task, by: request, change) {
            timeOut(&change)
            return .refused(.notFound("workflow task heartbeat timeout"))
        }
        let problem =
            run.commands.problem(in: request.commands, change)
            ?? run.updates.problem(in: request.checkedMessages(change.rules), request.commands, change.rules)
            ?? run.children.problem(in: completion.functions) ?? run.room.problem(in: request, change.rules)
        if let problem { return try refuse(task, problem, identity: request.identity, &change) }
        run.timers.restore(cancelledBy: request.commands, change)
        if request.commands.last?.isClosing == true, !run.state.bufferedEvents.isEmpty,
            !change.injectedBugs.contains(.closesOverUnseenEvents)
        {
            return refuseEnd(task, identity: request.identity, &change)
        }
        run.state.spoiltTaskCount = 0
        run.trouble.clear()
        if change.rules.carriesQueries { report(request.queryResults, of: task, &change) }
        let delivered = run.updates.delivered(with: task).map(\.updateID)
        if mayDiscard(task, request, change.rules) { return discard(request, delivered, &change) }
        let ids = storeEvents(of: task, by: change.principal, change)
        var completed = Temporal.WorkflowTaskCompletedEventAttributes(
            scheduledEventID: ids.scheduled, startedEventID: ids.started, identity: request.identity,
            binaryChecksum: request.binaryChecksum, workerVersion: request.build,
            sdkMetadata: request.sdkMetadata, meteringMetadata: request.meteringMetadata)
        run.version.recordVersion(of: request, in: &completed, &change)
        let completedID = run.append(.workflowTaskCompletedEventAttributes(completed), change)
        run.sdk.didCompleteTask(metadata: request.sdkMetadata, change.rules)
        if change.rules.recordsDetails { run.reset.addPoint(request, completedID, change) }
        run.state.previousStartedEventID = ids.started
        run.state.workflowTask = nil
        run.state.firstTaskMilliseconds = 0
        run.state.nextAttempt = 1
        run.state.sticky = request.stickyQueue
        var outcome = CommandOutcome()
        let rules = change.rules
        let messages = request.messagesByID(rules)
        for command in request.commands where run.isRunning {
            if let message = command.messageID.flatMap({ messages[rules.key(ofUpdate: $0)] }) {
                run.updates.apply(message, &change)
            } else {
                run.commands.apply(command, completedID, &outcome, &change)
            }
        }
        if outcome.changesRequest { run.didChangeRequest() }
        run.outbox.nameFunctions(completion.functions)
        for message in request.messagesWithoutCommand(rules) { run.updates.apply(message, &change) }
        let isExtended = request.forceCreateNewWorkflowTask && change.rules.extendsTasks
        // An update that the worker ignores would end the backoff of one retry or cron run after the other.
        if run.isRunning ? !isExtended : run.successor.map({ $0.initiator != .workflow }) == true {
            run.updates.reject(unanswered: delivered, &change)
        }
        // A worker that has started the call itself would give its result to the client.
        if run.state.status == .failed,
            case .completeWorkflowExecutionCommandAttributes? = request.commands.last?.attributes
        {
            return .refused(.notFound("the state was not stored, so the call has failed: read its history"))
        }
        guard run.isRunning else { return .completed(next: nil, activities: []) }
        run.activities.didCompleteTask(change)
        let hasNews = run.flushBufferedEvents(change)
        if hasNews || request.forceCreateNewWorkflowTask { schedule(&change) }
        if run.updates.areWaiting { schedule(&change, isSpeculative: true) }
        let activities = run.activities.startEagerly(
            outcome.eagerActivities, after: called ?? completion.token, identity: request.identity, &change)
        let next = startNext(for: request, &change)
        if isExtended { didExtend(task, by: request, delivered) }
        return .completed(next: next, activities: activities)
    }

    /// The next task brings the events of a discarded one again. Older SDKs cannot take them twice, and many are not worth it.
    private func mayDiscard(
        _ task: PendingWorkflowTask, _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ rules: Rules
    ) -> Bool {
        guard task.isSpeculative, request.isOnlyRejection, run.state.bufferedEvents.isEmpty, !run.version.isMoving
        else { return false }
        let eventCountMax: Int64 = request.capabilities?.discardSpeculativeWorkflowTaskWithEvents == true ? 10 : 0
        return !rules.discardsTasksSafely || run.history.count - (run.state.previousStartedEventID + 1) <= eventCountMax
    }

    /// The worker rejects all that the task was made for: it forgets the task, as the history does.
    private func discard(
        _ request: Temporal.RespondWorkflowTaskCompletedRequest, _ delivered: [String], _ change: inout Change
    ) -> ExecutionResult {
        run.state.workflowTask = nil
        // No worker has a run in its cache whose first task is still to come.
        let isFirst = run.state.previousStartedEventID == 0
        run.state.sticky = isFirst ? nil : request.stickyQueue
        for message in request.messages { run.updates.apply(message, &change) }
        run.updates.reject(unanswered: delivered, &change)
        if run.updates.areWaiting { schedule(&change, isSpeculative: true) }
        // The delay may have ended meanwhile.
        if isFirst { schedule(&change) }
        return .completed(
            next: isFirst ? nil : startNext(for: request, &change), activities: [],
            resetEventID: run.state.previousStartedEventID)
    }

    /// Hands the first task to the client that starts the run.
    func startEagerly(identity: String, requestID: String? = nil, _ change: inout Change) -> TaskToken? {
        guard run.state.workflowTask != nil else { return nil }
        change.withdraw(.workflowTaskQueued(run.id.index))
        return handOut(identity: identity, requestID: requestID ?? "\(change.index)", change)
    }

    /// The worker has the run at hand, and gets the next task with the answer.
    private func startNext(
        for request: Temporal.RespondWorkflowTaskCompletedRequest, _ change: inout Change
    ) -> TaskToken? {
        guard request.returnNewWorkflowTask, run.state.sticky != nil || change.rules.fillsAnswers,
            run.state.workflowTask != nil,
            run.version.ofLastTask == run.version.ofNextTask
        else { return nil }
        return startEagerly(identity: request.identity, &change)
    }

    /// The workflow task that is out under this token.
    func startedTask(_ token: TaskToken) throws(ExecutionRejection) -> PendingWorkflowTask {
        guard let task = run.state.workflowTask, task.isStarted, token.isSame(as: run.token(of: task)) else {
            reached("a token names no workflow task that is out")
            throw .notFound("Workflow task not found.")
        }
        return task
    }

    func replay(_ past: PastEvent) {
        guard case .workflowTaskCompletedEventAttributes(let end) = past.attributes else { return }
        run.state.previousStartedEventID = end.startedEventID
    }

    func obstacle(to _: Move) -> Move.Obstacle? { isStarted ? .taskAtWorker : nil }

    func pass(toReset _: ResetRun, _: borrowing Change) {}
    func pass(toSuccessor _: Successor, _: borrowing Change) {}

    var invariants: KeyValuePairs<String, Bool> {
        [
            "only a running workflow of workers has a task": phase == .idle || run.isRunning && !run.isSwiftWorkflow,
            "a running run buffers events only during a task": !run.isRunning || isStarted
                || run.state.bufferedEvents.isEmpty,
            "the last completed task is in the history": previousStartedEventID <= run.history.count,
        ]
    }
}

extension Temporal.RespondWorkflowTaskCompletedRequest {
    /// Workers name their build in one of two fields; workflows that ask for it look into the event's newer one.
    var build: Temporal.WorkerVersionStamp? {
        workerVersionStamp ?? (binaryChecksum.isEmpty ? nil : Temporal.WorkerVersionStamp(buildID: binaryChecksum))
    }

    fileprivate var stickyQueue: Temporal.StickyExecutionAttributes? {
        stickyAttributes?.workerTaskQueue?.name.isEmpty == false ? stickyAttributes : nil
    }

    fileprivate var isOnlyRejection: Bool {
        commands.isEmpty && !forceCreateNewWorkflowTask
            && messages.allSatisfy { (try? UpdateAnswer($0))?.isRejection ?? false }
    }

    /// Among messages with the same id, the first one wins.
    fileprivate func messagesByID(_ rules: Rules) -> [IDKey: Temporal.Message] {
        messages.isEmpty ? [:] : Dictionary(messages.map { (rules.key(ofUpdate: $0.id), $0) }) { first, _ in first }
    }

    /// The commands decide the order in which messages are applied.
    fileprivate func checkedMessages(_ rules: Rules) -> [Temporal.Message] {
        guard messages.count > 1, rules.ordersUpdateAnswers else { return messages }
        let byID = messagesByID(rules)
        return commands.compactMap { $0.messageID.flatMap { byID[rules.key(ofUpdate: $0)] } }
            + messagesWithoutCommand(rules)
    }

    fileprivate func messagesWithoutCommand(_ rules: Rules) -> [Temporal.Message] {
        guard !messages.isEmpty else { return [] }
        let named = Set(commands.compactMap(\.messageID).map(rules.key(ofUpdate:)))
        return messages.filter { !named.contains(rules.key(ofUpdate: $0.id)) }
    }
}

extension ExecutionState { var hasCompletedTask: Bool { previousStartedEventID > 0 } }

extension PendingWorkflowTask {
    package var isStarted: Bool { startedIndex > 0 }
    /// It is in no queue for a while: it has met a worker of an older SDK, or its run has stalled and has just been tried.
    package var isDeferred: Bool { deferredMilliseconds > 0 }
}
