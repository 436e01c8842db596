import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages

/// The limits and rules that decide what a command does are a part of a group's state, so that all replicas use the same ones. The
/// leader brings the limits to those of its own configuration, and the rules to the cluster's protocol level.
final class SettingsReconciler: GroupService {
    private let group: any Group
    private let machine: EngineMachine
    /// No `LeaderJob`, because those rest below the floor.
    private var isProposing = false

    init(_ group: any Group, _ machine: EngineMachine) {
        self.group = group
        self.machine = machine
    }

    /// Events have it as the id of the namespace `default`. A restored cluster has a new one.
    private var lacksClusterID: Bool {
        let (engine, id) = (machine.engine, group.node.clusterID)
        return !id.isEmpty && engine.namespaces.defaultID ?? id != id
    }

    func reconcile(now: Nanoseconds) {
        let (node, engine, level) = (group.node, machine.engine, group.protocolLevel)
        guard group.isLeader, node.phase == .running, !group.awaitsUpgrade, !isProposing else { return }
        if !engine.uses(node.limits.workflow) {
            isProposing = true
            node.log(.info, "changing the limits of a group to those of this node", ["group": "\(group.id)"])
            let key = SipKey(low: node.random.next(), high: node.random.next())
            let settings = MachineSettings(node.limits.workflow, requestKey: key)
            group.propose(.settings(.init(encoded: settings.encoded()))) { [self] _ in isProposing = false }
        } else if engine.rules.isBehind(level) || lacksClusterID, engine.formerRuns == nil {
            isProposing = true
            group.propose(.raiseLevel(level: level, clusterID: node.clusterID)) { [self] _ in isProposing = false }
        }
    }
}

extension EngineMachine {
    package func leadsToFloor(_ payload: ArraySlice<UInt8>) -> Bool {
        switch ProposedCommand.Content(payload) {
        case .own(.settings)?, .execution(.adoptFunctions, _, _, _)?, .execution(.raiseLevel, _, _, _)?: true
        default: false
        }
    }
}
