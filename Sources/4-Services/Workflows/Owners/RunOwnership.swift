import RaftoralBase
import RaftoralCluster
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime

/// Decides which node executes each Swift run, and executes those of this node.
///
/// It compares states and does not follow events: a run whose owner is gone gets another one, and a run that this node owns from an
/// earlier incarnation is claimed for this one. A node passes on the runs whose code it lacks. While no node or worker with that code
/// is up, the leader keeps them. `WorkerKeeper` has the runs of workers.
final class RunOwnership {
    /// A start applies its log once more. An earlier incarnation has logged the failures that are older than this.
    static let recentFailureMilliseconds: Int64 = 60_000

    let runtime: WorkflowRuntime
    let hosts: CodeHosts
    let moves: RunMoves
    private let quarantine: RunQuarantine
    private let group: any Group
    private let node: NodeContext
    private let machine: EngineMachine
    private var losses = OwnerLosses()
    /// No earlier incarnation of this node has applied a later entry. Nil: not known yet.
    private var lastIndexOfEarlierIncarnations: LogIndex?
    private var isReadingLastIndex = false

    init(_ group: any Group, _ machine: EngineMachine, registry: WorkflowRegistry) {
        let (node, environment) = (group.node, group.node.environment)
        (self.group, self.node, self.machine) = (group, node, machine)
        hosts = CodeHosts(group, machine, registry: registry)
        moves = RunMoves(group, machine, hosts)
        quarantine = RunQuarantine(group, machine, files: registry.fatalRuns)
        runtime = WorkflowRuntime(
            node: node.id, incarnation: node.incarnation, runs: machine, registry: registry,
            executor: environment.executor,
            stepExecutor: environment.stepExecutor, clock: environment.workflowClock ?? node.clock,
            random: SeededRandom(seed: node.random.next()), limits: node.limits.workflow
        ) { command, completion in
            group.propose(command) { completion(ProposalOutcome($0)) }
        }
        func log(_ message: StaticString) -> (RunID, String) -> Void {
            { run, reason in machine.run(run).map { node.log(.warning, message, of: $0, ["reason": "\(reason)"]) } }
        }
        if let attempts = group.attempts { runtime.admitsAttempt = { attempts.admitsAttempt() } }
        runtime.isFrozen = {
            machine.engine.split != nil && machine.engine.cache[$0.index]?.namespace?.isFrozen == true
        }
        runtime.encodesFailures = { machine.engine.rules.encodesSwiftFailures }
        runtime.awaitsRelease = { machine.engine.awaitsRelease($0.index) }
        runtime.namespaceOfRun = { machine.engine.run($0.index)?.state.namespace ?? 0 }
        runtime.isBarred = quarantine.bars
        quarantine.onRelease = { [weak runtime] in runtime?.resumePassedOver() }
        runtime.onMessage = log("a run does not advance")
        runtime.onMisuse = log("a call of a workflow did nothing")
        runtime.parksOverEvents = node.configuration.injectedBugs.contains(.parksOverEvents)
        runtime.onPark = { id in
            guard let run = machine.engine.run(id.index), run.swift.activeOwner != nil else { return }
            // Without it, the run is only executed once more after a restart.
            group.propose(.park(run: id.index, eventCount: run.history.count)) { _ in }
        }
        runtime.onTrouble = { [weak runtime] run, position, reported in
            let isForWorkers =
                runtime?.unregistered.contains(run.id) == true
                && machine.engine.run(run.id.index).map {
                    !machine.engine.workers.codes(in: $0.state.namespace).isEmpty
                } == true
            let trouble = reported.map {
                Trouble(
                    count: Int32(clamping: $0.failureCount), isTimeout: $0.isOverdue, failureType: $0.errorType,
                    message: $0.message + (isForWorkers ? ", and no worker of its namespace has it" : ""), step: $0.step
                ).bounded
            }
            let report = ExecutionCommand.ReportTrouble(
                run: run.id.index, epoch: run.epoch, trouble: trouble, position: position)
            // Without it, the run only looks as if its code were running.
            group.propose(.reportTrouble(report)) { _ in }
        }
        runtime.onFull = {
            node.log(
                .warning, "runs wait for an execution slot",
                ["executing": "\(node.limits.workflow.executingRunCountMax)", "limit": "workflow.executingRunCountMax"])
        }
    }

    private var limits: NodeLimits { node.limits.node }

    func handle(_ effects: [Effect]) {
        runtime.handle(effects)
        for effect in effects {
            losses.record(effect, machine, hosts)
            if case .execute(let id) = effect { claimAtOnce(id) }
            switch effect {
            case .ended(let run): logFailure(of: run)
            case .ownerChanged(let id, let former, _):
                // Runs move between a queue and its live workers all the time.
                let worker = former.isQueue ? machine.run(id)?.owner ?? former : former
                if machine.engine.workers[worker]?.hasEnded != false { node.reconcileSoon() }
            case .completed(let id, _), .cancelRequested(let id), .changed(let id):
                // A parked run may belong to an earlier incarnation, or to a node of the group that it has left.
                if let run = machine.run(id),
                    run.owner == node.id
                        ? run.ownerIncarnation != node.incarnation : id.group != group.id && isStranger(run.owner)
                {
                    node.reconcileSoon()
                }
            case .execute(let id) where lastIndexOfEarlierIncarnations != nil:
                // The delay of a run has ended that an earlier incarnation has started.
                if let run = machine.run(id), run.epoch == 1, run.owner == node.id,
                    run.ownerIncarnation != node.incarnation
                {
                    runtime.willClaim(id, executedThrough: 0)
                }
            default: continue
            }
        }
    }

    func didInstallSnapshot() {
        runtime.replace(machine)
        losses = OwnerLosses()
    }

    /// Executions rest through a freeze, so an aborted split repeats no step. Runs whose turn came meanwhile were passed over.
    func didChangeOwnership() {
        runtime.resumePassedOver()
        node.reconcileSoon()
    }

    private func logFailure(of id: RunID) {
        guard let run = machine.run(id), run.owner == node.id, run.status == .failed || run.status == .timedOut,
            node.clock.wallMilliseconds &- run.endedMilliseconds < Self.recentFailureMilliseconds
        else { return }
        node.log(
            .warning, "a workflow has failed", of: run,
            ["type": "\(run.type)", "status": "\(run.status)", "reason": "\(run.failure.prefix(500))"])
    }

    // MARK: - Owners

    func reconcile(now: Nanoseconds) {
        guard moves.mayPropose else { return }
        readLastIndexOfEarlierIncarnations()
        if !group.isRemoved {
            hosts.announce()
            quarantine.reconcile()
            claimOwnRuns()
            passOnUnregisteredRuns()
        }
        if group.isLeader { reassignRuns(now: now) }
    }

    private func readLastIndexOfEarlierIncarnations() {
        guard node.incarnation > 1, lastIndexOfEarlierIncarnations == nil, !isReadingLastIndex else { return }
        isReadingLastIndex = true
        group.readBarrier { [self] result in
            isReadingLastIndex = false
            // From here on all effects are of later entries.
            guard case .success = result, machine.runtimeEffects.isEmpty else { return }
            lastIndexOfEarlierIncarnations = group.appliedIndex
        }
    }

    /// The new epoch makes the engine refuse whatever an earlier incarnation still has in flight.
    private func claimOwnRuns() {
        guard moves.hasRoom else { return }
        let unclaimed = machine.engine.functions(ownedBy: node.id, limit: limits.claimBatchCountMax) {
            $0 != node.incarnation
        }
        moves.withRuns(unclaimed, of: node.id) { [self] run in
            guard run.ownerIncarnation != node.incarnation else { return }
            // Incarnation 0: the run comes from another node.
            if run.ownerIncarnation != 0, let index = lastIndexOfEarlierIncarnations {
                runtime.willClaim(run.id, executedThrough: index)
            }
            moves.changeOwner(of: run, to: node.id)
        }
    }

    /// A node without the code has started the run for this one.
    private func claimAtOnce(_ id: RunID) {
        guard let run = machine.run(id), run.ownerIncarnation == 0, run.owner == node.id, run.epoch == 1,
            run.status == .running, node.incarnation == 1 || lastIndexOfEarlierIncarnations != nil, moves.mayPropose,
            !moves.contains(id), moves.hasRoom
        else { return }
        moves.changeOwner(of: run, to: node.id)
    }

    private func passOnUnregisteredRuns() {
        // Until the others know what this node lacks, they might pass the runs back.
        guard moves.hasRoom, hosts.isAnnounced || group.members.count == 1 else { return }
        let runs = runtime.unregistered.runs(limit: limits.claimBatchCountMax) {
            !hosts.members(with: $0, version: $1).isEmpty || hosts.workersHave($0, version: $1, in: $2)
        }
        moves.withRuns(runs, of: node.id) { [self] run in
            guard runtime.unregistered.contains(run.id), let host = moves.host(for: run) else { return }
            moves.changeOwner(of: run, to: host, isUnexecuted: true)
        }
    }

    /// A run advances when its owner applies what it has recorded, so the owner has to answer, and its disk has to take the log.
    private func reassignRuns(now: Nanoseconds) {
        // A new leader has to hear from every member first.
        let timeout = Nanoseconds.milliseconds(limits.ownerFailureMilliseconds)
        let hasHeardAll = now >= group.leadingSince + timeout
        let able = group.members.filter { group.failureTime(of: $0) < timeout }
        guard !able.isEmpty else { return }
        for owner in machine.engine.functionOwners
        where owner.isNode && !able.contains(owner) && (hasHeardAll || isStranger(owner)) {
            guard moves.hasRoom else { return }
            let failure = group.failureTime(of: owner)
            moves.withRuns(
                machine.engine.functions(ownedBy: owner, limit: limits.claimBatchCountMax + losses.count), of: owner
            ) { [self] run in
                if isStranger(owner) || mayLose(run, after: failure) {
                    moves.changeOwner(of: run, to: moves.host(for: run) ?? node.id)
                }
            }
        }
    }

    /// The runs that a split has brought belong to nodes of the old group. These are alive, but will never execute them.
    private func isStranger(_ owner: NodeID) -> Bool {
        machine.engine.split != nil && owner.isNode && !group.members.contains(owner)
    }

    /// A run that has lost owners in its present step is moved late: its step may be what blocks or ends them, and would
    /// take down the next one, too. Meanwhile the owner may come back.
    private func mayLose(_ run: WorkflowRun, after failure: Nanoseconds) -> Bool {
        let patience = losses.patience(for: run.id, limits)
        if failure >= patience || !group.isMember(run.owner) { return true }
        if losses.isNew(run.id) {
            node.log(
                .warning,
                "a run stays with its failed owner: it has lost others in the same step, which may block them",
                of: run,
                [
                    "owner": "\(run.owner)", "lost": "\(losses.count(of: run.id))",
                    "movesAfterSeconds": "\(patience / 1_000_000_000)",
                ])
        }
        return false
    }
}
