import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Turns the steps of a plan into the commands that the server would propose for them. All calls use Temporal's API.
final class BareClients {
    private struct AwaitedUpdate {
        let step: Plan.Step
        let call: Call
        /// As the request has it.
        let named: Temporal.WorkflowExecution
        var run: BareCluster.RunKey
        /// An update with a start begins another run if the one that it has joined ends over it.
        let mayStart: Bool
    }

    static let actionNames: Set<String> = [
        "start", "signal", "signalWithStart", "update", "updateWithStart", "cancel", "terminate", "pause", "unpause",
        "reset", "deleteRun",
    ]

    private unowned let cluster: BareCluster
    private var random: SeededRandom
    private var awaitedUpdates: [AwaitedUpdate] = []

    init(_ cluster: BareCluster, seed: UInt64) { (self.cluster, random) = (cluster, SeededRandom(seed: seed)) }

    func perform(_ step: Plan.Step) {
        let (id, tag, run) = (step[0], step.tag, execution(step))
        switch step.words[0] {
        case "start":
            var start = start(step, orders: step.rest(from: 3))
            if step[2] == "useExisting" { start.request.workflowIDConflictPolicy = .useExisting }
            if step[2] == "terminateExisting" { start.request.workflowIDConflictPolicy = .terminateExisting }
            if step[2] == "failedOnly" { start.request.workflowIDReusePolicy = .allowDuplicateFailedOnly }
            send(.start(start), step, call(.start, step, mustAct: step[2] != "useExisting"))
        case "signal": send(.signal(request: signal(step, to: run)), step, call(.signal, step))
        case "signalWithStart":
            var start = start(step, orders: "idle")
            start.signal = signal(step, to: nil)
            send(.start(start), step, call(.signal, step), call(.start, step, mustAct: false))
        case "update", "updateWithStart":
            let call = call(.update, step)
            call.willSend()
            update(step, of: run, call)
        case "cancel":
            let request = Temporal.RequestCancelWorkflowExecutionRequest(
                workflowExecution: run, requestID: tag, reason: tag)
            send(.cancel(.init(request: request)), step, call(.cancellation, step, mustAct: false))
        case "terminate":
            send(.terminate(.init(request: .init(workflowExecution: run, reason: tag))), step, call(.termination, step))
        case "pause":
            let request = Temporal.PauseWorkflowExecutionRequest(
                workflowID: id, runID: run.runID, reason: tag, requestID: tag)
            send(.pause(request: request), step, call(.pause, step))
        case "unpause":
            send(.unpause(request: .init(workflowID: id, reason: tag, requestID: tag)), step, call(.unpause, step))
        case "reset": if let base = find(run) { reset(base, step) }
        case "deleteRun":
            guard let found = find(run) else { return }
            cluster.auditor.willDelete(Run(found))
            send(.delete(execution: found.execution), step)
        default: break
        }
    }

    // MARK: - The arguments of a step

    private func execution(_ step: Plan.Step) -> Temporal.WorkflowExecution {
        let known = cluster.keys[step[0]] ?? []
        let key = ["newest": known.last, "previous": known.dropLast().last, "first": known.first][step[1]]
        return key.flatMap { $0 }.map { cluster[$0].execution } ?? .init(workflowID: step[0])
    }

    private func find(_ run: Temporal.WorkflowExecution) -> Execution? {
        cluster.engine(of: run.workflowID).run(workflowID: run.workflowID, runID: run.runID)
    }

    private func call(_ kind: Effect.Kind, _ step: Plan.Step, mustAct: Bool = true) -> Call {
        let call = cluster.auditor.call(kind, step.tag, on: step[0])
        call.mustAct = mustAct
        return call
    }

    private func send(_ command: ExecutionCommand, _ step: Plan.Step, _ calls: Call...) {
        cluster.call(step.title, command, for: step[0], noting: calls)
    }

    private func makeRunID() -> String { UUIDText.make(milliseconds: cluster.agenda.now, &random) }

    private func start(_ step: Plan.Step, orders: String) -> ExecutionCommand.Start {
        .init(runID: makeRunID(), request: .init(ordered: step[0], tag: step.tag, orders: orders, option: step[1]))
    }

    private func signal(_ step: Plan.Step, to run: Temporal.WorkflowExecution?)
        -> Temporal.SignalWorkflowExecutionRequest
    {
        .init(workflowExecution: run, signalName: step.tag, input: step.orderPayloads, requestID: step.tag)
    }

    // MARK: - Updates

    private func update(_ step: Plan.Step, of run: Temporal.WorkflowExecution, _ call: Call) {
        let input = Temporal.Input(name: "order", args: step.orderPayloads)
        let request = Temporal.UpdateWorkflowExecutionRequest(
            workflowExecution: run, request: .init(meta: .init(updateID: step.tag), input: input.encoded()))
        var command = ExecutionCommand.update(request: request)
        if step.words[0] == "updateWithStart" {
            var start = start(step, orders: "idle")
            (start.request.cronSchedule, start.request.workflowStartDelay) = ("", nil)
            start.request.workflowIDConflictPolicy = .useExisting
            start.update = request
            command = .start(start)
        }
        func awaitOutcome(in index: LogIndex, mayStart: Bool) {
            let key = BareCluster.RunKey(workflowID: step[0], index: index)
            awaitedUpdates.append(AwaitedUpdate(step: step, call: call, named: run, run: key, mayStart: mayStart))
        }
        switch cluster.apply(command, for: step[0]) {
        case .updating(let index): awaitOutcome(in: index, mayStart: false)
        case .started(let index, _, let isNew, _): awaitOutcome(in: index, mayStart: !isNew)
        case let result: cluster.answer(step.title, result, noting: [call])
        }
    }

    /// Answers the updates that have an outcome, and proposes again those that another run can take, as `UpdateCalls` does.
    func followUpdates() {
        let awaited = awaitedUpdates
        awaitedUpdates = []
        for var update in awaited {
            let (step, rules) = (update.step, cluster.engine(of: update.step[0]).rules)
            let newest = find(.init(workflowID: step[0]))
            if let newest, cluster[update.run].updates.stage(ofUpdate: step.tag, rules) == .unseen,
                newest.updates.stage(ofUpdate: step.tag, rules) != .unknown
            {
                update.run = .init(workflowID: step[0], index: newest.id.index)
            }
            let run = cluster[update.run]
            let isContinued = newest !== run && newest?.state.firstRunID == run.state.firstRunID
            switch run.updates.stage(ofUpdate: step.tag, rules) {
            case .admitted, .accepted: awaitedUpdates.append(update)
            case .completed: cluster.answer(step.title, .done, noting: [update.call])
            case .unseen where !update.mayStart && !isContinued:
                cluster.answer(step.title, .refused(.notFound("the run has ended")), noting: [update.call])
            case .unseen, .unknown: self.update(step, of: update.named, update.call)
            }
        }
    }

    // MARK: - Resets

    /// Adds to the command what `ResetProposal` reads from the stores.
    private func reset(_ base: Execution, _ step: Plan.Step) {
        let points = Run(base).events.filter { $0.eventType == .workflowTaskCompleted }.map(\.eventID)
        guard !points.isEmpty else { return }
        let point = points[["earliest": 0, "middle": points.count / 2][step[2]] ?? points.count - 1]
        let call = call(.reset, step)
        call.keepsSignals = step[3] == "reapplying"
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: base.execution, reason: step.tag, workflowTaskFinishEventID: point, requestID: step.tag,
            resetReapplyExcludeTypes: call.keepsSignals ? [] : [.signal, .update])
        var reset = ExecutionCommand.Reset(runID: makeRunID(), request: request)
        for child in base.reset.openChildren(before: point, nil) {
            guard let last = cluster.runs(of: child.workflowID).last(where: { $0.state.firstRunID == child.runID }),
                last.continuedRunID == nil
            else { return cluster.answer(step.title, .refused(.resultUnknown(ofChild: child.workflowID))) }
            if last.state.runID != child.runID { reset.lastChildRuns[child.runID] = last.state.runID }
        }
        var former = base
        while let next = successor(of: former) {
            if next.continuedRunID == nil {
                reset.nextRunID = next.state.runID
            } else {
                reset.forgotten.append(ForgottenRun(successor: next, for: request))
            }
            former = next
        }
        send(.reset(reset), step, call)
    }

    /// The first run that is left of those which have continued `former` as new.
    private func successor(of former: Execution) -> Execution? {
        guard let runID = former.continuedRunID else { return nil }
        let (runs, chain) = (cluster.runs(of: former.request.workflowID), former.state)
        return runs.first { $0.state.runID == runID }
            ?? runs.first {
                $0.id.index > former.id.index && $0.state.firstRunID == chain.firstRunID
                    && $0.state.resetRequestID == chain.resetRequestID && $0.state.attempt == 1
            }
    }
}

extension Plan.Step {
    fileprivate var title: String { "\(tag) \(words[0]) \(self[0])" }
    /// The orders of a signal or an update.
    fileprivate var orderPayloads: [UInt8] { Temporal.payloads(text: "- \(rest(from: 2))") }
}
