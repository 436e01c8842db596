import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralStorage

/// What group 0 answered.
enum MembershipResult: Equatable, Sendable {
    case added(NodeID)
    case group(GroupID)
    case done
    /// The text says why, and what to do.
    case refused(String)
    case idInUse(NodeID)
    case unknownNode(NodeID)
    case lastNode
    case lastVoter
    case idsExhausted
    case protocolTooOld(needed: UInt32)
}

/// Group 0: who is in the cluster, under which address and in which group, and which ids are spent.
///
/// Ids are assigned here, in log order, so that two nodes that join at the same moment get different ones, and an id
/// is never used twice, not even after its node was removed.
final class MembershipMachine: StateMachine {
    static let highestAssignableID = NodeID(1 << 48)
    /// How far the highest id that a joining node knows may be above the highest assigned one, and still count.
    static let heardIDDistanceMax: UInt64 = 1024

    private(set) var state: MembershipState {
        didSet { (addresses, namespaces, isUndivided) = (FlatMap(), nil, state.isUndivided) }
    }
    /// As that of the state, for paths that every call or message takes.
    private(set) var isUndivided = true
    private var namespaces: NamespaceMap?
    /// Addresses of members as they were asked for, read from their texts: every message to a peer asks.
    private var addresses = FlatMap<NodeID, HostPort>()
    var injectedBugs: InjectedBugs = []

    init(_ state: MembershipState = MembershipState()) {
        self.state = state
        isUndivided = state.isUndivided
    }

    init(clusterID: String, firstNode: NodeID, address: String, groups: [GroupID]) {
        state = MembershipState(
            clusterID: clusterID, highestNodeID: firstNode,
            members: [MembershipRecord(nodeID: firstNode, address: address)], groupIDs: groups, protocolLevel: 1)
    }

    /// Gets the result of this node's command.
    final class Proposal { var result: MembershipResult? }

    func apply(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, proposal: AnyObject?) -> Bool {
        guard let command = try? MembershipCommand(decoding: Array(payload)) else { return true }
        let result = apply(command)
        (proposal as? Proposal)?.result = result
        return true
    }

    func apply(_ command: MembershipCommand) -> MembershipResult {
        switch command {
        case .add(let add): return self.add(add)
        case .remove(let remove): return self.remove(remove.nodeID, keepsVacancy: remove.keepsVacancy)
        case .setAddress(let change):
            guard let index = state.members.firstIndex(where: { $0.nodeID == change.nodeID }) else {
                return .unknownNode(change.nodeID)
            }
            state.members[index].address = change.address
            if change.protocolLevel > 0 { state.members[index].protocolLevel = change.protocolLevel }
            if rules.hasSuccessors { state.members[index].isNonVoter = change.isNonVoter }
            if rules.hasGroups { state.members[index].givenZone = change.zone }
            if change.successorNodeID == state.members[index].successorNodeID { dropSuccessor(at: index) }
            raiseProtocolLevel()
            return .done
        case _ where !rules.hasGroups: return .refused(ClusterService.groupsRefusal)
        case .addGroup(let add): return state.add(add)
        case .planSplit(let plan): return state.plan(plan)
        case .decideSplit(let decision): return state.decide(decision)
        case .settleSplit(let settled): return state.settle(settled.groupID)
        case .publishNamespaces(let list): return state.publish(list)
        case .refoundGroup(let refounding): return refound(by: refounding.member, from: refounding.origin)
        case .removeGroup(let removal): return state.retire(removal)
        case .assignNode(let assignment): return state.assign(assignment.nodeID, to: assignment.groupID)
        }
    }

    private func refound(by first: MembershipCommand.Add, from origin: String) -> MembershipResult {
        if hasJoined(first.requestID) { return add(first) }
        if let obstacle = state.obstacle(toRefounding: first.groupID, from: origin) { return .refused(obstacle) }
        let before = state
        state.expelMembers(of: first.groupID)
        let result = add(first)
        if case .added = result { return result }
        state = before
        return result
    }

    func hasJoined(_ requestID: String) -> Bool {
        !requestID.isEmpty && state.members.contains { $0.requestID == requestID }
    }

    /// A successor that has run and still has the address is replaced in turn. One that never came is dropped as such.
    private func dropSuccessor(at index: Int) {
        let kept = state.members[index]
        state.members[index].successorNodeID = .none
        let other = state.members.firstIndex {
            $0.nodeID == kept.successorNodeID && $0.address == kept.address && $0.protocolLevel > 0
        }
        if let other { state.members[other].successorNodeID = kept.nodeID }
    }

    private func add(_ add: MembershipCommand.Add) -> MembershipResult {
        // The same request again, for example because its answer was lost: the same id.
        if !add.requestID.isEmpty, let index = state.members.firstIndex(where: { $0.requestID == add.requestID }) {
            // The joiner may have moved meanwhile. Once it is there, it announces its address itself.
            if state.members[index].protocolLevel == 0 { state.members[index].address = add.address }
            return .added(state.members[index].nodeID)
        }
        guard max(1, add.protocolLevel) >= state.protocolLevel else {
            return .protocolTooOld(needed: state.protocolLevel)
        }
        if rules.hasGroups, let obstacle = state.obstacle(toJoining: add) { return .refused(obstacle) }
        var id = add.nodeID == .none ? nextID(above: add.aboveNodeID) : add.nodeID
        if injectedBugs.contains(.reusesNodeIDs), let free = state.removedNodeIDs.popLast() { id = free }
        guard id <= Self.highestAssignableID else { return .idsExhausted }
        guard member(id) == nil, !state.removedNodeIDs.contains(id) else { return .idInUse(id) }
        state.highestNodeID = max(state.highestNodeID, id)
        for index in state.members.indices where rules.hasSuccessors && state.members[index].address == add.address {
            state.members[index].successorNodeID = id
            let former = state.members[index].nodeID
            state.abortPlans(because: "node \(former) has lost its data") { $0.founders.contains(former) }
        }
        var record = MembershipRecord(
            nodeID: id, address: add.address, requestID: add.requestID,
            isNonVoter: rules.hasSuccessors && add.isNonVoter)
        if rules.hasGroups {
            record.givenZone = add.zone
            record.group = state.group(ofJoiner: add)
            state.vacancies.removeAll { $0.address == add.address }
        }
        state.members.append(record)
        state.members = state.members.ordered { $0.nodeID < $1.nodeID }
        return .added(id)
    }

    /// What a joiner heard elsewhere counts only when it is near to what the log says: one lying answer must not
    /// spend the whole range of ids.
    private func nextID(above heard: NodeID) -> NodeID {
        let highest = state.highestNodeID
        let floor = heard.rawValue <= highest.rawValue + Self.heardIDDistanceMax ? max(highest, heard) : highest
        return NodeID(floor.rawValue + 1)
    }

    private func remove(_ node: NodeID, keepsVacancy: Bool) -> MembershipResult {
        guard let index = state.members.firstIndex(where: { $0.nodeID == node }) else {
            // Asked again, because the answer was lost.
            return isRemoved(node) ? .done : .unknownNode(node)
        }
        guard state.members.count > 1 else { return .lastNode }
        guard state.members.contains(where: { $0.nodeID != node && !$0.isNonVoter }) else { return .lastVoter }
        if let obstacle = state.obstacle(toRemoving: state.members[index]) { return .refused(obstacle) }
        let former = state.members.remove(at: index)
        if keepsVacancy, rules.hasGroups { state.keepVacancy(of: former) }
        state.abortPlans(because: "node \(node) was removed") { $0.founders.contains(node) }
        state.removedNodeIDs.append(node)
        state.removedNodeIDs = state.removedNodeIDs.ordered()
        raiseProtocolLevel()
        return .done
    }

    /// To what every member that has been there knows. It never falls: what was written at a level stays in the logs.
    private func raiseProtocolLevel() {
        let known = state.members.map(\.protocolLevel).filter { $0 > 0 }.min() ?? 0
        state.protocolLevel = max(state.protocolLevel, known)
    }

    var rules: ClusterRules { state.rules }

    /// The node's workflow group was refounded without it.
    func isExpelled(_ node: NodeID) -> Bool { state.expelledNodeIDs.contains(node) }

    func isMember(_ node: NodeID) -> Bool { state.members.contains { $0.nodeID == node } }

    func member(_ node: NodeID) -> MembershipRecord? { state.members.first { $0.nodeID == node } }

    func address(of node: NodeID) -> HostPort? {
        if let known = addresses[node] { return known }
        let address = member(node).flatMap { HostPort($0.address) }
        addresses[node] = address
        return address
    }

    func isRemoved(_ node: NodeID) -> Bool { state.removedNodeIDs.contains(node) }

    func group(ofNamespace name: String) -> GroupID { namespaceMap.group(ofNamespace: name) }

    func group(ofNamespace number: UInt32) -> GroupID { namespaceMap.group(ofNamespace: number) }

    var namespaceMap: NamespaceMap {
        if let namespaces { return namespaces }
        let map = NamespaceMap(state.claims)
        namespaces = map
        return map
    }

    // MARK: - Storing

    var newestMilliseconds: Int64 { 0 }
    /// A command that is applied twice changes nothing the second time.
    var recognisedProposalCount: UInt64 { .max }
    var wantsStoring: Bool { false }

    func fill(_ batch: inout StateBatch) { batch.blob = state.encoded() }

    var preparation: @Sendable (StoredState) throws -> PreparedState {
        { stored in
            guard let blob = stored.blob else { throw ImpossibleContent("no membership") }
            return PreparedState(try MembershipState(decoding: blob))
        }
    }

    func take(_ prepared: PreparedState) {
        guard let state = prepared.content as? MembershipState else {
            invariantBroken("it was prepared for this group")
        }
        self.state = state
    }

    func restore(snapshotFile: [UInt8]) throws(MalformedBytes) {
        do { state = try MembershipState(decoding: snapshotFile) } catch {
            throw MalformedBytes(offset: 0, expected: "a membership (\(error.description))")
        }
    }

    func begin(level: UInt32, milliseconds: Int64, random: inout SeededRandom) { state.protocolLevel = level }
}

extension LocalGroup {
    /// For group 0.
    func propose(_ command: MembershipCommand, completion: @escaping (Result<MembershipResult, CommandError>) -> Void) {
        let proposal = MembershipMachine.Proposal()
        replicate(command.encoded(), proposal, byteCountMax: node.limits.node.commandByteCountMax) { outcome in
            completion(outcome.flatMap { proposal.result.map { .success($0) } ?? .failure(.unreadable) })
        }
    }
}
