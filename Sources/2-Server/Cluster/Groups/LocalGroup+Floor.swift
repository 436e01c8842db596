import RaftoralBase

// Below `Version.floorLevel` a node only applies its log, and serves the membership and backups. Three gates ensure that: the router
// holds or refuses calls, `obstacle(toProposing:)` refuses commands, and no job of a leader runs (`Group.isInCharge`).
//
// While the cluster is below the floor, the node adds no command to a workflow group, so its former program can take over again.
// Once all members are upgraded, each leader proposes what raises the level of its group.
extension LocalGroup {
    var awaitsUpgrade: Bool { membership.rules.awaitsUpgrade }

    var isBelowFloor: Bool { id != .membership && (awaitsUpgrade || raft.machine.isBelowFloor) }

    var upgradeAdvice: String? { awaitsUpgrade ? membership.upgradeAdvice(for: node.id) : nil }

    var clusterFloor: String? {
        guard awaitsUpgrade else { return nil }
        if membership.members.isEmpty { return "node \(node.id) has not caught up" }
        return upgradeAdvice ?? "the cluster is raising its protocol level"
    }

    /// A node without a workflow group of its own only forwards calls, and has no state that could rise.
    var groupFloor: String? {
        guard isBelowFloor else { return nil }
        if let clusterFloor { return clusterFloor }
        guard servesOwnGroup else { return nil }
        return appliedIndex > 0 ? "group \(id) is raising its protocol level" : "group \(id) has not caught up"
    }

    /// The entries of the fence pass once the cluster is upgraded, because the leader may need its lease to raise the level.
    func floor(against payload: ArraySlice<UInt8>) -> String? {
        guard let reason = groupFloor else { return nil }
        return !awaitsUpgrade && (FenceEntry(payload) != nil || raft.machine.leadsToFloor(payload)) ? nil : reason
    }
}
