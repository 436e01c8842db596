import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

/// Derives the state of an imported run from its history and its description.
struct RunBuilder {
    let transferred: TransferredRun
    let description: ForeignDescription
    let limits: RunLimits
    private(set) var history: ForeignHistory
    private var rebuild: Rebuild
    /// The time of the reset that has made the run, from which its timeouts count; 0 without one.
    private var resetMilliseconds: Int64 = 0

    var run: Execution { rebuild.run }
    var check: HistoryCheck { rebuild.check }

    var hasAttemptUnderWay: Bool {
        let hasTask = history.hadStartedTask || description.response.pendingWorkflowTask?.state == .started
        return run.isRunning && (hasTask || run.activities.open.contains(where: \.isStarted))
    }

    init(_ transferred: TransferredRun, _ history: ForeignHistory, in namespace: String, _ limits: RunLimits)
        throws(ImportRefusal)
    {
        guard let first = history.events.first,
            case .workflowExecutionStartedEventAttributes(let start)? = first.attributes
        else { invariantBroken("a foreign history begins with its start") }
        let description = try ForeignDescription(transferred)
        let request = Temporal.StartWorkflowExecutionRequest(
            namespace: namespace, workflowID: transferred.workflowID, workflowType: start.workflowType,
            taskQueue: .normal(start.taskQueue.name), input: start.input,
            workflowExecutionTimeout: start.workflowExecutionTimeout, workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout, identity: start.identity,
            requestID: description.startRequestID, retryPolicy: start.retryPolicy, cronSchedule: start.cronSchedule,
            header: start.header, userMetadata: first.userMetadata, priority: start.priority,
            propagatedNexusSerializationContext: start.propagatedNexusSerializationContext)
        var state = ExecutionState(
            runID: transferred.runID, request: request.kept, status: .running, startedMilliseconds: first.milliseconds,
            nextAttempt: 1,
            firstRunID: start.firstExecutionRunID.isEmpty ? transferred.runID : start.firstExecutionRunID,
            chainExpiresMilliseconds: start.workflowExecutionExpirationTime.validMilliseconds ?? 0,
            attempt: max(1, start.attempt), lastCompletionResult: start.lastCompletionResult,
            executionMilliseconds: first.milliseconds + start.firstWorkflowTaskBackoff.milliseconds,
            resetPoints: description.resetPoints(before: transferred.runID),
            resetRunID: description.response.workflowExtendedInfo?.resetRunID ?? "", hasCorrectedChain: true,
            transitionCount: min(max(0, description.info.stateTransitionCount), .max / 2))
        state.request.shortenDurations()
        if let parent = start.parentWorkflowExecution, !parent.workflowID.isEmpty {
            // Older servers record no root.
            let root = start.rootWorkflowExecution.flatMap { $0.isValid ? $0 : nil } ?? parent
            state.parent = ParentExecution(
                initiatedEventID: start.parentInitiatedEventID, execution: parent, root: root)
            state.root = root
        }
        rebuild = Rebuild(state, isImport: true)
        (self.transferred, self.description, self.limits, self.history) = (transferred, description, limits, history)
        try requireValid(start)
    }

    mutating func build() throws(ImportRefusal) -> ExecutionState {
        let (isOfSwift, isRunning) = (run.state.isOfSwift, history.status == .running)
        for event in history.events where event.attributes != nil {
            // `Execution.obstacleToReset` keeps resets from replaying checkpoints, too.
            let isCheckpoint = isOfSwift && event.eventID > 1 && event.eventType != .upsertWorkflowSearchAttributes
            rebuild.take(event, change(at: event.milliseconds), onlyChecks: isCheckpoint)
            if let flaw = rebuild.flaw { throw flaw }
            if isOfSwift, isRunning || event.eventType.isOfWorkflowTask {
                throw .obstacle("a running Swift workflow cannot be imported", at: event.eventID)
            }
            if event.attributes?.marksReset == true { resetMilliseconds = event.milliseconds }
        }
        rebuild.finish()
        try run.call.restore(transferred.object)
        run.calling.restore(transferred.object)
        restoreRequest()
        restoreTimes()
        description.restoreVersion(of: run)
        try description.restoreActivities(
            of: run, resetMilliseconds: resetMilliseconds,
            isFinal: isRunning && (history.isFenced || transferred.stage == .fenced))
        try requireListable()
        if isRunning {
            restoreTask()
            try requireContinuable()
        } else {
            close()
        }
        return run.wholeState
    }

    private func change(at milliseconds: Int64) -> Change {
        Change(index: 0, now: milliseconds, entropy: 0, rules: .newest, conditions: .init())
    }

    private func restoreRequest() {
        var request = run.request
        request.searchAttributes?.clean([:], .newest)
        if request.searchAttributes?.indexedFields.isEmpty == true { request.searchAttributes = nil }
        if request.memo?.fields.isEmpty == true { request.memo = nil }
        if !description.info.priority.isEmpty { request.priority = description.info.priority }
        run.state.request = request
    }

    private func restoreTimes() {
        if resetMilliseconds > 0 {
            run.state.startedMilliseconds = resetMilliseconds
            run.state.executionMilliseconds = resetMilliseconds
            run.state.chainExpiresMilliseconds = 0
        }
        let begin = run.state.executionMilliseconds
        func end(after timeout: Temporal.Duration?) -> Int64 {
            timeout.milliseconds == 0 ? 0 : begin + timeout.milliseconds
        }
        if run.state.chainExpiresMilliseconds == 0 {
            run.state.chainExpiresMilliseconds = end(after: run.request.workflowExecutionTimeout)
        }
        run.state.expiresMilliseconds = shorter(
            run.state.chainExpiresMilliseconds, end(after: run.request.workflowRunTimeout))
        // Servers differ in the start that they list for the run of a reset.
        if let listed = description.info.startTime.validMilliseconds { run.state.startedMilliseconds = listed }
    }

    private mutating func restoreTask() {
        let time = history.events.last?.milliseconds ?? 0
        if !check.hasHadTask || run.call.lacksKey {
            run.state.firstTaskMilliseconds = run.state.executionMilliseconds
            if run.state.isCancelRequested || run.updates.areWaiting { run.endBackoff(change(at: time)) }
        } else if run.isPaused {
            guard let id = check.scheduledID, !history.mayGrow else { return }
            let failed = EventAttributes.workflowTaskFailed(
                scheduledEventID: id, cause: .workflowPauseRequestedBeforeTaskStarted,
                identity: ExecutionMachine.identity)
            history.append([
                .init(eventTime: .init(milliseconds: time), eventType: failed.eventType, attributes: failed)
            ])
        } else if let id = check.scheduledID {
            run.workflowTask.restore(scheduledEventID: id, isStored: true, at: history.events[Int(id) - 1].milliseconds)
        } else if check.hasNews || history.owesTask {
            run.workflowTask.restore(scheduledEventID: Int64(history.events.count + 1), isStored: false, at: time)
        }
    }

    private func close() {
        run.state.status = history.status
        run.state.closedMilliseconds = history.events.last?.milliseconds ?? 0
        run.state.eventCount = Int64(history.events.count)
        run.state.historyByteCount = Int64(history.bytes.count)
        run.state.expiresMilliseconds = 0
        // An attempt of the source must not keep a version of this cluster from draining.
        for index in 0..<run.activities.open.count { run.activities.modify(index) { $0.version = "" } }
        run.reduceParts((), Parts.Close(change: change(at: run.state.closedMilliseconds)))
        // The source has delivered what an ended run has sent.
        while !run.outbox.messages.isEmpty { run.outbox.removeFirst() }
    }
}
