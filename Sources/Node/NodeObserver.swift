import RaftoralBase
import RaftoralEngine
import RaftoralRaft
import RaftoralMessages
import RaftoralTransport
import RaftoralWorkflow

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
    public let effects: [Effect]
    /// In force when the entry was applied.
    public let configuration: ConfState
    public let runs: (any FunctionRuns)?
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

@_spi(Simulation)
extension Node {
    public var observedGroups: [GroupObservation] { groups.map(GroupObservation.init) }

    /// As `observedGroups`, without making an array: asked after every turn.
    public func observeGroups(_ body: (GroupObservation) -> Void) {
        for group in groups { body(GroupObservation(group: group)) }
    }

    public func observedTerm(of index: LogIndex, in group: GroupID) -> Term? {
        groups[group].flatMap { try? $0.core.core.log.term(at: index) }
    }

    /// Whether the group has applied the same state on the other node.
    /// Runs that ended at `compared` or before are not looked at again.
    public func hasSameState(as other: Node, in group: GroupID, compared: LogIndex = 0) -> Bool {
        guard let mine = observedMachine(of: group), let theirs = other.observedMachine(of: group) else {
            return membership.state == other.membership.state
        }
        guard mine.hasSameState(as: theirs, compared: compared) else { return false }
        guard let mine = observedExecutions(of: group), let theirs = other.observedExecutions(of: group) else {
            return true
        }
        return mine.hasSameState(as: theirs, compared: compared)
    }

    private func observedMachine(of group: GroupID) -> WorkflowMachine? { groups[group]?.workflowMachine }

    /// Runs and variables.
    public func observedCount(in group: GroupID) -> (runs: Int, variables: Int) {
        guard let machine = observedMachine(of: group) else { return (0, 0) }
        return (machine.runCount + (groups[group]?.executions?.runCount ?? 0), machine.variableCount)
    }

    public func observedVariable(_ key: String, in group: GroupID) -> Variable? {
        observedMachine(of: group)?.variable(key)
    }

    /// A function's run with all of its records.
    public func observedRun(_ id: RunID) -> WorkflowRun? { groups[id.group]?.workflows?.wholeRun(id) }

    public func observedNewestRun(workflowID: String, in group: GroupID) -> WorkflowRun? {
        groups[group]?.workflows?.newestRun(workflowID: workflowID)
    }

    /// The runs that SDK workers advance.
    public func observedExecutions(of group: GroupID) -> ExecutionMachine? { groups[group]?.executions }

    /// What this node has written down of another one: positions are up to where it has acknowledged committed entries.
    public func savedInstance(of node: NodeID) -> SavedInstance {
        let known = handshakes.saved[node]
        return SavedInstance(incarnation: known?.incarnation ?? 0, positions: known?.positions ?? [])
    }

    /// Ends the node without a word to anybody.
    public func abandon() { close() }

    public var observedMembers: [NodeID] { membership.state.members.map(\.nodeID) }
}
