import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages
import RaftoralWorkflow

// The limits that decide what a command does are a part of a group's state, so that all replicas go by the same ones
// whatever their configurations say. The node that leads the group brings them to those of its own configuration.

extension Node {
    /// Has the group follow the rules of the cluster's protocol level, once every member knows them.
    func reconcileRules(of group: RaftGroup) {
        let level = membership.state.protocolLevel
        guard phase == .running, !group.isChangingSettings, level >= Version.rulesLevel,
            let rules = group.executions?.rules, rules.level < level
        else { return }
        group.isChangingSettings = true
        propose(.raiseLevel(.init(level: level)), to: group) { [unowned group] _ in group.isChangingSettings = false }
    }

    func reconcileSettings(of group: RaftGroup) {
        guard phase == .running, !group.isChangingSettings, let machine = group.workflowMachine,
            membership.state.protocolLevel >= Version.settingsLevel, !machine.goesBy(limits.workflow)
        else { return }
        log(.info, "changing the limits of a group to those of this node", ["group": "\(group.id)"])
        let settings = MachineSettings(
            limits.workflow, requestKey: SipKey(low: random.next(), high: random.next()))
        group.isChangingSettings = true
        let command = Command.settings(Command.Settings(encoded: settings.encoded()))
        propose(command.encoded(), to: group) { [unowned group] _ in
            // Whatever the answer: the next look sees what is.
            group.isChangingSettings = false
        }
    }
}
