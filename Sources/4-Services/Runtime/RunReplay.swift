import RaftoralBase
import RaftoralMessages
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
    private var completion: ((Outcome) -> Void)?

    package var replicatedLimits: WorkflowLimits? { nil }

    /// - Parameter start: its owner does not matter.
    package init(
        _ start: Command.Start, as id: RunID, uuid: String = "", records: [HistoryEvent], status: WorkflowStatus,
        cancelIndex: LogIndex,
        cancelReason: String, with registry: WorkflowRegistry, on loop: any LoopExecutor, _ clock: any Clock
    ) {
        var start = start
        (start.owner, start.ownerIncarnation) = (Self.owner, Self.incarnation)
        run = WorkflowRun(start, ApplyContext(group: id.group, index: id.index, timeMilliseconds: 0))
        run.uuid = uuid
        for record in records { run.insert(record) }
        (run.cancelIndex, run.cancelReason) = (cancelIndex, cancelReason)
        recordedStatus = status
        isTypeKnown = registry.contains(start.type, version: start.version)
        let runtime = WorkflowRuntime(
            node: Self.owner, incarnation: Self.incarnation, runs: self, registry: registry, executor: loop,
            clock: clock, random: SeededRandom(seed: 1)
        ) { [weak self] command, _ in self?.heard(command) }
        runtime.onRest = { [weak self] in self?.rested($0) }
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
        if let missed = execution.missed {
            return end(
                .diverges(
                    "the history holds the \(missed.kind) \"\(missed.key)\" at position \(missed.position), and the code "
                        + "waits for something else before it"))
        }
        guard [.completed, .failed].contains(recordedStatus) else { return end(.same) }
        end(.diverges("the run was \(recordedStatus), and the code goes on"))
    }

    private func end(_ outcome: Outcome) {
        guard let completion else { return }
        self.completion = nil
        runtime?.stop()
        runtime = nil
        completion(outcome)
    }
}
