import RaftoralBase
import RaftoralMessages

/// Which instance of each node takes part, as far as one member knows, and whether another one may.
///
/// A node's data directory can be copied. Two processes that run from copies of one directory, or one that runs from an
/// older copy, would acknowledge and vote as one node, and so lose what it had acknowledged. Nothing that an instance sends
/// counts until a member has admitted it.
///
/// What a member knows: the instance that took part last, and up to where the node has acknowledged committed entries. A
/// node raises its incarnation durably before it serves, and keeps what it acknowledges. So an instance of a node that was
/// not copied is always the newest one, and its log always reaches that far.
///
/// What a member does with a new instance:
///
/// - It has a lower incarnation than the known instance, or the same one with another token: the member refuses it.
/// - It has a log that ends before the last committed entry that the node is known to have acknowledged: the member
///   refuses it.
/// - It arrives while another instance has an open stream: the member sends two PINGs to the other one. If that
///   answers, the new one is refused. Without an answer within 1 s, the other one loses its stream.
/// - Otherwise: the member admits it.
///
/// - Before a node serves, it asks all members that it can reach (`StartHandshake`). One refusal ends it. A member that
///   was unreachable at that time refuses the node's stream until the node has called its `Handshake`.
/// - An admitted instance counts as known only when it opens a stream, which it does after all reachable members have
///   answered. Otherwise a member that knows nothing yet could admit a copy, and later refuse the original.
/// - Any member can decide after a power cut. Twice a second, a leader sends the members what has changed: which
///   instances take part, and up to which index each has acknowledged committed entries. Members store this in the file
///   `instances`, at most every 2 s, and at once for a new instance. Clients' writes do not wait for it.
/// - Instances are known without a leader, too, because all nodes keep streams to the voters.
/// - `--repair-from-peers` is refused while the original runs, because it would remove the original from the cluster.
///   On a bad network the original may answer too late. So the leader removes a node that repairs itself only after 2 s
///   without a message from it.
/// - Members cannot detect what none of them knows: acknowledgements of the last 2 s before a power cut, or a vote
///   after which the node has acknowledged nothing.
/// - A copy that starts while its original is unreachable replaces it, if it has everything that the members know of.
///   The original then ends.
struct PeerInstances {
    /// Whether another instance of the node has a stream to this member.
    enum Contact {
        case none
        /// It has, and may be gone all the same.
        case unproven
        /// It has answered since the new instance came.
        case proven
    }

    enum Judgement: Equatable {
        case admitted
        /// Find out whether the other instance answers, then judge again.
        case probe
        case refused(HandshakeVerdict, reason: String)
    }

    /// By node. Positions: up to where it has acknowledged committed entries. Incarnation 0: no instance is known.
    private(set) var known = FlatMap<NodeID, NodeInstance>()
    /// Those that were admitted and have not opened a stream yet. They do not count as known: another member may refuse
    /// them, and the original must not be refused because of a copy.
    private var admitted = FlatMap<NodeID, NodeInstance>()
    /// Rises with every change of `known`.
    private(set) var version: UInt64 = 1
    /// The version of the last change that concerns the nodes of other workflow groups.
    private(set) var sharedVersion: UInt64 = 1
    var injectedBugs: InjectedBugs = []

    // MARK: - New instances

    /// `new`: with the ends of its logs as positions.
    mutating func judge(_ new: NodeInstance, contact: Contact) -> Judgement {
        let current = known[new.nodeID] ?? NodeInstance(nodeID: new.nodeID)
        if current.isSame(as: new) { return .admitted }
        let problem = problem(with: new, after: current)
        let ignoresContact = injectedBugs.contains(.admitsAnyInstance)
        switch contact {
        case .unproven where !ignoresContact: return .probe
        case .proven where !ignoresContact:
            return .refused(.originalRuns, reason: problem ?? "node \(new.nodeID) runs already")
        default: break
        }
        if let problem { return .refused(.outdated, reason: problem) }
        admitted[new.nodeID] = new
        return .admitted
    }

    /// Why `new` is a copy, whatever else runs.
    private func problem(with new: NodeInstance, after current: NodeInstance) -> String? {
        if !injectedBugs.contains(.admitsAnyInstance) {
            if new.incarnation < current.incarnation {
                return "node \(new.nodeID) has reached incarnation \(current.incarnation), "
                    + "and this data directory only \(new.incarnation)"
            }
            if new.incarnation == current.incarnation {
                return "another copy of this data directory has been started as node \(new.nodeID)"
            }
        }
        if injectedBugs.contains(.admitsShortLogs) { return nil }
        for position in current.positions {
            let end = new.positions.first { $0.groupID == position.groupID }?.index ?? 0
            guard end < position.index else { continue }
            return "node \(new.nodeID) has acknowledged entry \(position.index) of group \(position.groupID), "
                + "and the log in this data directory ends at \(end)"
        }
        return nil
    }

    /// `new` opens a stream: from now on it is the instance that takes part. False: it needs a handshake first.
    mutating func begin(_ new: NodeInstance) -> Bool {
        let current = known[new.nodeID]
        if let current {
            if current.isSame(as: new) { return true }
            guard let passed = admitted[new.nodeID], passed.isSame(as: new),
                new.incarnation > current.incarnation || injectedBugs.contains(.admitsAnyInstance)
            else { return false }
        }
        admitted[new.nodeID] = nil
        replace(new, positions: current?.positions ?? [])
        return true
    }

    /// `present` takes part already; it came before this member knew of its node.
    mutating func learn(_ present: NodeInstance) {
        let current = known[present.nodeID]
        if current?.incarnation ?? 0 == 0 { replace(present, positions: current?.positions ?? []) }
    }

    private mutating func replace(_ instance: NodeInstance, positions: [GroupPosition]) {
        var instance = instance
        instance.positions = positions
        known[instance.nodeID] = instance
        version += 1
        sharedVersion = version
    }

    // MARK: - Acknowledgements

    /// The instance that takes part, or an earlier one, has acknowledged committed entries up to `index`.
    mutating func acknowledged(_ node: NodeID, _ group: GroupID, upTo index: LogIndex) {
        guard index > 0 else { return }
        var instance = known[node] ?? NodeInstance(nodeID: node)
        if let slot = instance.positions.firstIndex(where: { $0.groupID == group }) {
            guard instance.positions[slot].index < index else { return }
            instance.positions[slot].index = index
        } else {
            instance.positions.append(GroupPosition(groupID: group, index: index))
        }
        known[node] = instance
        version += 1
        if group == .membership { sharedVersion = version }
    }

    /// What a leader tells. Returns the nodes of which another instance takes part than was known here.
    mutating func merge(_ told: [NodeInstance], isMember: (NodeID) -> Bool) -> [NodeID] {
        var replaced: [NodeID] = []
        for instance in told where isMember(instance.nodeID) {
            let current = known[instance.nodeID] ?? NodeInstance(nodeID: instance.nodeID)
            // Of two copies with the same incarnation the leader's is the one that a majority works with.
            if instance.incarnation >= current.incarnation, !current.isSame(as: instance) {
                replace(instance, positions: current.positions)
                replaced.append(instance.nodeID)
            }
            for position in instance.positions {
                acknowledged(instance.nodeID, position.groupID, upTo: position.index)
            }
        }
        return replaced
    }

    /// Removed nodes never come back.
    mutating func retain(_ isKept: (NodeID) -> Bool) {
        for (node, _) in known where !isKept(node) {
            known[node] = nil
            version += 1
        }
        for (node, _) in admitted where !isKept(node) { admitted[node] = nil }
    }
}

extension NodeInstance {
    func isSame(as other: NodeInstance) -> Bool {
        nodeID == other.nodeID && incarnation == other.incarnation && token == other.token
    }
}

extension MembershipState {
    /// A node deletes the log of a removed group, which therefore counts as complete. Either side of a handshake may know that first.
    var positionsOfRemovedGroups: [GroupPosition] {
        groups.filter { $0.phase == .removed }.map { GroupPosition(groupID: $0.groupID, index: LogIndex(1 << 61)) }
    }
}
