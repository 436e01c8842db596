import RaftoralBase
import RaftoralMessages
import RaftoralRaft

/// Watches a node from inside, for the simulator's checks. Called on the node's loop, in the middle of its turn: it looks
/// and changes nothing.
@_spi(Simulation)
public protocol NodeObserver: AnyObject, Sendable {
    /// The node has applied `entry`. `digest` is over everything applied so far.
    func applied(_ entry: AppliedObservation)
    /// Everything up to `index`, of which the last entry is of `term`, is durable here.
    func durable(node: NodeID, group: GroupID, index: LogIndex, term: Term)
    /// The node has taken a snapshot in the place of its state.
    func installed(node: NodeID, group: GroupID, index: LogIndex, digest: UInt64)
    /// The node leads, and has taken the cluster's time from the time of day, because none that it heard of knew it.
    func guessedTime(node: NodeID)
    /// A leader whose log begins with `firstIndex` is about to make `node` a voter.
    func promotes(_ node: NodeID, in group: GroupID, firstIndex: LogIndex)
    /// The node has passed the lease check, and now sends an answer or a task, or begins a step or an outgoing call.
    func passedLeaseCheck(node: NodeID)
    /// Whether the node is to refuse its next proposal, as it does under load.
    func isOverloaded(node: NodeID) -> Bool
    /// Whether this proposal is lost or late. If so, the observer calls `expire` in a later turn, and perhaps `send` after that.
    func holdsUp(_ payload: [UInt8], node: NodeID, expire: @escaping () -> Void, send: @escaping () -> Void) -> Bool
    /// An empty node has made a promise durable.
    func promisedToFound()
    /// The node has closed its replica of `former`, and will switch its data directory. A crash may come before or after the switch.
    func willRegroup(node: NodeID, from former: GroupID, to group: GroupID)
    /// The node has a first state of `group`, and is about to switch to it. After a split, it is the state of `source` at `index`.
    func founds(_ group: GroupID, node: NodeID, source: GroupID?, index: LogIndex, term: Term, digest: UInt64)
}

@_spi(Simulation)
extension NodeObserver {
    public func passedLeaseCheck(node: NodeID) {}
    public func isOverloaded(node: NodeID) -> Bool { false }
    public func holdsUp(_: [UInt8], node: NodeID, expire: @escaping () -> Void, send: @escaping () -> Void) -> Bool {
        false
    }
    public func promisedToFound() {}
    public func willRegroup(node: NodeID, from former: GroupID, to group: GroupID) {}
    public func founds(_ group: GroupID, node: NodeID, source: GroupID?, index: LogIndex, term: Term, digest: UInt64) {}
}

extension RaftGroup {
    func observePromotions(_ changes: [ConfChangeSingle]) {
        guard let observer else { return }
        for change in changes where change.kind == .addVoter && !configuration.isVoter(change.node) {
            observer.promotes(change.node, in: id, firstIndex: log.firstIndex)
        }
    }
}

@_spi(Simulation)
public struct AppliedObservation {
    public let node: NodeID
    public let group: GroupID
    public let entry: Entry
    public let digest: UInt64
    /// In force when the entry was applied.
    public let configuration: ConfState
    package let machine: any StateMachine

    /// Nil for an entry of a workflow group.
    package var membership: MembershipState? { (machine as? MembershipMachine)?.state }
}

/// What can be seen of one group between turns. Refers to the group: what it tells is of the moment it is asked.
@_spi(Simulation)
public struct GroupObservation {
    let group: RaftGroup

    public var id: GroupID { group.id }
    public var term: Term { group.core.term }
    public var role: Role { group.core.role }
    public var leader: NodeID { group.core.leader }
    public var commitIndex: LogIndex { group.core.commitIndex }
    public var appliedIndex: LogIndex { group.appliedIndex }
    public var appliedDigest: UInt64 { group.appliedDigest }
    public var lastIndex: LogIndex { group.core.lastIndex }
    public var configuration: ConfState { group.configuration }
    /// What Raft itself goes by.
    public var coreConfiguration: ConfState { group.core.configuration }
}

@_spi(Simulation)
public struct SavedInstance {
    public let incarnation: Incarnation
    let positions: [GroupPosition]

    public func acknowledged(in group: GroupID) -> LogIndex { positions.first { $0.groupID == group }?.index ?? 0 }
}

extension Cluster {
    /// Without making an array: the simulator asks after every turn.
    @_spi(Simulation) public func observeGroups(_ body: (GroupObservation) -> Void) {
        for group in groups { body(GroupObservation(group: group)) }
    }

    package func term(of index: LogIndex, in group: GroupID) -> Term? {
        groups[group].flatMap { try? $0.core.core.log.term(at: index) }
    }

    /// What this node has saved about another one: positions are up to where it has acknowledged committed entries.
    @_spi(Simulation) public func savedInstance(of node: NodeID) -> SavedInstance {
        let known = admission.saved[node]
        return SavedInstance(incarnation: known?.incarnation ?? 0, positions: known?.positions ?? [])
    }
}
