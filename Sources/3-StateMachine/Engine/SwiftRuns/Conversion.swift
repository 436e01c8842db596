import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

/// The engine's one hook for the runs of release 0.1.0, which the module Legacy keeps until they are converted.
public protocol FormerRuns: AnyObject {
    var runCount: Int { get }
    var byteCount: Int { get }
    /// True until the first conversion: new Swift runs still begin in the former format.
    var takesStarts: Bool { get }
    func runningRun(workflowID: String) -> RunID?
    /// Nil: the engine applies the command.
    func apply(
        _ command: Command, _ context: ApplyContext, in engine: ExecutionMachine
    ) throws(CommandRejection) -> CommandResult?
    func evictEndedRuns(in engine: ExecutionMachine)
    /// Removes and returns up to `limit` runs, which the engine converts.
    func handOver(limit: Int, in engine: ExecutionMachine) -> [WorkflowRun]
    /// Fills the empty engine from the data of a snapshot file.
    func restore(snapshotFile: [UInt8], in engine: ExecutionMachine) throws(MalformedBytes)
}

extension ExecutionMachine {
    /// Makes a history for each run from its checkpoints.
    func convertRuns(_ command: ExecutionCommand.AdoptFunctions, _ change: inout Change) {
        let given = formerRuns?.handOver(limit: Int(command.count), in: self) ?? []
        for function in given {
            if function.status == .timedOut, !command.keepsTimeoutReasons { function.failure = "" }
            let run = Execution(function, runID: change.makeRunID("\(function.id)"))
            insert(run)
            if !run.isRunning { countAsClosed(run) }
            didChange(run, &change)
        }
        forgetEndedRuns(&change)
    }
}

extension Execution {
    /// An ended run that only the store has. Each node converts it by itself, so its id follows from the run alone.
    public convenience init(converting function: WorkflowRun) {
        var hash = StableHash(seed: function.id.index.rawValue)
        hash.add(function.workflowID)
        var random = SeededRandom(seed: hash.value)
        self.init(function, runID: UUIDText.make(milliseconds: function.startedMilliseconds, &random))
    }

    fileprivate convenience init(_ function: WorkflowRun, runID: String) {
        self.init(
            id: function.id,
            state: .init(
                runID: runID,
                request: .init(
                    workflowID: function.workflowID, workflowType: .init(name: function.type),
                    taskQueue: .normal(Self.functionQueue), requestID: function.requestID), status: .running,
                startedMilliseconds: function.startedMilliseconds, firstRunID: runID, attempt: 1,
                executionMilliseconds: function.startedMilliseconds, function: FunctionState(function)))
        // When a timer was started that has fired is not known any more.
        for place in function.records.indices where function.records[place].kind == .timer {
            let record = function.records[place]
            if !record.isPending { function.records[place].fireAtMilliseconds = record.timeMilliseconds }
        }
        var start = request
        start.input = function.input.list
        _ = add(
            .workflowExecutionStartedEventAttributes(StartEvent(run: self).attributes(start, Rules(level: 0))),
            at: function.startedMilliseconds,
            index: id.index)
        for record in function.records.ordered(by: { ($0.index, $0.position) < ($1.index, $1.position) }) {
            history.append(record)
            guard record.kind == .timer else { continue }
            let started = history.count
            if record.isPending, function.status == .running {
                timers.add(
                    PendingTimer(
                        timerID: record.eventID, startedEventID: started, fireMilliseconds: record.fireAtMilliseconds))
            } else if !record.isPending {
                let fired = Temporal.TimerFiredEventAttributes(timerID: record.eventID, startedEventID: started)
                _ = add(.timerFiredEventAttributes(fired), at: record.timeMilliseconds, index: record.index)
            }
        }
        if function.status.isEnded { end(as: function) }
        // The result is the same as on a node that reads the run from its store.
        swift.followHistory()
        refreshByteCount()
    }

    private func end(as function: WorkflowRun) {
        let failure = FunctionFailure(message: function.failure, error: nil)
        let (status, attributes): (Temporal.WorkflowExecutionStatus, EventAttributes) =
            switch function.status {
            case .running, .completed:
                (.completed, .workflowExecutionCompleted(result: function.result?.list ?? []))
            case .failed: (.failed, .workflowExecutionFailed(failure: failure.encoded()))
            case .timedOut: (.timedOut, .workflowExecutionTimedOut())
            case .terminated:
                (.terminated, .workflowExecutionTerminated(reason: function.failure))
            case .cancelled:
                (
                    .canceled,
                    .workflowExecutionCanceled(details: Payload(encoding: "", data: Array(function.failure.utf8)).list)
                )
            }
        _ = add(attributes, at: function.endedMilliseconds, index: function.endedIndex)
        if status == .timedOut { state.function?.timeoutReason = function.failure }
        state.status = status
        state.closedMilliseconds = function.endedMilliseconds
        state.closedIndex = function.endedIndex
        state.eventCount = history.count
        state.historyByteCount = Int64(history.byteCount)
    }
}
