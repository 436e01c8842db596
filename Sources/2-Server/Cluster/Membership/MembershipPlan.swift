import RaftoralBase
import RaftoralRaft

/// The next step that brings the configuration of one group to what the directory wants.
///
/// A pure function of what its leader sees, asked again and again: no step relies on an earlier one having been made,
/// so a leader that ends, or a proposal that is lost, leaves nothing half done. Each group has a plan of its own; a
/// node that is out of one group and still in another is nothing special.
///
/// It takes the first step that applies:
///
/// 1. Remove learners that were removed from the cluster.
/// 2. Remove voters that were removed from the cluster. This needs contact within the last half second with a majority
///    of those that remain. If a learner can replace the voter, both changes happen in one joint step.
/// 3. If the leader itself was removed, transfer leadership.
/// 4. Add missing members as learners. The new nodes of a split come in one step, so that they share an image. Step 1
///    removes them once the split is decided.
/// 5. Make learners that have caught up voters, while there are fewer than 5.
/// 6. If there are 5 voters, let a learner that has caught up change roles with a voter that has been silent for a
///    minute.
/// 7. Make a voter with `--non-voter` a learner, if the others can continue without it. Such a member is never
///    promoted.
/// 8. If all voters answer, exchange one for a learner that shares its zone, or else its workflow group, with fewer
///    voters (`Placement`).
/// 9. Make a voter a learner if only fewer voters survive the loss of a zone. That number also takes the place of 5 in
///    steps 5 and 6.
///
/// While a voter has a successor, its exchange for a learner, or its demotion, takes the place of steps 5 to 9.
///
/// A removal takes effect in a group only when step 2 allows it, so a forced removal cannot stop a group. Half a second
/// is five heartbeats. The two seconds after which a node counts as lost would be too long here: the majority that step
/// 2 relies on may have been lost a second ago.
struct MembershipPlan {
    enum Step: Equatable {
        /// Nothing to do, or nothing that could be done safely now.
        case none
        /// One change goes the simple way, several go through a joint configuration.
        case change([ConfChangeSingle])
        /// The leader is itself to go: whoever stays makes it go.
        case handOver(to: NodeID)
    }

    /// The leader that asks.
    var leader: NodeID
    /// The group's members in the directory.
    var wanted: Set<NodeID>
    /// Those that the directory says are gone for good. A node in neither set may have come since this copy was made.
    var removed: Set<NodeID>
    var configuration: ConfState
    /// Heard of a moment ago. The leader is always.
    var fresh: Set<NodeID>
    /// Live, and with a log that ends near the leader's.
    var caughtUp: Set<NodeID>
    /// Silent for so long that their places as voters may go to learners.
    var longSilent: Set<NodeID>
    var voterCountMax: Int
    /// Members at whose address another node has joined, each with that node.
    var superseded: [NodeID: NodeID] = [:]
    var nonVoters: Set<NodeID> = []
    /// The new nodes of a planned split. They are learners, and are never promoted.
    var founders: Set<NodeID> = []
    var placement = Placement()

    /// Whether there is nothing to do whoever is alive and has caught up, which is so nearly always.
    static func isSettled(_ configuration: ConfState, leader: NodeID, wanted: [NodeID], removed: [NodeID]) -> Bool {
        let voters = configuration.voters
        return configuration.learners.isEmpty && wanted.allSatisfy(voters.contains)
            && !removed.contains { $0 == leader || voters.contains($0) }
    }

    var next: Step {
        guard configuration.votersOutgoing.isEmpty, configuration.learnersNext.isEmpty else { return .none }
        return removal ?? ownRemoval ?? arrival ?? changeOfVoters ?? .none
    }

    /// Beside a superseded voter a new one would raise the majority, and the loss of its disk would stop the group permanently.
    private var changeOfVoters: Step? {
        if stayingVoters.contains(where: superseded.keys.contains) { return replacement ?? retirement }
        return promotion ?? succession ?? demotion ?? spreading ?? thinning
    }

    private var voters: [NodeID] { configuration.voters.ordered() }
    private var stayingVoters: [NodeID] { voters.filter { !removed.contains($0) } }

    private func mayVote(_ node: NodeID) -> Bool {
        wanted.contains(node) && superseded[node] == nil && !nonVoters.contains(node)
    }

    private var candidates: [NodeID] {
        configuration.learners.ordered().filter { caughtUp.contains($0) && mayVote($0) }
    }

    /// The learner that becomes a voter next.
    private var successor: NodeID? {
        placement.best(of: candidates, beside: stayingVoters.filter { mayVote($0) && !longSilent.contains($0) })
    }

    /// Fewer than `voterCountMax` if the group could otherwise not survive the loss of a zone.
    private var voterCountWanted: Int {
        placement.voterCount(among: wanted.ordered().filter(mayVote), limit: voterCountMax)
    }

    /// A learner goes at once. A voter goes when those that stay can continue without it; the place of one that is full of
    /// voters goes to a learner in the same step, so that there is never one voter fewer.
    private var removal: Step? {
        if let learner = configuration.learners.ordered().first(where: removed.contains) {
            return .change([ConfChangeSingle(kind: .remove, node: learner)])
        }
        for voter in voters where removed.contains(voter) && voter != leader {
            let goes = ConfChangeSingle(kind: .remove, node: voter)
            if let successor, stayingVoters.count < voterCountWanted,
                isSafe(voters.filter { $0 != voter } + [successor])
            {
                return .change([goes, ConfChangeSingle(kind: .addVoter, node: successor)])
            }
            if isSafe(voters.filter { $0 != voter }) { return .change([goes]) }
        }
        return nil
    }

    /// Whether these voters have a majority that was heard of a moment ago. A node that died a moment ago still counts;
    /// the shorter the moment, the less likely that is.
    private func isSafe(_ voters: [NodeID]) -> Bool {
        2 * voters.count { fresh.contains($0) || $0 == leader } > voters.count
    }

    /// Without anybody to hand over to, a learner has to be promoted first.
    private var ownRemoval: Step? {
        guard removed.contains(leader) else { return nil }
        return stayingVoters.first { fresh.contains($0) && caughtUp.contains($0) }.map { .handOver(to: $0) }
    }

    private var arrival: Step? {
        let known = Set(configuration.voters + configuration.learners)
        // An image serves only the nodes in its configuration, so the founders come together, and share one.
        let arriving = wanted.subtracting(known).min().map { [$0] } ?? founders.subtracting(known).ordered()
        return arriving.isEmpty ? nil : .change(arriving.map { ConfChangeSingle(kind: .addLearner, node: $0) })
    }

    private var promotion: Step? {
        guard stayingVoters.count < voterCountWanted, let successor else { return nil }
        return .change([ConfChangeSingle(kind: .addVoter, node: successor)])
    }

    private var formerVoters: [NodeID] {
        stayingVoters.filter { superseded[$0] != nil && $0 != leader && !caughtUp.contains($0) }
    }

    /// The superseded voter becomes a learner, so it loses nothing if it turns out to live.
    private var replacement: Step? {
        guard let successor,
            let former = formerVoters.first(where: { superseded[$0] == successor }) ?? formerVoters.first,
            isSafe(voters.filter { $0 != former } + [successor])
        else { return nil }
        return .change([
            ConfChangeSingle(kind: .addLearner, node: former), ConfChangeSingle(kind: .addVoter, node: successor),
        ])
    }

    /// No exchange will come if the node that works at the address never votes, or votes already.
    private var retirement: Step? {
        let former = formerVoters.first { former in
            guard let newcomer = superseded[former], newcomer == leader || caughtUp.contains(newcomer) else {
                return false
            }
            return (nonVoters.contains(newcomer) || voters.contains(newcomer)) && isSafe(voters.filter { $0 != former })
        }
        return former.map { .change([ConfChangeSingle(kind: .addLearner, node: $0)]) }
    }

    /// A voter that was restarted as a non-voter keeps its vote while the group needs it.
    private var demotion: Step? {
        if nonVoters.contains(leader) {
            return stayingVoters.first { !nonVoters.contains($0) && fresh.contains($0) && caughtUp.contains($0) }.map {
                .handOver(to: $0)
            }
        }
        let voter = stayingVoters.first { voter in nonVoters.contains(voter) && isSafe(voters.filter { $0 != voter }) }
        return voter.map { .change([ConfChangeSingle(kind: .addLearner, node: $0)]) }
    }

    /// A voter that has been silent for long gives its place to a learner, and finds itself a learner when it returns.
    private var succession: Step? {
        guard stayingVoters.count >= voterCountWanted, let successor,
            let silent = stayingVoters.first(where: { longSilent.contains($0) && $0 != leader })
        else { return nil }
        return .change([
            ConfChangeSingle(kind: .addLearner, node: silent), ConfChangeSingle(kind: .addVoter, node: successor),
        ])
    }

    /// The voters that may lose their vote for the sake of the placement, the most crowded and newest first. None while one is away.
    private var movableVoters: [NodeID] {
        let voters = voters
        guard !placement.isEmpty, voters.allSatisfy({ mayVote($0) && (fresh.contains($0) || $0 == leader) }) else {
            return []
        }
        return voters.filter { $0 != leader }.ordered {
            (placement.crowding(of: $0, among: voters), $0) > (placement.crowding(of: $1, among: voters), $1)
        }
    }

    /// Each exchange lowers the sum of the voters' crowding, so the exchanges end.
    private var spreading: Step? {
        let learners = candidates.filter(fresh.contains)
        for voter in movableVoters {
            let others = voters.filter { $0 != voter }
            guard let learner = placement.best(of: learners, beside: others),
                placement.crowding(of: learner, among: others) < placement.crowding(of: voter, among: others)
            else { continue }
            return .change([
                ConfChangeSingle(kind: .addLearner, node: voter), ConfChangeSingle(kind: .addVoter, node: learner),
            ])
        }
        return nil
    }

    private var thinning: Step? {
        guard placement.hasEnoughZones(voters), voters.count > voterCountWanted else { return nil }
        return movableVoters.first.map { .change([ConfChangeSingle(kind: .addLearner, node: $0)]) }
    }
}

/// What a removal would leave of a group.
struct RemovalForecast: Equatable {
    var staying: Int
    var living: Int

    /// Whether the voters that stay could still commit anything.
    var keepsQuorum: Bool { staying == 0 || 2 * living > staying }

    /// Without voters that stay the plan promotes a learner before it removes anybody.
    init(_ configuration: ConfState, removing node: NodeID, removed: Set<NodeID>, isFresh: (NodeID) -> Bool) {
        let voters = configuration.voters.filter { $0 != node && !removed.contains($0) }
        staying = voters.count
        living = voters.count(where: isFresh)
    }
}
