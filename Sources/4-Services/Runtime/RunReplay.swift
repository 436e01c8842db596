import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Executes the code of a workflow against what a run has recorded, to see whether it takes the same way. Bodies of steps are not
/// called, and nobody hears of it.
package final class RunReplay: FunctionRuns {
    package enum Outcome: Equatable, Sendable {
        /// The code continues where the history ends, or ends as the run did.
        case same
        case diverges(String)
    }

    private static let owner: NodeID = 1
    private static let incarnation: Incarnation = 1

    private let run: WorkflowRun
    /// Of the recorded run; `run` has not ended, or nothing would execute.
    private let recordedStatus: WorkflowStatus
    private let isTypeKnown: Bool
    private var runtime: WorkflowRuntime?
    private var timer: (any ScheduledTimer)?
    private var completion: ((Outcome) -> Void)?

    /// The code has visited its subjects in another order, and no actor explains that. Known at the end.
    private(set) var isReordered = false
    /// As `RunExecution.changedWaits`. Known at the end.
    package private(set) var changedWaits: [String] = []

    /// Set: the replay ends once it has received this entry, and diverges only if the code then sleeps or awaits I/O by itself.
    var outsideWaitIndex: LogIndex?

    var workflowID: String { run.workflowID }
    package var replicatedLimits: WorkflowLimits? { nil }

    /// - Parameters:
    ///   - run: has not ended, and is used by nobody else.
    ///   - isSameCode: no other code has executed the run.
    package init(
        _ run: WorkflowRun, status: WorkflowStatus, with registry: WorkflowRegistry, on loop: any LoopExecutor,
        _ clock: any Clock, isSameCode: Bool = false
    ) {
        self.run = run
        run.owner = Self.owner
        run.ownerIncarnation = Self.incarnation
        // As after a deployment. An ended run may have failed because its input has never fitted.
        run.epoch = status == .running && !isSameCode ? 2 : 1
        recordedStatus = status
        isTypeKnown = registry.contains(run.type, version: run.version)
        let runtime = WorkflowRuntime(
            node: Self.owner, incarnation: Self.incarnation, runs: self, registry: registry, executor: loop,
            clock: clock, random: SeededRandom(seed: 1)
        ) { [weak self] command, _ in self?.heard(command) }
        runtime.checksEndedRun = status != .running
        runtime.onRest = { [weak self] in self?.rested($0) }
        // A check has no other trouble than a large value that does not come.
        runtime.onTrouble = { [weak self] _, _, trouble in trouble.map { self?.end(.diverges($0.message)) } }
        self.runtime = runtime
    }

    /// Calls back on the loop, once.
    package func start(_ completion: @escaping (Outcome) -> Void) {
        self.completion = completion
        guard isTypeKnown else {
            return end(.diverges("workflow \"\(run.type)\" version \(run.version) is not registered"))
        }
        runtime?.resume()
    }

    /// Hears of each value that the code hands to others, and of what it is for.
    func observeValues(_ observe: @escaping (Any, _ title: String) -> Void) { runtime?.onValue = { observe($1, $2) } }

    package func cancel() { end(.diverges("the check was cancelled")) }

    package func run(_ id: RunID) -> WorkflowRun? { id == run.id ? run : nil }
    package func needsFetch(_ id: RunID) -> Bool { false }
    package func fetch(_ ids: [RunID], completion: @escaping () -> Void) { completion() }
    package func runs(ownedBy node: NodeID, _ incarnation: Incarnation) -> [RunID] { [run.id] }

    private func heard(_ command: Command) {
        switch command {
        case .stall(let stall): end(.diverges(stall.reason))
        case .end(let end):
            // One that was ended from outside says nothing of the code.
            let isOfCode = [.completed, .failed, .cancelled].contains(recordedStatus)
            // The cluster ends a run as cancelled that continues as new after a request to cancel.
            let isOvertaken = end.next != nil && recordedStatus == .cancelled
            guard isOfCode, recordedStatus != end.status, !isOvertaken else { return self.end(.same) }
            self.end(
                .diverges(
                    "the run was \(recordedStatus), and the code ends it as \(end.status)"
                        + (end.failure.isEmpty ? "" : ": \(end.failure)")))
        default: end(.diverges("the code does something at a place where the history has something else"))
        }
    }

    private func rested(_ execution: RunExecution) {
        timer.take()?.cancel()
        guard execution.calls.gate?.isWaiting != true, !execution.largeValues.isLoading else { return }
        if let outsideWaitIndex, execution.deliveredIndex >= outsideWaitIndex {
            guard execution.waitsOutside else { return end(.same) }
            // A cancellation ends such a wait at once. It does not reach a task that awaits an actor, which is allowed.
            let jobCount = execution.executor.ownJobCount
            execution.stop()
            return end(execution.executor.ownJobCount == jobCount ? .same : .diverges(WaitWatch.outsideWaitText))
        }
        var outcome = Outcome.same
        if !execution.hasWaits {
            outcome = .diverges("the code waits for something outside of the run")
        } else if !run.format.namesCalls,
            let missed = execution.calls.missedCall(whileCode: "waits for something else before it")
        {
            outcome = .diverges(missed.cause.rawValue + missed.rest)
        } else if [.completed, .failed].contains(recordedStatus) {
            outcome = .diverges("the run was \(recordedStatus), and the code goes on")
        }
        guard outcome != .same, !execution.hasWaits || execution.branches.hasForked else { return end(outcome) }
        // A task may still come back from an actor.
        let patience = execution.hasWaits ? ReplayGate.headStartMilliseconds : ReplayGate.awayMillisecondsMax
        timer = runtime?.clock.schedule(after: .milliseconds(patience)) { [weak self] in self?.end(outcome) }
    }

    private func end(_ outcome: Outcome) {
        guard let completion else { return }
        self.completion = nil
        timer.take()?.cancel()
        if let calls = runtime?.execution(of: run.id)?.calls {
            isReordered = calls.isReordered && calls.isOrderReliable
        }
        changedWaits = runtime?.execution(of: run.id)?.changedWaits ?? []
        runtime?.stop()
        runtime = nil
        completion(outcome)
    }
}
