import RaftoralBase
import RaftoralMessages

// What a status with `allGroups` says about zones, spare nodes and several groups.
extension ClusterStatusResponse {
    package var isUndivided: Bool { groups.count <= 2 && members.allSatisfy { $0.group == .firstWorkflows } }

    package var workflowGroups: [GroupID] {
        let planned = members.filter(\.isSpare).map(\.plannedGroupID)
        return Set(groups.map(\.groupID) + members.map(\.group)).subtracting([.membership, .spare] + planned).ordered()
    }

    package func leader(of group: GroupID) -> NodeID { groups.first { $0.groupID == group }?.leaderNodeID ?? .none }

    /// If no node of the group has answered, these are the members that may vote.
    package func voters(of group: GroupID) -> [NodeID] {
        let replicas = groups.first { $0.groupID == group }?.replicas ?? []
        guard replicas.isEmpty, !isUndivided else { return replicas.filter(\.isVoter).map(\.nodeID) }
        return members.filter { $0.group == group && !$0.isSpare && !$0.isNonVoter }.map(\.nodeID)
    }

    package func placement(of member: ClusterMember) -> String {
        let spare = member.plannedGroupID == 0 ? "spare" : "spare, joins group \(member.plannedGroupID)"
        let group = isUndivided ? [] : [member.isSpare ? spare : "group \(member.group)"]
        return (group + (member.givenZone.isEmpty ? [] : ["zone \(member.givenZone)"])).joined(separator: ", ")
    }

    /// With fewer than three zones, the loss of one stops a group wherever its nodes are.
    package var zoneAdvice: [String] {
        guard Set(members.map(\.zone)).count >= 3 else { return [] }
        return workflowGroups.compactMap { group in
            let ids = voters(of: group)
            let zones = members.filter { ids.contains($0.nodeID) }.map(\.zone)
            guard zones.count >= 3,
                let crowded = zones.first(where: { zone in 2 * zones.count { $0 == zone } > zones.count })
            else { return nil }
            return
                "Group \(group) stops if zone \(crowded) fails: replace one of its nodes there by one in another zone."
        }
    }

    func judgeGroups(in report: inout ClusterReport, silent: [ClusterMember], _ attendance: Attendance) {
        let answering = attendance.running
        func margin(_ group: GroupID) -> Int {
            attendance.margin(of: group, voters: voters(of: group))
        }
        let stopped = (workflowGroups + [.membership]).filter {
            margin($0) < 0 || !answering.contains(leader(of: $0)) || attendance.stalledGroups.contains($0)
        }
        for group in stopped {
            if margin(group) >= 0, voters(of: group).allSatisfy(attendance.refusing.contains) {
                report.verdict += " Group \(group) refuses node \(nodeID), so calls between the groups fail."
                continue
            }
            let effect =
                group == .membership ? "nodes and groups cannot be changed" : "its workflows cannot make progress"
            let lost = silent.filter { voters(of: group).contains($0.nodeID) }
            let lack = attendance.stalledGroups.contains(group) ? "majority that stores anything" : "leader"
            report.verdict += " Group \(group) has no \(margin(group) < 0 ? "majority" : lack), so \(effect)."
            guard margin(group) < 0 else { continue }
            report.lacksMajority = true
            report.notes.append(
                lost.isEmpty
                    ? "Group \(group) awaits its first node: restore or recover it with --join."
                    : "For group \(group), bring back \(-margin(group)) of these: \(names(lost)). If they run, node \(nodeID) is cut off from them. If they are lost for good, see 'raftoral cluster recover'."
            )
        }
        let named = stopped.filter { margin($0) < 0 }.flatMap(voters(of:))
        report.notes += notes(on: silent.filter { !named.contains($0.nodeID) }, attendance)
        report.health =
            stopped.contains { $0 != .membership }
            ? .down : stopped.isEmpty && silent.isEmpty && attendance.isFlawless ? .well : .warning
        guard report.health != .down else { return }
        let weak = workflowGroups.filter { margin($0) == 0 }
        for group in weak { report.verdict += " Group \(group) stops if it loses a node." }
        if weak.isEmpty { report.verdict += " Each workflow group tolerates the loss of a node." }
    }
}
