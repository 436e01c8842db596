import RaftoralBase
import RaftoralRaft
import RaftoralMessages
import RaftoralWorkflow

// Who executes which run. Like the membership, this is brought about by looking at what is: a run whose owner is gone
// gets another one, a run that this node owns from an earlier life is claimed for this one.

extension Node {
    func perform(_ effects: [Effect], of group: RaftGroup) {
        runtimes[group.id]?.handle(effects)
        for effect in effects {
            ownerLosses.record(effect, group.workflows)
            switch effect {
            case .ended(let run):
                resultWaiters.runEnded(run)
                reportEnd(of: run, in: group)
            case .ownerChanged: reconcileAt = 0
            default: continue
            }
        }
    }

    /// Workflow code that has the loop at the moment, as any thread may ask.
    package var loopOccupant: @Sendable () -> LoopOccupant? {
        let occupants = runtimes.map { $0.value.loopOccupant }
        return {
            for occupant in occupants { if let found = occupant() { return found } }
            return nil
        }
    }

    /// Runs that this node owned in an earlier life, or that the leader handed to it, become this life's by a new epoch:
    /// whatever the earlier life still has under way is refused from then on.
    func claimOwnRuns(in group: RaftGroup) {
        guard group.leader != .none, phase == .running, !membership.isRemoved(id), fullDisk(of: group) == nil,
            let machine = group.workflows
        else { return }
        guard group.claimsUnderWay.count < limits.node.claimBatchCountMax else { return }
        let unclaimed = machine.runs(ownedBy: id, except: incarnation, limit: limits.node.claimBatchCountMax)
        for run in unclaimed where !group.claimsUnderWay.contains(run.id) {
            changeOwner(of: run, to: id, incarnation: incarnation, reason: .nodeFailure, in: group)
        }
    }

    /// The leader assigns the runs of nodes that cannot advance them to those that can. A run advances when its owner applies
    /// what it has recorded: the owner has to answer, and its disk has to take the log.
    func reassignRuns(of group: RaftGroup, now: Nanoseconds) {
        guard phase == .running, let machine = group.workflows else { return }
        group.watchLogs(now)
        // A new leader has to hear of everybody first.
        let patience = Nanoseconds.milliseconds(limits.node.ownerFailureMilliseconds)
        guard now >= group.leadingSince + patience, fullDisk(of: group) == nil else { return }
        let able = membership.state.members.map(\.nodeID).filter { failureTime(of: $0, in: group, now) < patience }
        guard !able.isEmpty else { return }
        for owner in machine.owners where !able.contains(owner) {
            guard group.claimsUnderWay.count < limits.node.claimBatchCountMax else { return }
            let failure = failureTime(of: owner, in: group, now)
            for run in machine.runs(ownedBy: owner, limit: limits.node.claimBatchCountMax + ownerLosses.count)
            where !group.claimsUnderWay.contains(run.id) && mayLose(run, after: failure) {
                let successor = able[Int(run.id.index.rawValue % UInt64(able.count))]
                // The successor claims the run for its present life; nobody here knows which that is.
                let life = successor == id ? incarnation : 0
                changeOwner(of: run, to: successor, incarnation: life, reason: .nodeFailure, in: group)
            }
        }
    }

    /// For how long a node has not been able to advance its runs, as far as this leader knows: it is silent, or its disk
    /// takes nothing. One whose loop is blocked by a step writes nothing either, gives signs of life, and keeps its runs.
    private func failureTime(of node: NodeID, in group: RaftGroup, _ now: Nanoseconds) -> Nanoseconds {
        if node == id { return 0 }
        let silence = now - max(lastHeard[node] ?? 0, group.leadingSince)
        return isFit(node) ? silence : max(silence, group.standstill(of: node, now))
    }

    /// A run that has lost owners in its present step is moved late: its step may be what blocks or ends them, and would
    /// take down the next one, too. Meanwhile the owner may come back.
    private func mayLose(_ run: WorkflowRun, after failure: Nanoseconds) -> Bool {
        let patience = ownerLosses.patience(for: run.id, limits.node)
        if failure >= patience || !isMember(run.owner) { return true }
        if ownerLosses.isNew(run.id) {
            log(
                .warning,
                "a run stays with its failed owner: it has lost others in the same step, which may block them",
                of: run,
                [
                    "owner": "\(run.owner)", "lost": "\(ownerLosses.count(of: run.id))",
                    "movesAfterSeconds": "\(patience / 1_000_000_000)",
                ])
        }
        return false
    }

    private func changeOwner(
        of run: WorkflowRun, to owner: NodeID, incarnation: Incarnation, reason: OwnerChangeReason, in group: RaftGroup
    ) {
        let change = Command.OwnerChange(
            run: run.id, oldOwner: run.owner, newOwner: owner, newOwnerIncarnation: incarnation, reason: reason,
            epoch: run.epoch)
        let id = run.id
        group.claimsUnderWay.insert(id)
        log(
            .info, "changing owner", of: run,
            ["from": "\(run.owner)", "to": "\(owner)", "reason": "\(reason)"])
        propose(Command.ownerChange(change).encoded(), to: group) { [unowned group] _ in
            // Whatever the answer: the next look sees what is.
            group.claimsUnderWay.remove(id)
        }
    }

    /// The leader fires what is due. A timer that is fired twice is harmless.
    func fireTimers() {
        for group in groups where group.isLeader {
            guard let machine = group.workflowMachine, let next = machine.nextTimerMilliseconds else { continue }
            let now = stampMilliseconds(for: group)
            guard next <= now, group.timersUnderWay == 0 else { continue }
            for timer in machine.dueTimers(at: now, limit: limits.node.timerBatchCountMax) {
                group.timersUnderWay += 1
                propose(Command.timerFire(timer).encoded(), to: group) { [unowned group] _ in group.timersUnderWay -= 1
                }
            }
        }
    }

    /// The runtime's way to the log.
    func proposeForRuntime(
        _ command: Command, in group: RaftGroup, completion: @escaping (ProposalOutcome) -> Void
    ) {
        // Of these all texts are known to have no NUL.
        let isCheckpoint = if case .checkpoint = command { true } else { false }
        propose(command.encoded(), isCheckpoint ? ProposedCommand(.function(command)) : nil, to: group) { result in
            switch result {
            case .success(.workflow(let answer)): completion(.applied(answer))
            case .success(.undecodable(let reason)): completion(.failed(.outcomeUnknown(reason)))
            case .success(.membership), .success(.execution):
                completion(.failed(.outcomeUnknown("answered by another machine")))
            // It would be too large the next time, too: the run must not try indefinitely.
            case .failure(.tooLarge(let reason)): completion(.applied(.refused(.invalid(reason))))
            case .failure(let failure): completion(.failed(failure))
            }
        }
    }

    /// A snapshot took the place of the machine: effects that lie in between were never seen here.
    func didInstallSnapshot(of group: RaftGroup) {
        // The store has what the snapshot's machine had forgotten only once it has taken the image over.
        group.forgottenAt = group.appliedIndex
        if let machine = group.workflows { runtimes[group.id]?.replace(machine) }
        resultWaiters.recheck()
        runWaiters.recheckAll()
        ownerLosses = OwnerLosses()
        reconcileAt = 0
    }
}
