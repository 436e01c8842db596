import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

// The node that answers a worker makes the task from its own state.
extension WorkflowTaskPart {
    /// The answer for the worker that has taken the task, or nil if the task has ended already.
    /// - Parameter waiting: queries by their ids. Those that do not fit are left for the next task.
    /// - Parameter otherByteCount: of the rest of the answer in which the task travels.
    package func answer(
        _ token: TaskToken, hasCache: Bool, queries waiting: [(id: String, query: [UInt8])] = [],
        beside otherByteCount: Int = 0
    ) -> Temporal.PollWorkflowTaskQueueResponse? {
        guard run.state.workflowTask?.startedIndex == token.startedIndex, let task = try? startedTask(token) else {
            return nil
        }
        let first = hasCache ? run.state.previousStartedEventID + 1 : 1
        let messages = run.updates.messages(for: task)
        var byteCount = messages.reduce(otherByteCount) { $0 + ($1.body?.value.count ?? 0) }
        var queries: [String: [UInt8]] = [:]
        for (id, query) in waiting {
            let size = 16 + id.utf8.count + query.count
            guard
                byteCount + size + run.history.slice(from: first, through: first).count <= Validation.answerByteCountMax
            else { continue }
            byteCount += size
            queries[id] = query
        }
        let page = run.page(from: first, beside: byteCount)
        return Temporal.PollWorkflowTaskQueueResponse(
            taskToken: token.encoded(), workflowExecution: run.execution, workflowType: run.request.workflowType,
            previousStartedEventID: run.state.previousStartedEventID, startedEventID: run.visibleEventCount,
            attempt: task.attempt, history: page.events, nextPageToken: run.position(page.next),
            workflowExecutionTaskQueue: .normal(run.request.taskQueue.name),
            scheduledTime: .init(milliseconds: task.scheduledMilliseconds),
            startedTime: .init(milliseconds: task.startedMilliseconds), queries: queries, messages: messages)
    }

    /// The answer for a worker that only evaluates a query, on the state after the last workflow task.
    package func queryTaskAnswer(
        token: [UInt8], query: [UInt8], hasCache: Bool
    ) -> Temporal.PollWorkflowTaskQueueResponse {
        let page: (events: [UInt8], next: Int64?) = hasCache ? ([], nil) : run.page(from: 1, beside: query.count)
        return .init(
            taskToken: token, workflowExecution: run.execution, workflowType: run.request.workflowType,
            previousStartedEventID: run.state.previousStartedEventID, attempt: 1, history: page.events,
            nextPageToken: run.position(page.next), query: query,
            workflowExecutionTaskQueue: .normal(run.request.taskQueue.name))
    }
}

extension Temporal.PollWorkflowTaskQueueResponse {
    /// Removes the result of an activity from its event, and returns the id of that. Nil: no event has exactly this result.
    package mutating func leaveOut(result: [UInt8], ofActivity scheduledEventID: Int64) -> Int64? {
        let events = history
        var fields = ProtobufFields(events[...])
        var start = 0
        while let (_, value) = try? fields.next() {
            let end = events.count - fields.leftByteCount
            defer { start = end }
            guard case .bytes(let bytes) = value, bytes.count > result.count,
                var event = try? Temporal.HistoryEvent(stored: Array(bytes)),
                case .activityTaskCompletedEventAttributes(var completed)? = event.attributes,
                completed.scheduledEventID == scheduledEventID, completed.result == result
            else { continue }
            completed.result = []
            event.attributes = .activityTaskCompletedEventAttributes(completed)
            var shorter = Array(events[..<start])
            EventLog.append(event, to: &shorter)
            history = shorter + events[end...]
            return event.eventID
        }
        return nil
    }
}

extension Temporal.Priority {
    /// What `own` leaves open is inherited. Joined encodings are read as one message (protobuf's "Encoding", "Last One Wins").
    static func merge(_ own: [UInt8], into inherited: [UInt8]) -> [UInt8] {
        if own.isEmpty || inherited.isEmpty { return own.isEmpty ? inherited : own }
        return (try? Self(decoding: inherited + own))?.encoded() ?? own
    }
}
