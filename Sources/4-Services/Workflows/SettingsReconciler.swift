import RaftoralBase
import RaftoralCluster
import RaftoralEngine

/// The limits and rules that decide what a command does are a part of a group's state, so that all replicas use the same ones. The
/// leader brings the limits to those of its own configuration, and the rules to the cluster's protocol level.
final class SettingsReconciler: GroupService {
    private let group: any Group
    private let machine: EngineMachine
    private let job: LeaderJob

    init(_ group: any Group, _ machine: EngineMachine) {
        self.group = group
        self.machine = machine
        job = LeaderJob(group)
    }

    /// Events have it as the id of the namespace `default`. A restored cluster has a new one.
    private var lacksClusterID: Bool {
        let (engine, id) = (machine.engine, group.node.clusterID)
        return engine.rules.fillsAllFields && !id.isEmpty && engine.namespaces.defaultID ?? id != id
    }

    func reconcile(now: Nanoseconds) {
        let (node, engine, level) = (group.node, machine.engine, group.protocolLevel)
        guard job.leads, node.phase == .running, level >= Version.engineLevel else { return }
        if !engine.uses(node.limits.workflow), let attempt = job.begin() {
            node.log(.info, "changing the limits of a group to those of this node", ["group": "\(group.id)"])
            let key = SipKey(low: node.random.next(), high: node.random.next())
            let settings = MachineSettings(node.limits.workflow, requestKey: key)
            group.propose(.settings(.init(encoded: settings.encoded()))) { _ in attempt.end() }
        } else if level >= Version.rulesLevel, engine.rules.level < level || lacksClusterID, engine.formerRuns == nil,
            let attempt = job.begin()
        {
            group.propose(.raiseLevel(level: level, clusterID: node.clusterID)) { _ in attempt.end()
            }
        }
    }
}
