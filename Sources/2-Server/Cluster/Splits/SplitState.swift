import RaftoralBase
import RaftoralMessages

/// What a group's state records of its last split. Both sides begin with the same record.
package struct SplitState: Equatable, Sendable {
    package enum Phase: Sendable {
        /// No group owns the namespaces that move.
        case frozen
        case committed
        case aborted
    }

    /// The id of the new group.
    package var plan: GroupID
    /// Of the accepted `split`; 0 if the plan ended without one.
    package var index: LogIndex
    /// The first voters of the new group.
    package var founders: [NodeID]
    package var phase: Phase

    package init(plan: GroupID, index: LogIndex, founders: [NodeID], phase: Phase) {
        (self.plan, self.index, self.founders, self.phase) = (plan, index, founders, phase)
    }
}

extension NamespacePlace {
    /// The place as the plan of a halving has it. Nil if its range is too small.
    var halved: NamespacePlace? {
        hashRange.halves.map {
            NamespacePlace(
                name: name, number: number, id: id, hashRange: $0.upper, keptHashRange: $0.lower,
                shardGroupIDs: shardGroupIDs)
        }
    }
}

/// The entries that the cluster proposes to a group of workflows. Each may be applied late, and more than once.
package enum SplitEntry {
    /// Freezes the namespaces. It has no effect during another split, or unless the plan is newer than the last one. If the
    /// namespaces cannot move, the machine records the plan as aborted. If they only have to wait, it has no effect either.
    case split(plan: GroupID, founders: [NodeID], namespaces: [NamespacePlace])
    /// Records the outcome, on the new side if `plan` is the machine's group. The old side also takes it for a newer plan that never
    /// froze: after an abort it changes nothing else, and after a commit, which a recovered replica has missed, it gives up `namespaces`.
    case end(plan: GroupID, isCommitted: Bool, namespaces: [NamespacePlace])
    /// Only advances `StateMachine.newestMilliseconds`.
    case time
}
