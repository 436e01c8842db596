import RaftoralTemporalMessages

// What workers and readers of histories get. Made by the node that answers, from its own state.
extension Execution {
    /// One page of a history. It fits into a message that every client accepts.
    public static let pageByteCountMax = 2 << 20
    /// Events on a page of a history, unless the caller asks for another number.
    public static let pageEventCountMax = 4_096

    /// A page of the history from `first` on, with the events of the pending task that are not stored yet. `next` is nil after
    /// the last one.
    public func page(
        from first: Int64, countMax: Int = pageEventCountMax, storedOnly: Bool = false, beside otherByteCount: Int = 0
    ) -> (events: [UInt8], next: Int64?) {
        let first = max(1, first)
        let byteCountMax = min(Self.pageByteCountMax, Validation.answerByteCountMax - otherByteCount)
        let last = history.pageEnd(from: first, countMax: countMax, byteCountMax: byteCountMax)
        var bytes = Array(history.slice(from: first, through: last))
        guard last >= history.count else { return (bytes, last + 1) }
        for event in storedOnly ? [] : unstoredTaskEvents where event.eventID >= first {
            EventLog.append(event, to: &bytes)
        }
        return (bytes, nil)
    }

    /// For who waits for a result. Clients that look for the next run only behind a ContinuedAsNew get one, as the original server
    /// does it: the end of this run is not the end of the chain.
    public func closeEvent(followsRuns: Bool) -> [UInt8] {
        guard !followsRuns, mayBeFollowed, state.status != .continuedAsNew, var event = history.event(history.count),
            let next = event.attributes?.nextRunID
        else {
            return Array(history.slice(from: history.count, through: history.count))
        }
        event.eventType = .workflowExecutionContinuedAsNew
        event.attributes = .workflowExecutionContinuedAsNewEventAttributes(
            Temporal.WorkflowExecutionContinuedAsNewEventAttributes(newExecutionRunID: next))
        var bytes: [UInt8] = []
        EventLog.append(event, to: &bytes)
        return bytes
    }

    /// Whether its end may have begun another run.
    private var mayBeFollowed: Bool { request.retryPolicy != nil || !request.cronSchedule.isEmpty }

    private var unstoredTaskEvents: [Temporal.HistoryEvent] { state.workflowTask.map(unstoredEvents) ?? [] }

    /// With the events that the pending task has without a place in the history.
    public var visibleEventCount: Int64 {
        history.count + (state.workflowTask?.isTransient == true ? 1 : 0) + (isTaskOut ? 1 : 0)
    }

    /// For a worker that has taken the workflow task. Nil: it has ended already.
    /// - Parameter waiting: queries by their ids. Those that do not fit are left for the next task.
    /// - Parameter otherByteCount: of the rest of the answer in which the task travels.
    public func workflowTaskAnswer(
        _ token: TaskToken, hasCache: Bool, queries waiting: [(id: String, query: [UInt8])] = [],
        beside otherByteCount: Int = 0
    ) -> Temporal.PollWorkflowTaskQueueResponse? {
        guard state.workflowTask?.startedIndex == token.startedIndex, let task = try? workflowTask(token) else {
            return nil
        }
        let first = hasCache ? state.previousStartedEventID + 1 : 1
        let messages = updateMessages(for: task)
        var byteCount = messages.reduce(otherByteCount) { $0 + ($1.body?.value.count ?? 0) }
        var queries: [String: [UInt8]] = [:]
        for (id, query) in waiting {
            let size = 16 + id.utf8.count + query.count
            guard byteCount + size + history.slice(from: first, through: first).count <= Validation.answerByteCountMax
            else { continue }
            byteCount += size
            queries[id] = query
        }
        let page = page(from: first, beside: byteCount)
        return Temporal.PollWorkflowTaskQueueResponse(
            taskToken: token.encoded(), workflowExecution: execution, workflowType: request.workflowType,
            previousStartedEventID: state.previousStartedEventID, startedEventID: visibleEventCount,
            attempt: task.attempt,
            history: page.events, nextPageToken: position(page.next),
            workflowExecutionTaskQueue: Temporal.TaskQueue(name: request.taskQueue?.name ?? "", kind: .normal),
            scheduledTime: Temporal.Timestamp(milliseconds: task.scheduledMilliseconds),
            startedTime: Temporal.Timestamp(milliseconds: task.startedMilliseconds), queries: queries,
            messages: messages)
    }

    /// For a worker that is only asked for the state of the run, as it is after the last workflow task.
    public func queryTaskAnswer(
        token: [UInt8], query: [UInt8], hasCache: Bool
    ) -> Temporal.PollWorkflowTaskQueueResponse {
        let page: (events: [UInt8], next: Int64?) = hasCache ? ([], nil) : page(from: 1, beside: query.count)
        return Temporal.PollWorkflowTaskQueueResponse(
            taskToken: token, workflowExecution: execution, workflowType: request.workflowType,
            previousStartedEventID: state.previousStartedEventID, attempt: 1, history: page.events,
            nextPageToken: position(page.next), query: query,
            workflowExecutionTaskQueue: Temporal.TaskQueue(name: request.taskQueue?.name ?? "", kind: .normal))
    }

    public func position(_ next: Int64?) -> [UInt8] {
        next.map { HistoryPosition(run: id.index, nextEventID: $0).encoded() } ?? []
    }

    /// For a worker that has taken the activity. Nil: it has ended already.
    public func activityTaskAnswer(_ token: TaskToken) -> Temporal.PollActivityTaskQueueResponse? {
        guard let activity = place(ofActivity: token).map({ activities[$0] }),
            let scheduled = history.payloads(ofActivity: token.scheduledEventID)
        else { return nil }
        return Temporal.PollActivityTaskQueueResponse(
            taskToken: token.encoded(), workflowNamespace: namespace,
            workflowType: kind == .workflow ? request.workflowType : nil,
            workflowExecution: kind == .workflow ? execution : .init(), activityType: activity.attributes.activityType,
            activityID: activity.attributes.activityID,
            header: scheduled.header, input: scheduled.input, heartbeatDetails: activity.heartbeatDetails,
            scheduledTime: Temporal.Timestamp(milliseconds: activity.scheduledMilliseconds),
            currentAttemptScheduledTime: Temporal.Timestamp(milliseconds: activity.attemptMilliseconds),
            startedTime: Temporal.Timestamp(milliseconds: activity.startedMilliseconds), attempt: activity.attempt,
            scheduleToCloseTimeout: activity.attributes.scheduleToCloseTimeout,
            startToCloseTimeout: activity.attributes.startToCloseTimeout,
            heartbeatTimeout: activity.attributes.heartbeatTimeout, retryPolicy: activity.attributes.retryPolicy,
            priority: Temporal.Priority.merge(activity.attributes.priority ?? [], into: request.priority),
            activityRunID: kind == .workflow ? "" : state.runID,
            propagatedNexusSerializationContext: kind == .workflow ? [] : standaloneActivity.nexusContext)
    }
}

extension Temporal.Priority {
    /// What `own` leaves open is inherited. Joined encodings are read as one message (protobuf's "Encoding", "Last One Wins").
    static func merge(_ own: [UInt8], into inherited: [UInt8]) -> [UInt8] {
        if own.isEmpty || inherited.isEmpty { return own.isEmpty ? inherited : own }
        return (try? Self(decoding: inherited + own))?.encoded() ?? own
    }
}
