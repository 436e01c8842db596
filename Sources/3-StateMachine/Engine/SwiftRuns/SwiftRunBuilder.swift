import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

/// Writes the history of a Swift run that belongs to no machine yet. Other modules cannot change a run in any other way.
package struct SwiftRunBuilder {
    private let run: Execution

    /// - Parameter state: that of a running run, without the share of the Swift code, which comes from `function`.
    package init(_ function: WorkflowRun, state: ExecutionState) {
        var state = state
        state.function = FunctionState(function)
        run = Execution(id: function.id, state: state)
        var start = run.request
        start.input = function.input.list
        _ = run.add(
            .workflowExecutionStartedEventAttributes(StartEvent(run: run).attributes(start, .oldest)),
            at: function.startedMilliseconds, index: function.id.index)
    }

    /// - Parameter isRunning: false for a run that will end, whose pending timers never fire.
    package func append(_ record: HistoryEvent, isRunning: Bool) {
        run.history.append(record)
        guard record.kind == .timer else { return }
        let started = run.history.count
        if !record.isPending {
            let fired = Temporal.TimerFiredEventAttributes(timerID: record.eventID, startedEventID: started)
            _ = run.add(.timerFiredEventAttributes(fired), at: record.timeMilliseconds, index: record.index)
        } else if isRunning {
            run.timers.add(
                PendingTimer(
                    timerID: record.eventID, startedEventID: started, fireMilliseconds: record.fireAtMilliseconds))
        }
    }

    package func end(
        _ status: Temporal.WorkflowExecutionStatus, _ attributes: EventAttributes, as function: WorkflowRun
    ) {
        _ = run.add(attributes, at: function.endedMilliseconds, index: function.endedIndex)
        if status == .timedOut { run.state.function?.timeoutReason = function.failure }
        run.state.status = status
        run.state.closedMilliseconds = function.endedMilliseconds
        run.state.closedIndex = function.endedIndex
        run.state.eventCount = run.history.count
        run.state.historyByteCount = Int64(run.history.byteCount)
    }

    /// The result is the same as on a node that reads the run from its store.
    package func finish() -> Execution {
        run.swift.followHistory()
        run.refreshByteCount()
        return run
    }
}
