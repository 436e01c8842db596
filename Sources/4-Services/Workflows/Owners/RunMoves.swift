import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime

/// Proposes that Swift runs leave their owners, a bounded number at a time. Whatever the answer, the next pass sees the state.
final class RunMoves {
    private let group: any Group
    private let node: NodeContext
    private let machine: EngineMachine
    private let hosts: CodeHosts
    /// Runs that are being fetched, or for which this node has proposed another owner.
    private var inFlight: Set<RunID> = []

    init(_ group: any Group, _ machine: EngineMachine, _ hosts: CodeHosts) {
        self.group = group
        node = group.node
        self.machine = machine
        self.hosts = hosts
    }

    var mayPropose: Bool {
        node.phase == .running && group.leader != .none && group.takesCommands && !machine.engine.awaitsCommit
    }

    var hasRoom: Bool { inFlight.count < node.limits.node.claimBatchCountMax }

    func contains(_ id: RunID) -> Bool { inFlight.contains(id) }

    /// A member that has the run's code, or else the workers of its namespace. Nil: nobody has it.
    func host(for run: WorkflowRun) -> NodeID? {
        let members = hosts.members(with: run.type, version: run.version)
        guard members.isEmpty else { return members[Int(run.id.index.rawValue % UInt64(members.count))] }
        let namespace = machine.engine.run(run.id.index)?.state.namespace
        return namespace.map { hosts.workersHave(run.type, version: run.version, in: $0) } == true ? .anyWorker : nil
    }

    /// Gives `body` those of the runs that the owner still has, at once or when they have been fetched.
    func withRuns(_ ids: [RunID], of owner: NodeID, _ body: @escaping (WorkflowRun) -> Void) {
        func visit(_ ids: [RunID]) {
            for id in ids where !inFlight.contains(id) && !machine.needsFetch(id) {
                guard let run = machine.run(id) else {
                    machine.engine.dropOwner(of: id, owner)
                    // After a split, many such runs may stand before those that need an owner.
                    if machine.engine.split != nil { node.reconcileSoon() }
                    continue
                }
                if run.owner == owner, run.status == .running { body(run) }
            }
        }
        visit(ids)
        let missing = ids.filter { machine.needsFetch($0) && !inFlight.contains($0) }
        guard !missing.isEmpty else { return }
        inFlight.formUnion(missing)
        machine.fetch(missing) { [self] in
            inFlight.subtract(missing)
            if node.phase == .running { visit(missing) }
        }
    }

    /// - Parameter owner: a node, or `anyWorker`.
    func changeOwner(of run: WorkflowRun, to owner: NodeID, isUnexecuted: Bool = false) {
        let (id, trouble) = (run.id, machine.engine.run(run.id.index)?.trouble.current)
        let isUnexecuted = isUnexecuted || trouble?.failureType == RunTrouble.notBegun
        inFlight.insert(id)
        node.log(
            run.epoch == 1 && run.ownerIncarnation == 0 || !run.owner.isNode ? .debug : .info, "changing owner",
            of: run,
            [
                "from": "\(run.owner)", "to": owner.isNode ? "\(owner)" : "workers",
                "reason": "\(OwnerChangeReason.nodeFailure)",
            ])
        guard owner.isNode else {
            let move = ExecutionCommand.MoveRun(run: id.index, epoch: run.epoch, isUnexecuted: isUnexecuted)
            return group.propose(.moveRun(move)) { [self] _ in inFlight.remove(id) }
        }
        // Another node claims the run for its present incarnation itself.
        let change = Command.OwnerChange(
            run: id, oldOwner: run.owner, newOwner: owner, newOwnerIncarnation: owner == node.id ? node.incarnation : 0,
            reason: .nodeFailure, epoch: run.epoch, isUnexecuted: isUnexecuted)
        group.propose(.ownerChange(change)) { [self] _ in inFlight.remove(id) }
    }
}
