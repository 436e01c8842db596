import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
import RaftoralModel
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Compares what workers execute with what the log has made of their runs at that very moment.
///
/// Nodes have no lease, and one that is cut off executes its former runs. So only the attempts of workers are judged by the log.
package final class OwnerChecker {
    static let leaseRule = "no attempt begins on a worker after its run has moved"
    static let recordRule = "a worker never executes a recorded step"
    static let singleRule = "a single attempt never runs twice"
    static let blameRule = "only a run that has ended its workers stalls"
    static let poisonRule = "a poisonous run ends few workers in a row, and reaches no node after two"

    /// Within this time after a fault, the cluster has dealt with the loss of a worker.
    package static let lossTime = Nanoseconds.seconds(12)
    /// In a calm cluster they are 3. A slow trial or a new leader may leave a loss without its proof.
    private static let trapCountMax = 6
    private static let trapCountBeforeTrial = 2

    private struct RunNotes {
        /// The highest one that any node has applied.
        var epoch: Epoch = 0
        var lastWorker: NodeID?
        /// Its owners, for the report.
        var story = ""
        var recordedPositions: Set<UInt32> = []
        /// By position.
        var lastAttempts: [UInt32: RaftoralRuntime.StepAttempt] = [:]
        /// The positions whose last attempts have failed.
        var failedPositions: Set<UInt32> = []
        /// Nil unless a fault has stalled the run in its present epoch.
        var resumption: Temporal.UnpauseWorkflowExecutionRequest?
        var isStalled = false
        /// It has neither ended nor stalled.
        var isActive = true
    }

    private(set) lazy var limits = DeclaredLimitChecker(self)
    private unowned let fleet: RemoteOwners
    /// The keys tell a run from one that a restore has lost, and that had the same id.
    private var runs: [StepKeys: RunNotes] = [:]
    /// By the UUIDs of the runs.
    private var trapCounts: [String: Int] = [:]
    /// These have ended the last worker that has got them.
    private var trappedRuns: Set<String> = []
    private var poisonousRuns: Set<String> = []

    init(_ fleet: RemoteOwners) { self.fleet = fleet }

    var nodes: InvariantChecker { fleet.cluster.checker }

    private func fail(_ rule: String, _ detail: String) { nodes.fail(rule, detail) }

    func isCurrent(_ attempt: RaftoralRuntime.StepAttempt) -> Bool {
        runs[attempt.keys].map { $0.isActive && $0.epoch == attempt.epoch } ?? false
    }

    /// The cluster has gone back in time.
    func forgetRuns() {
        runs = [:]
        trapCounts = [:]
        limits.end()
    }

    var resumptions: [Temporal.UnpauseWorkflowExecutionRequest] {
        runs.values.compactMap(\.resumption).sorted { $0.runID < $1.runID }
    }

    var openRuns: [String] { runs.values.filter(\.isActive).map(\.story).sorted() }

    // MARK: - The log

    /// To be called when an entry is applied for the first time.
    func observe(_ effects: [Effect], of entry: AppliedObservation) {
        guard let machine = entry.machine as? EngineMachine else { return }
        limits.observe(machine.engine, at: entry.entry.index)
        for effect in effects {
            if let run = machine.run(effect.observedRun) { observe(effect, of: run, machine.engine) }
        }
    }

    private func observe(_ effect: Effect, of run: WorkflowRun, _ engine: ExecutionMachine) {
        let keys = StepKeys(run)
        var notes = runs.removeValue(forKey: keys) ?? RunNotes()
        defer { runs[keys] = notes }
        if run.epoch != notes.epoch {
            if notes.story.isEmpty { notes.story = "\(run.workflowID), run \(run.id)" }
            notes.story += "; \(fleet.cluster.world.now / 1_000_000) ms \(run.owner.ownerTitle)"
            // A run that leaves a worker without having ended it may begin its count anew.
            if !trappedRuns.contains(run.uuid) {
                trapCounts[run.uuid] = nil
            }
            if run.owner.isWorker { trappedRuns.remove(run.uuid) }
        }
        notes.epoch = run.epoch
        notes.isActive = run.status == .running && run.stalled.isEmpty
        if run.owner.isWorker { notes.lastWorker = run.owner }
        if case .checkpointRecorded(_, let position) = effect, run.hasRecord(at: position) {
            notes.recordedPositions.insert(position)
        }
        let isStalled = run.status == .running && StallCause(reason: run.stalled) == .fatalToWorkers
        defer { notes.isStalled = isStalled }
        guard isStalled else {
            notes.resumption = nil
            return
        }
        guard !notes.isStalled else { return }
        // An operator may resume it.
        trapCounts[run.uuid] = nil
        if poisonousRuns.contains(run.uuid) { return fleet.count(.poisonousRuns) }
        fleet.count(.unluckyRuns)
        checkBlame(of: run, lostBy: notes.lastWorker)
        notes.resumption = .init(
            namespace: engine.cache.peek(.index(run.id.index))?.namespace?.name ?? "", workflowID: run.workflowID,
            runID: run.uuid, requestID: "resume-\(run.epoch)")
    }

    /// A run that has its worker to itself is blamed for any loss of it. But no other run can have ended that worker.
    private func checkBlame(of run: WorkflowRun, lostBy owner: NodeID?) {
        guard let owner else { return }
        let lives = fleet.machines.flatMap(\.lives).filter { $0.ownerIDs.contains(owner) }
        let (cluster, now) = (fleet.cluster, fleet.cluster.world.now)
        let isCalm = cluster.isCalm(since: now - min(now, Self.lossTime))
        guard !lives.isEmpty, lives.allSatisfy({ !$0.isHurt && ($0.hasTrapped || isCalm) }) else { return }
        fail(Self.blameRule, "\(run.workflowID) has stalled, and no fault has hit its worker \(owner): \(run.stalled)")
    }

    // MARK: - The code

    /// - Parameter worker: nil on a node.
    func willAttempt(_ attempt: RaftoralRuntime.StepAttempt, isSingle: Bool, on worker: RemoteOwner?) {
        if worker != nil { fleet.count(.attempts) }
        guard let notes = runs[attempt.keys] else { return }
        let former = notes.lastAttempts[attempt.position]
        runs[attempt.keys]?.lastAttempts[attempt.position] = attempt
        let step = "position \(attempt.position) of run \(attempt.run), in epoch \(attempt.epoch)"
        if let former, isSingle { fail(Self.singleRule, "\(step), has also run in epoch \(former.epoch)") }
        let followsFailure = runs[attempt.keys]?.failedPositions.remove(attempt.position) != nil
        if let former, attempt.attempt <= former.attempt || !followsFailure { fleet.count(.repeatedAttempts) }
        guard let worker, worker.life?.isUnaware == false else { return }
        if attempt.epoch < notes.epoch {
            fail(Self.leaseRule, "\(worker.host) begins \(step), and the log has epoch \(notes.epoch)")
        }
        if notes.recordedPositions.contains(attempt.position) { fail(Self.recordRule, "\(worker.host) begins \(step)") }
    }

    func willFail(_ attempt: RaftoralRuntime.StepAttempt) {
        runs[attempt.keys]?.failedPositions.insert(attempt.position)
    }

    /// - Parameter worker: nil on a node, which survives.
    func willTrap(in runUUID: String, on worker: RemoteOwner?) {
        poisonousRuns.insert(runUUID)
        guard worker?.life?.isUnaware != true, worker?.life?.hasTrapped != true else { return }
        let count = trapCounts[runUUID, default: 0]
        if worker != nil {
            trapCounts[runUUID] = count + 1
            trappedRuns.insert(runUUID)
        }
        guard count >= (worker == nil ? Self.trapCountBeforeTrial : Self.trapCountMax) else { return }
        fail(Self.poisonRule, "run \(runUUID) has ended \(count) workers, and reaches \(worker?.host ?? "a node")")
    }
}

extension Effect {
    fileprivate var observedRun: RunID {
        switch self {
        case .execute(let run), .ended(let run), .stalled(let run), .forgotten(let run), .ownerChanged(let run, _, _),
            .checkpointRecorded(let run, _), .completed(let run, _), .cancelRequested(let run), .changed(let run),
            .waiting(let run):
            run
        }
    }
}
