import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages

// How the commands of group 0 change the workflow groups. Each may be applied late, and more than once.
extension MembershipState {
    /// The groups that a cluster can ever have, with those whose split was aborted.
    static let groupCountMax = 1024
    /// Removed members whose group is kept for the next node at their address. A further one displaces the oldest.
    static let vacancyCountMax = 64

    // MARK: - New groups

    func record(ofRequest requestID: String) -> GroupRecord? {
        requestID.isEmpty ? nil : groups.first { $0.requestID == requestID }
    }

    mutating func add(_ add: MembershipCommand.AddGroup) -> MembershipResult {
        if let known = record(ofRequest: add.requestID) { return .group(known.groupID) }
        if let obstacle = obstacle(toFounding: add.founders) { return .refused(obstacle) }
        let record = GroupRecord(
            groupID: nextGroupID, phase: .serving, founders: add.founders.ordered(), isSettled: true, seed: add.seed,
            firstMilliseconds: add.firstMilliseconds, protocolLevel: protocolLevel, requestID: add.requestID)
        groups.append(record)
        place(record.founders, in: record.groupID)
        return .group(record.groupID)
    }

    mutating func plan(_ plan: MembershipCommand.PlanSplit) -> MembershipResult {
        if let known = record(ofRequest: plan.requestID) { return .group(known.groupID) }
        if let obstacle = obstacle(toSplitting: plan.sourceGroupID) ?? obstacle(toFounding: plan.founders)
            ?? obstacle(toHalving: plan.namespaces)
        {
            return .refused(obstacle)
        }
        let record = GroupRecord(
            groupID: nextGroupID, phase: .planned, sourceGroupID: plan.sourceGroupID, founders: plan.founders.ordered(),
            namespaces: plan.namespaces, protocolLevel: protocolLevel, requestID: plan.requestID)
        groups.append(record)
        return .group(record.groupID)
    }

    private var nextGroupID: GroupID { GroupID((groups.map(\.groupID).max() ?? .firstWorkflows).rawValue + 1) }

    private mutating func place(_ nodes: [NodeID], in group: GroupID) {
        for index in members.indices where nodes.contains(members[index].nodeID) { members[index].group = group }
    }

    func obstacle(toUsing group: GroupID) -> String? {
        guard workflowGroups.contains(group) else {
            return "there is no workflow group \(group): 'raftoral group list' shows the groups"
        }
        guard record(of: group)?.phase == .awaited else { return nil }
        return "group \(group) waits for its data: restore or recover its first node"
    }

    func obstacle(toSplitting source: GroupID) -> String? {
        guard let open = plan(from: source) else { return obstacle(toUsing: source) }
        let remedy = open.phase == .planned ? ", or run 'raftoral group abort \(open.groupID)'" : ""
        return "the split of group \(source) into group \(open.groupID) has not ended: wait for it\(remedy)"
    }

    /// Open plans count too, because several groups may halve one namespace at a time.
    private func obstacle(toHalving places: [NamespacePlace]) -> String? {
        var shards: [UInt32: Set<UInt64>] = [:]
        for place in claims.flatMap(\.namespaces) + groups.filter({ $0.phase == .planned }).flatMap(\.namespaces) {
            shards[place.number, default: [0]].insert(place.hashRange.first)
        }
        return places.first { !$0.keptHashRange.isWhole && shards[$0.number]?.count ?? 1 >= HashRange.shardCountMax }
            .map {
                "the namespace '\($0.name)' has \(HashRange.shardCountMax) shards, which is all that it may have: "
                    + "put further workflows into another namespace"
            }
    }

    private func obstacle(toFounding founders: [NodeID]) -> String? {
        guard groups.count + 1 < Self.groupCountMax else {
            return "the cluster has used all \(Self.groupCountMax) group ids: put further namespaces into its groups"
        }
        guard !founders.isEmpty, Set(founders).count == founders.count else { return "name each node once" }
        if let reader = members.first(where: { $0.isNonVoter && founders.contains($0.nodeID) }) {
            return "node \(reader.nodeID) runs with --non-voter, and the first nodes of a group vote: name another"
        }
        // Each founder derives the group's first state, and another release may derive another one.
        if let newer = members.first(where: { $0.protocolLevel > protocolLevel && founders.contains($0.nodeID) }) {
            return "node \(newer.nodeID) runs a newer release than other members: finish the upgrade first"
        }
        return founders.compactMap { obstacle(toTaking: $0) }.first
    }

    /// Why no group can take this node.
    func obstacle(toTaking node: NodeID) -> String? {
        guard let member = members.first(where: { $0.nodeID == node }) else {
            return "there is no node \(node) in the cluster: 'raftoral group list' shows the spare nodes"
        }
        guard member.isSpare else {
            return "node \(node) is in group \(member.group): name a node that has joined with --spare"
        }
        if let plan = plan(ofNode: node) {
            return "node \(node) is reserved until the split of group \(plan.sourceGroupID) has ended: name another"
        }
        guard member.protocolLevel > 0 else { return "node \(node) has not completed its start: wait for it" }
        guard member.successorNodeID == .none, !members.contains(where: { $0.successorNodeID == node }) else {
            return "node \(node) shares its address with another member: wait until one has replaced the other"
        }
        return nil
    }

    // MARK: - Splits

    mutating func decide(_ decision: MembershipCommand.DecideSplit) -> MembershipResult {
        guard let index = groups.firstIndex(where: { $0.groupID == decision.groupID && $0.phase == .planned }) else {
            return .done
        }
        guard decision.isCommitted else {
            abortPlans(because: decision.abortReason) { $0.groupID == decision.groupID }
            return .done
        }
        groups[index].phase = .serving
        place(groups[index].founders, in: decision.groupID)
        keep(NamespaceClaims(groupID: decision.groupID, namespaces: groups[index].namespaces))
        return .done
    }

    mutating func abortPlans(because reason: String, where isAffected: (GroupRecord) -> Bool) {
        for index in groups.indices where groups[index].phase == .planned && isAffected(groups[index]) {
            groups[index].phase = .aborted
            groups[index].abortReason = reason
        }
    }

    mutating func settle(_ plan: GroupID) -> MembershipResult {
        for index in groups.indices where groups[index].groupID == plan && groups[index].phase != .planned {
            groups[index].isSettled = true
            // The record stays permanently, because a founder may return at any time, and has to learn the outcome.
            if groups[index].phase == .aborted { groups[index].namespaces = [] }
        }
        return .done
    }

    // MARK: - Removals

    func obstacle(toRetiring group: GroupID) -> String? {
        guard group != .firstWorkflows else {
            return "group 1 cannot be removed, because it registers the namespaces of all groups"
        }
        return obstacle(toSplitting: group)
            ?? (record(of: group)?.isSettled == true
                ? nil : "the split that has made group \(group) has not ended: wait for it")
    }

    /// The record stays, because a group that is recovered from old data has to learn the outcomes of its splits.
    mutating func retire(_ removal: MembershipCommand.RemoveGroup) -> MembershipResult {
        let id = removal.groupID
        if record(of: id)?.phase == .removed { return .done }
        if let obstacle = obstacle(toRetiring: id) { return .refused(obstacle) }
        for index in groups.indices where groups[index].groupID == id {
            (groups[index].phase, groups[index].removedMilliseconds) = (.removed, removal.milliseconds)
        }
        place(members(of: id).map(\.nodeID), in: .spare)
        for index in vacancies.indices where vacancies[index].group == id { vacancies[index].group = .spare }
        claims.removeAll { $0.groupID == id }
        return .done
    }

    // MARK: - The map

    mutating func publish(_ list: MembershipCommand.PublishNamespaces) -> MembershipResult {
        guard list.groupID != .spare, group(ofNode: list.nodeID) == list.groupID,
            list.appliedIndex >= claims(of: list.groupID)?.appliedIndex ?? 0
        else { return .done }
        keep(NamespaceClaims(groupID: list.groupID, appliedIndex: list.appliedIndex, namespaces: list.namespaces))
        return .done
    }

    private mutating func keep(_ new: NamespaceClaims) {
        claims = (claims.filter { $0.groupID != new.groupID } + [new]).ordered { $0.groupID < $1.groupID }
    }

    // MARK: - Members

    mutating func assign(_ node: NodeID, to target: GroupID) -> MembershipResult {
        if let obstacle = obstacle(toUsing: target) { return .refused(obstacle) }
        if group(ofNode: node) == target { return .done }
        if let obstacle = obstacle(toTaking: node) { return .refused(obstacle) }
        place([node], in: target)
        return .done
    }

    /// A node keeps the flags of its first start, so `--spare` does not keep it from returning to its group after a lost disk.
    func group(ofJoiner add: MembershipCommand.Add) -> GroupID {
        if add.groupID != 0 { return add.groupID }
        let former = (vacancies + members).last { $0.address == add.address }
        return former?.group ?? (add.isSpare ? .spare : .firstWorkflows)
    }

    func obstacle(toJoining add: MembershipCommand.Add) -> String? {
        let target = group(ofJoiner: add)
        if target == .spare, add.groupID == 0 { return nil }
        if let obstacle = obstacle(toUsing: target) { return obstacle }
        return members.first { $0.address == add.address && !$0.isSpare && $0.group != target }.map {
            "\(add.address) is the address of node \($0.nodeID) of group \($0.group), not of group \(target): "
                + "remove that node first, or use another address"
        }
    }

    /// A group keeps a node that can vote.
    func obstacle(toRemoving member: MembershipRecord) -> String? {
        guard !member.isSpare, !isUndivided,
            !members(of: member.group).contains(where: { $0.nodeID != member.nodeID && !$0.isNonVoter })
        else { return nil }
        return "group \(member.group) would have no voter without node \(member.nodeID): "
            + "start another node with --group \(member.group) first"
            + (member.group == .firstWorkflows ? "" : ", or run 'raftoral group remove \(member.group)'")
    }

    mutating func keepVacancy(of member: MembershipRecord) {
        var vacancy = MembershipRecord(address: member.address)
        vacancy.group = member.group
        vacancies =
            Array(vacancies.filter { $0.address != member.address }.suffix(Self.vacancyCountMax - 1)) + [vacancy]
    }

    // MARK: - Refounding

    func obstacle(toRefounding target: GroupID, from origin: String) -> String? {
        guard workflowGroups.contains(target) else { return obstacle(toUsing: target) }
        let record = record(of: target)
        // A first attempt may have got its id, and then have lost its directory.
        let hasRun = members(of: target).contains { $0.protocolLevel > 0 }
        if let record, record.phase == .awaited || !hasRun && !origin.isEmpty, record.origin == origin { return nil }
        if let record, record.phase == .awaited {
            return "group \(target) waits for the data of \(record.origin), and this is of \(origin): "
                + "use the backup or the cluster that the first node came from"
        }
        if origin == clusterID { return nil }
        return "this data is of \(origin), and group \(target) has gone on in cluster \(clusterID): "
            + "to add a node to it, start an empty one with --group \(target)"
    }

    /// Leaves the group serving and without members.
    mutating func expelMembers(of target: GroupID) {
        let former = members(of: target).map(\.nodeID)
        members.removeAll { former.contains($0.nodeID) }
        removedNodeIDs = (removedNodeIDs + former).ordered()
        expelledNodeIDs += former
        abortPlans(because: "group \(target) was recovered") { $0.sourceGroupID == target }
        for index in groups.indices where groups[index].groupID == target { groups[index].phase = .serving }
        for index in claims.indices where claims[index].groupID == target { claims[index].appliedIndex = 0 }
    }
}
