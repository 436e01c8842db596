import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// A run of release 0.1.0 gets a history from its checkpoints.
extension WorkflowRun {
    /// For an ended run that only the store has. Each node converts it by itself, so its id follows from the run alone.
    func converted() -> Execution {
        var hash = StableHash(seed: id.index.rawValue)
        hash.add(workflowID)
        var random = SeededRandom(seed: hash.value)
        return converted(runID: UUIDText.make(milliseconds: startedMilliseconds, &random))
    }

    func converted(runID: String) -> Execution {
        let builder = SwiftRunBuilder(
            self,
            state: ExecutionState(
                runID: runID,
                request: .init(
                    workflowID: workflowID, workflowType: .init(name: type),
                    taskQueue: .normal(Execution.functionQueue), requestID: requestID), status: .running,
                startedMilliseconds: startedMilliseconds, firstRunID: runID, attempt: 1,
                executionMilliseconds: startedMilliseconds))
        for var record in records.ordered(by: { ($0.index, $0.position) < ($1.index, $1.position) }) {
            // When a timer was started that has fired is not known any more.
            if record.kind == .timer, !record.isPending { record.fireAtMilliseconds = record.timeMilliseconds }
            builder.append(record, isRunning: status == .running)
        }
        if status.isEnded {
            let end = endEvent
            builder.end(end.status, end.attributes, as: self)
        }
        return builder.finish()
    }

    private var endEvent: (status: Temporal.WorkflowExecutionStatus, attributes: EventAttributes) {
        switch status {
        case .running, .completed: (.completed, .workflowExecutionCompleted(result: result?.list ?? []))
        case .failed: (.failed, .workflowExecutionFailed(failure: FunctionFailure(message: failure).encoded()))
        case .timedOut: (.timedOut, .workflowExecutionTimedOut())
        case .terminated: (.terminated, .workflowExecutionTerminated(reason: failure))
        case .cancelled:
            (.canceled, .workflowExecutionCanceled(details: Payload(encoding: "", data: Array(failure.utf8)).list))
        }
    }
}
