import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Replays the runs of a test cluster beside their executions, and reports code that differs in a replay. Confined to the loop.
///
/// It only watches, and so can compare the values that two executions hand to others. `StepReplay` replaces the executions.
package final class ReplayProbe {
    private static let remedy =
        "Workflow code has to do the same in each replay: replace Date() by context.now(), draw UUID() and random values in "
        + "context.sideEffect or a step, and sort the items of a Dictionary or Set"

    /// What the code has handed to others, in order, by what it is for.
    private typealias Values = [String: [Any]]

    private struct Watched {
        weak var execution: RunExecution?
        var values: Values = [:]
        /// Of the run at its last replay.
        var deliveredIndex: LogIndex = 0
        var recordCount = 0
        /// What the code had received when it last awaited something outside of the run.
        var outsideWaitIndex: LogIndex?
    }

    private var registry: WorkflowRegistry
    private let onMistake: (_ workflowID: String, _ reason: String) -> Void
    private var watched: [RunID: Watched] = [:]
    private var replays: [ObjectIdentifier: RunReplay] = [:]
    /// Their own executions have stalled, which says all that a replay could.
    private var stalled: Set<RunID> = []

    init(_ registry: WorkflowRegistry, onMistake: @escaping (_ workflowID: String, _ reason: String) -> Void) {
        self.registry = registry.logging(to: .silent)
        self.registry.fatalRuns = nil
        self.onMistake = onMistake
    }

    var isIdle: Bool { replays.isEmpty }
    package var replayingWorkflowID: String? { replays.values.map(\.workflowID).min() }

    /// For the end of a test: replays what the runs have done since their last step.
    package func replayAll() {
        for id in watched.keys.ordered() {
            if let execution = watched[id]?.execution, execution.isRunning { replay(execution) }
        }
    }

    func stop() { for replay in replays.values { replay.cancel() } }

    func didHandOver(_ value: Any, as title: String, in execution: RunExecution) {
        watch(execution)
        watched[execution.id]?.values[title, default: []].append(value)
    }

    func willPropose(_ command: Command, of execution: RunExecution) {
        watch(execution)
        switch command {
        case .stall(let stall):
            stalled.insert(execution.id)
            let cause = StallCause(reason: stall.reason)
            if cause == .ambiguousCall { onMistake(execution.run.workflowID, stall.reason) }
            // The same code has written the history a moment ago.
            if cause == .nonDeterminism, execution.stepReplay.recordCount > 0 {
                onMistake(execution.run.workflowID, "\(stall.reason). \(Self.remedy)")
            }
        case .end:
            replay(execution)
            watched[execution.id] = nil
        default:
            guard let last = watched[execution.id], last.deliveredIndex < execution.deliveredIndex else { return }
            let count = execution.run.records.count
            if StepReplay.isDue(atRecordCount: count, after: last.recordCount) { replay(execution) }
        }
    }

    /// The code awaits something that is not its context's: an actor, or by mistake `Task.sleep` or I/O.
    func didWaitOutside(_ execution: RunExecution) {
        watch(execution)
        let index = execution.deliveredIndex
        guard watched[execution.id]?.outsideWaitIndex != index,
            execution.run.records.count <= StepReplay.closelyReplayedRecordCountMax
        else { return }
        watched[execution.id]?.outsideWaitIndex = index
        replay(execution, outsideWaitIndex: index)
    }

    private func watch(_ execution: RunExecution) {
        if watched[execution.id]?.execution !== execution { watched[execution.id] = Watched(execution: execution) }
    }

    private func replay(_ execution: RunExecution, outsideWaitIndex: LogIndex? = nil) {
        // Without the marker of a decision, a replay may rightly decide otherwise.
        guard execution.markers.areRecorded else { return }
        let (id, runtime) = (execution.id, execution.runtime)
        watched[id]?.deliveredIndex = execution.deliveredIndex
        watched[id]?.recordCount = execution.run.records.count
        let original = watched[id]?.values ?? [:]
        var replayed: Values = [:]
        let replay = RunReplay(
            execution.run.copyForReplay(), status: .running, with: registry, on: runtime.scheduler.loop, runtime.clock,
            isSameCode: true)
        replay.observeValues { value, title in replayed[title, default: []].append(value) }
        replay.outsideWaitIndex = outsideWaitIndex
        let key = ObjectIdentifier(replay)
        replays[key] = replay
        replay.start { [self] outcome in
            guard let replay = replays.removeValue(forKey: key), !stalled.contains(id) else { return }
            var mistake: String?
            if case .diverges(let reason) = outcome {
                if reason == WaitWatch.outsideWaitText { return onMistake(execution.run.workflowID, reason) }
                if StallCause(reason: reason) == .nonDeterminism { mistake = reason }
            } else if execution.calls.isOrderReliable {
                let isReordered = replay.isReordered && !execution.run.isRepaired
                let otherIDs =
                    "the ids of the calls differ in a replay: one comes from a clock or a random value, or a loop has "
                    + "another order"
                mistake = isReordered ? otherIDs : Self.difference(original, replayed)
            }
            if let mistake { onMistake(execution.run.workflowID, "\(mistake). \(Self.remedy)") }
        }
    }

    private static func difference(_ original: Values, _ replayed: Values) -> String? {
        for title in original.keys.ordered() {
            for (one, other) in zip(original[title] ?? [], replayed[title] ?? []) {
                guard let path = ValueDifference.path(one, other) else { continue }
                return "\(title) differs in a replay" + (path.isEmpty ? "" : ", at \(type(of: one))\(path)")
            }
        }
        return nil
    }
}

extension WorkflowRun {
    /// What a replay reads of it, as it is now.
    fileprivate func copyForReplay() -> WorkflowRun {
        let copy = WorkflowRun(
            Command.Start(workflowID: workflowID, type: type, version: version, input: input, trace: trace),
            ApplyContext(group: id.group, index: id.index, timeMilliseconds: startedMilliseconds))
        copy.uuid = uuid
        copy.scheduledMilliseconds = scheduledMilliseconds
        copy.hasUniqueKeys = hasUniqueKeys
        copy.namesCalls = namesCalls
        copy.followsContract = followsContract
        copy.storesAttempts = storesAttempts
        copy.keyOrigins = keyOrigins
        copy.objects = objects
        copy.cancelIndex = cancelIndex
        copy.cancelReason = cancelReason
        copy.openSteps = openSteps
        for record in records { copy.insert(record) }
        return copy
    }
}

extension Command {
    /// The run whose code has made a call, has ended or has stalled. Nil for all other commands.
    var executedRun: RunID? {
        switch self {
        case .checkpoint(let checkpoint): checkpoint.run
        case .timerStart(let timer): timer.run
        case .signalWait(let wait): wait.run
        case .delegation(let delegation): delegation.run
        case .end(let end): end.run
        case .stall(let stall): stall.run
        case .start, .timerFire, .ownerChange, .variablePut, .variableCompareAndSwap, .variableDelete, .settings,
            .execution, .updateVerdict, .emittedBatch:
            nil
        }
    }
}
