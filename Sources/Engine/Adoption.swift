import RaftoralBase
import RaftoralTemporalMessages
import RaftoralWorkflow

// Runs of functions that began when another machine kept them. Their histories are made of what is known of them.
extension ExecutionMachine {
    /// From now on runs of functions begin here. `given`: runs that the other machine has had. Runtimes continue with the same objects.
    public func adopt(
        _ given: [WorkflowRun], _ context: ApplyContext, _ limits: WorkflowLimits, otherByteCount: Int = 0
    ) -> [ExecutionEffect] {
        keepFunctions()
        var change = makeChange(context, limits, otherByteCount: otherByteCount)
        for function in given {
            let run = Execution(function, change)
            insert(run)
            if !run.isRunning { countAsClosed(run) }
            didChange(run, &change)
        }
        evictEndedRuns(&change)
        return change.effects
    }
}

extension Execution {
    fileprivate convenience init(_ function: WorkflowRun, _ change: borrowing Change) {
        let runID = change.makeRunID("\(function.id)")
        self.init(
            id: function.id,
            state: ExecutionState(
                runID: runID,
                request: Temporal.StartWorkflowExecutionRequest(
                    workflowID: function.workflowID, workflowType: Temporal.WorkflowType(name: function.type),
                    taskQueue: Temporal.TaskQueue(name: Self.functionQueue, kind: .normal),
                    requestID: function.requestID),
                status: .running, startedMilliseconds: function.startedMilliseconds, firstRunID: runID, attempt: 1,
                executionMilliseconds: function.startedMilliseconds, function: FunctionState(function)))
        // When a timer was started that has fired is not known any more.
        for place in function.records.indices where function.records[place].kind == .timer {
            let record = function.records[place]
            if !record.isPending { function.records[place].fireAtMilliseconds = record.timeMilliseconds }
        }
        var start = request
        start.input = function.input.list
        _ = add(
            .workflowExecutionStartedEventAttributes(startAttributes(start, Rules(level: 0))),
            at: function.startedMilliseconds,
            index: id.index)
        for record in function.records.ordered(by: { ($0.index, $0.position) < ($1.index, $1.position) }) {
            history.append(record)
            guard record.kind == .timer else { continue }
            let started = history.count
            if record.isPending, function.status == .running {
                timers.append(
                    PendingTimer(
                        timerID: record.eventID, startedEventID: started, fireMilliseconds: record.fireAtMilliseconds))
            } else if !record.isPending {
                let fired = Temporal.TimerFiredEventAttributes(timerID: record.eventID, startedEventID: started)
                _ = add(.timerFiredEventAttributes(fired), at: record.timeMilliseconds, index: record.index)
            }
        }
        if function.status.isEnded { end(as: function) }
        // Whoever holds the run continues with it.
        function.hasHistory = true
        self.function = function
        functionEffects = []
        refreshByteCount()
    }

    private func end(as function: WorkflowRun) {
        let failure = FunctionFailure(message: function.failure, error: nil)
        let (status, attributes): (Temporal.WorkflowExecutionStatus, Temporal.HistoryEvent.Attributes) =
            switch function.status {
            case .running, .completed:
                (.completed, .workflowExecutionCompletedEventAttributes(.init(result: function.result?.list ?? [])))
            case .failed: (.failed, .workflowExecutionFailedEventAttributes(.init(failure: failure.encoded())))
            case .timedOut: (.timedOut, .workflowExecutionTimedOutEventAttributes(.init()))
            case .terminated:
                (.terminated, .workflowExecutionTerminatedEventAttributes(.init(reason: function.failure)))
            case .cancelled:
                (
                    .canceled,
                    .workflowExecutionCanceledEventAttributes(
                        .init(details: Payload(encoding: "", data: Array(function.failure.utf8)).list))
                )
            }
        _ = add(attributes, at: function.endedMilliseconds, index: function.endedIndex)
        state.status = status
        state.closedMilliseconds = function.endedMilliseconds
        state.closedIndex = function.endedIndex
        state.eventCount = history.count
        state.historyByteCount = Int64(history.bytes.count)
    }
}
