import RaftoralBase
import RaftoralRouter
import RaftoralTelemetry

/// Decides whether this node may serve, so that it never does while a promoted standby does. `FenceKeeper` proposes the entries
/// that this depends on. Confined to the loop.
///
/// With `--archive-lag-max`, a node serves only while it has a *lease*. It reads its own clock, and proposes a
/// *renewal*. Once that entry is archived, the lease lasts until the reading plus the bound. A seal ends the archive,
/// so all leases have ended when a standby has waited for the bound after its seal.
///
/// - `AnswerGate` checks the lease when an answer or a task leaves, because an entry may commit long after its
///   proposal.
/// - `AttemptGate` checks it before each attempt of a Swift step and each call of a URL, because these need no entry.
/// - Renewals need no lease, pass the limits of pending commands, and may use the disk's reserve, because the cluster
///   must resume by itself.
/// - The state has each node's bound, and objects show the largest, because the flags of nodes differ during a rolling
///   restart.
/// - A removed member's bound counts until the leader has waited for it, because that node may still have its lease.
/// - If the archive shows a bound, a node without one serves only after an object without a bound, because a standby
///   would trust the old bound.
/// - A leader does not begin an archive again that has vanished, because a seal may have vanished with it.
/// - A *stop entry* ends the cluster: no later command has an effect, because the stop must outlast elections and
///   restarts.
///
/// After a planned stop, nodes still acknowledge earlier entries for 500 ms (`farewellMilliseconds`), because a task
/// whose answer is dropped waits for its timeout in the new cluster. Then they send their clients away.
///
/// Only an operator can know that an archive is gone for good. `--abandon-archive` therefore takes the index from the
/// node's refusal: a flag that stays in a unit file does not disable a later fence.
///
/// An outage of the archive that outlasts the bound is an outage of the cluster. An answer that has passed the check
/// may still arrive after a promotion, and a step that has begun may still finish. A cluster that is moved to another
/// archive gets its leases from there, so the standbys of the former archive must not be promoted. Without an archive,
/// a cluster has none of these entries.
package final class Fence: Lease {
    let attempts: AttemptGate
    var renewals: LeaseRenewals
    /// The node has once had all that was committed. Until then, its state may lack a bound or a stop.
    package internal(set) var hasCaughtUp = false
    /// `StopCluster` was called here.
    var wasAskedToStop = false
    /// The cluster that the seal names, if this node has met one.
    private(set) var successor: String?
    private let node: NodeContext
    private let group: RaftGroup
    private let membership: MembershipMachine
    /// The end of the lease by `continuousNow`; `.max` for a node that needs none.
    private var end = Nanoseconds.max
    private var holders = LeaseHolders()
    private var sealWatch: SealWatch?
    private var stoppedAt: Nanoseconds?
    private var archivedIndex: LogIndex = 0
    private let startedAt: Nanoseconds
    private let hasArchive: Bool
    /// Each call asks for this, and reading it from the state would copy the state.
    private var hadArchive = false
    private var wasHeld = false
    private var lossCount: UInt64 = 0

    init(node: NodeContext, group: RaftGroup, membership: MembershipMachine) {
        (self.node, self.group, self.membership) = (node, group, membership)
        attempts = AttemptGate(node)
        // A spare node only forwards calls, and the node that answers them checks its own lease.
        let archive = group.id == .spare ? nil : node.configuration.archive
        renewals = LeaseRenewals(boundMilliseconds: archive?.lagMillisecondsMax)
        startedAt = node.clock.now
        hasArchive = archive != nil
        follow()
    }

    private lazy var weakTarget = WeakTarget(self)

    /// Adds the lack of a lease to the node's problems.
    func reportProblems() {
        node.problems.add("archive") { [weak weakTarget] in weakTarget?.object.problem.map { [$0] } ?? [] }
    }

    var state: FenceState { group.machine.fence }

    // MARK: - For the archive

    /// The bound for the header of an object whose last entry this node has applied. Nil: a node may serve without a lease.
    package var boundMilliseconds: UInt64? { state.boundMilliseconds(members: group.members) }

    package var stopIndex: LogIndex? { state.stop?.index }

    /// A standby may count on this node's or on another one's lease.
    package var isBounded: Bool { renewals.boundMilliseconds != nil || state.phase != .open }

    /// From now on somebody takes the looks that `wantedLook` names.
    package func watchSeals(looksFirst: Bool) {
        if renewals.boundMilliseconds == nil { sealWatch = SealWatch(node.clock, looksFirst: looksFirst) }
        follow()
    }

    package var wantedLook: Nanoseconds? { sealWatch?.look?.beginning }

    package func didHearStore(in look: Nanoseconds, isDone: Bool) {
        sealWatch?.didHearStore(in: look, isDone: isDone)
        follow()
    }

    /// Stops this node at once, and the other ones by an entry. Precondition: the seal has passed the floor check.
    package func didMeetSeal(successor: String) {
        self.successor = shortened(successor)
        follow()
    }

    // MARK: - Following the group

    /// Call it when the state or the archived index may have changed, before anything acts on the change.
    func follow() {
        let (state, bugs) = (state, group.injectedBugs)
        hadArchive = !state.isEmpty
        if bugs.contains(.leasesByArchivedIndex), node.archive.index > archivedIndex {
            renewals.didApply(at: 0, proposedAt: node.clock.continuousNow)
            renewals.didArchive(through: LogIndex(.max))
        }
        archivedIndex = node.archive.index
        renewals.didArchive(through: archivedIndex)
        let watchedUntil = sealWatch?.follow(node.clock, hasLeader: group.leader != .none) ?? .max
        if successor != nil || state.stop?.successor.isEmpty == false {
            end = 0
        } else {
            end =
                renewals.boundMilliseconds != nil
                ? renewals.end : state.letsServeWithoutLease(node.id) ? watchedUntil : 0
        }
        let obeysStop = state.stop != nil && (wasAskedToStop || !bugs.contains(.stopsOnlyOneNode))
        if stoppedAt == nil, successor != nil || obeysStop {
            stoppedAt = node.clock.continuousNow
            node.log(.warning, "the cluster has stopped", ["reason": "\(problem ?? "")"])
        }
        attempts.open(until: isStopped ? 0 : bugs.contains(.attemptsWithoutLease) ? .max : end)
    }

    /// Logs the loss and the return of the lease.
    func watch() {
        if sealWatch != nil { follow() }
        if hadArchive { holders.follow(state.records, now: node.clock.continuousNow) }
        guard renewals.boundMilliseconds != nil, !isStopped, isHeld != wasHeld else { return }
        wasHeld.toggle()
        if wasHeld { return node.log(lossCount > 0 ? .notice : .info, "the node has its lease") }
        lossCount += 1
        node.log(.warning, "the node has lost its lease, and refuses calls", ["reason": "\(problem ?? "")"])
    }

    // MARK: - Checks

    private var isHeld: Bool { end == .max || node.clock.continuousNow < end }
    private var isLooking: Bool { sealWatch != nil && !isHeld && state.letsServeWithoutLease(node.id) }
    func mayHaveLease(by record: FenceState.Record) -> Bool {
        holders.mayHaveLease(by: record, now: node.clock.continuousNow)
    }
    var mayServe: Bool { !isStopped && isHeld }

    package var isStopped: Bool { stoppedAt != nil }
    package var isInForce: Bool { !hasCaughtUp || hasArchive || hadArchive }

    /// The cluster has stopped, and the answers to the commands before the stop have had their time to leave.
    var isClosed: Bool {
        guard let stoppedAt else { return false }
        return end == 0 || node.clock.continuousNow >= stoppedAt + .milliseconds(node.limits.node.farewellMilliseconds)
    }

    package var expectedUntil: Nanoseconds {
        isStopped || renewals.end > 0
            ? 0 : (isLooking ? node.clock.now : startedAt) + .milliseconds(node.limits.node.proposalTimeoutMilliseconds)
    }

    package func admitsAnswer(isAcknowledgement: Bool) -> Bool {
        // The new cluster has every entry before the stop. Without its answer, a task would wait there for its timeout.
        if isStopped, !isAcknowledgement || isClosed { return false }
        guard isHeld || group.injectedBugs.contains(.answersWithoutLease) else { return false }
        group.observer?.passedLeaseCheck(node: node.id)
        return true
    }

    private var successorName: String { successor ?? state.stop?.successor ?? "" }
    package var isSwitching: Bool { isStopped && successorName.isEmpty }

    package var problem: String? {
        if mayServe { return nil }
        if isStopped {
            let cause =
                isSwitching ? "for a switch to its standby" : "because its standby has become cluster \(successorName)"
            return "this cluster has stopped \(cause): send clients and workers to the new cluster"
        }
        if isLooking {
            return "node \(node.id) checks in its archive that no standby has replaced this cluster: try again"
        }
        guard let bound = renewals.boundMilliseconds else { return problemWithoutBound }
        let start = "node \(node.id) has no lease, because"
        if group.leader == .none { return "\(start) group \(group.id) has no leader: start a majority of the nodes" }
        if let advice = membership.state.upgradeAdvice(for: node.id) { return advice }
        return
            "\(start) none of its renewals of the last \(bound) ms is archived (--archive-lag-max): 'raftoral status' "
            + "shows the archive's problem. To serve without the bound, restart the nodes without --archive-lag-max"
    }

    private var problemWithoutBound: String {
        let start = "node \(node.id) runs without --archive-lag-max, but a standby may still rely on that bound"
        guard case .lifted(let index) = state.phase else { return "\(start): wait until the log records the change" }
        return
            "\(start): it serves once a leader with --archive has archived entry \(index). If the archive is gone for "
            + "good, make sure that no standby is or will be promoted, and restart the nodes without --archive and with "
            + "--abandon-archive \(index)"
    }

    func collect(into exposition: inout Exposition, heldAnswerCount: Int) {
        exposition.gauge("raftoral_cluster_stopped", "1: the cluster has stopped in favor of its standby.", isStopped)
        exposition.gauge("raftoral_lease_held", "1: this node has its lease, or needs none.", mayServe)
        exposition.counter("raftoral_lease_losses_total", "How often this node's lease has run out.", lossCount)
        exposition.gauge("raftoral_lease_held_answers", "Answers that wait for the lease.", heldAnswerCount)
        let remaining = renewals.boundMilliseconds == nil || isStopped ? 0 : end - min(end, node.clock.continuousNow)
        exposition.gauge(
            "raftoral_lease_remaining_seconds", "Time until this node's lease ends; 0 without a lease.",
            Double(remaining) / 1e9)
    }
}
