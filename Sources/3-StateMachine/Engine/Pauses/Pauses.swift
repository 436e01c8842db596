import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var pause: PausePart { PausePart(run: self) } }

/// A paused run gets no workflow task and no attempt of an activity. Its stored status stays `running`, so all that holds for an
/// open run holds for it. Tasks that workers have already may end as usual. The owner of a Swift run holds its code and steps.
/// - State: `pauses`.
package struct PausePart: RunPart {
    package let run: Execution

    var byteCount: Int { run.state.pauses.count * 300 }

    /// The last pauses of a run, whose calls are recognised when they are repeated.
    private static let rememberedPauseCountMax = 8

    /// Nil unless the run is paused.
    package var current: WorkflowPause? { run.isPaused ? run.state.pauses.last : nil }

    /// The run is paused, or was when it ended.
    package var isUnfinished: Bool { run.state.pauses.last?.isOver == false }

    func begin(
        _ request: Temporal.PauseWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        try requireLevel(change.rules)
        if run.state.pauses.contains(where: { request.requestID.repeats($0.requestID) }) {
            reached("a workflow's pause is repeated")
            return .done
        }
        guard !run.isPaused else { throw .precondition("workflow is already paused.") }
        let event = EventAttributes.workflowExecutionPausedEventAttributes(
            .init(identity: request.identity, reason: request.reason, requestID: request.requestID))
        follow(event, at: change.now)
        // A paused run would take a slot of its limit without using it.
        run.slot.endWait()
        run.workflowTask.withhold(&change)
        if !change.injectedBugs.contains(.ignoresPauses) { run.activities.hold() }
        // While a worker has the task, the event is buffered. So that task cannot end the run, or continue it as new.
        run.record(event, needsWorker: false, &change)
        run.swift.requeueSteps()
        run.swift.notifyOwner()
        return .done
    }

    func end(
        _ request: Temporal.UnpauseWorkflowExecutionRequest, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        try requireLevel(change.rules)
        if run.state.pauses.contains(where: { request.requestID.repeats($0.unpauseRequestID) }) {
            reached("the end of a workflow's pause is repeated")
            return .done
        }
        if run.isSwiftWorkflow, !run.isPaused || run.swift.wasResumed(by: request) {
            return try run.swift.resume(request, change)
        }
        guard run.isPaused else { throw .precondition("workflow is not paused.") }
        let event = EventAttributes.workflowExecutionUnpausedEventAttributes(
            .init(identity: request.identity, reason: request.reason, requestID: request.requestID))
        follow(event, at: change.now)
        run.record(event, &change)
        run.activities.release(&change)
        run.swift.requeueSteps()
        run.swift.notifyOwner()
        return .done
    }

    /// Takes note of an event that pauses or unpauses the run, and ignores any other, also a second pause.
    private func follow(_ event: EventAttributes, at milliseconds: Int64) {
        if case .workflowExecutionPausedEventAttributes(let pause) = event, !isUnfinished {
            if run.state.pauses.count == Self.rememberedPauseCountMax { run.state.pauses.removeFirst() }
            run.state.pauses.append(
                WorkflowPause(
                    milliseconds: milliseconds, identity: pause.identity, reason: pause.reason,
                    requestID: pause.requestID))
        } else if case .workflowExecutionUnpausedEventAttributes(let end) = event, let pause = current {
            run.state.pauses[run.state.pauses.count - 1] = WorkflowPause(
                requestID: pause.requestID, isOver: true, unpauseRequestID: end.requestID)
        }
    }

    private func requireLevel(_ rules: Rules) throws(ExecutionRejection) {
        guard run.isSwiftWorkflow, !rules.pausesSwiftRuns else { return }
        throw .precondition(
            "workflow '\(run.state.request.workflowID)' is a Swift workflow, which can be paused and resumed "
                + "from protocol level \(Version.applicationsLevel) on: upgrade all nodes")
    }

    /// The new run of a reset is not paused. So the pauses before a reset in an imported history are those of another run.
    func replay(_ past: PastEvent) {
        guard past.isImport else { return }
        if past.attributes.marksReset { run.state.pauses = [] }
        follow(past.attributes, at: past.change.now)
    }

    func pass(toReset _: ResetRun, _: borrowing Change) {}
    func pass(toSuccessor _: Successor, _: borrowing Change) {}
    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    var invariants: KeyValuePairs<String, Bool> {
        ["only the last pause may be unfinished": run.state.pauses.dropLast().allSatisfy(\.isOver)]
    }
}

extension Temporal.PauseWorkflowExecutionRequest: RunNaming {}
extension Temporal.UnpauseWorkflowExecutionRequest: RunNaming {}

extension Execution {
    package var isPaused: Bool { state.pauses.last?.isOver == false && isRunning }

    /// The status that Temporal's API shows.
    package var shownStatus: Temporal.WorkflowExecutionStatus { isPaused ? .paused : state.status }
}

extension ExecutionCommand.Pause: RulesLevelCommand {
    var runTarget: Target { Target(request.execution) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.running(request.execution), &change) { run, change throws(ExecutionRejection) in
            try run.pause.begin(request, &change)
        }
    }
}

extension ExecutionCommand.Unpause: RulesLevelCommand {
    var runTarget: Target { Target(request.execution) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.running(request.execution), &change) { run, change throws(ExecutionRejection) in
            try run.pause.end(request, &change)
        }
    }
}
