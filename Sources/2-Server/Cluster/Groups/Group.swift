import RaftoralBase
import RaftoralMessages
import RaftoralStorage
import RaftoralTelemetry

/// A replicated group, as the services of its state machine use it.
package protocol Group: AnyObject {
    var id: GroupID { get }
    var node: NodeContext { get }
    var leader: NodeID { get }
    var isLeader: Bool { get }
    var term: Term { get }
    /// Meaningful on the leader only.
    var leadingSince: Nanoseconds { get }
    /// The cluster's time in Unix milliseconds, for what is proposed now. A follower estimates it.
    var milliseconds: Int64 { get }
    /// `EntryTime.log` for what is proposed now. A follower estimates it.
    var logMilliseconds: Int64 { get }
    /// How far the log's time was ahead of that of the workflows, at the newest entry.
    var leadMilliseconds: Int64 { get }
    var appliedIndex: LogIndex { get }
    /// The newest time in the log, as far as this node has it.
    var newestMilliseconds: Int64 { get }
    /// The highest level that all members of the cluster know.
    var protocolLevel: UInt32 { get }
    /// That level is below `Version.floorLevel`, or this node does not know it yet. The group takes no command.
    var awaitsUpgrade: Bool { get }
    /// Names the members that keep the cluster below the floor; nil if this node knows none.
    var upgradeAdvice: String? { get }
    /// The cluster or this group is below `Version.floorLevel`. The group takes at most the commands that raise its level.
    var isBelowFloor: Bool { get }
    /// False while a full disk, the fence or the floor keeps commands out.
    var takesCommands: Bool { get }
    /// False on a spare node, on a new node of a split, and while a recovered state has namespaces that have moved.
    var servesOwnGroup: Bool { get }
    /// Commits take unusually long here.
    var isSlow: Bool { get }
    /// Nil unless this node leads.
    var spell: ServiceSpell? { get }
    /// This node leads, and its time is about to catch up with the voters' clocks.
    var isBehindClocks: Bool { get }
    /// Nil for a group without a fence.
    var attempts: AttemptGate? { get }
    /// What is wrong with this node's disk; nil when it is healthy.
    var diskProblem: String? { get }
    /// Of this node's state store, when it was last measured.
    var storeByteCount: UInt64 { get }
    /// Of this node's proposals that are not applied yet.
    var proposalCount: Int { get }

    /// This node's copy of group 0.
    var membership: MembershipState { get }
    /// The members that serve this group, in order.
    var members: [NodeID] { get }
    /// This node was removed from the cluster.
    var isRemoved: Bool { get }
    /// Also true for a removed node that a group still counts.
    func isMember(_ node: NodeID) -> Bool
    /// For how long a member has applied nothing, as the leader knows: it is silent, or its disk takes no writes.
    func failureTime(of member: NodeID) -> Nanoseconds

    /// Calls `completion` once. After a success the machine has applied the payload, with `proposal`.
    func replicate(
        _ payload: [UInt8], _ proposal: AnyObject?, byteCountMax: Int,
        completion: @escaping (Result<Void, CommandError>) -> Void)
    /// Calls `body` at the last moment at which a proposal still joins the next write of the log, or earlier if other proposals leave.
    func beforeProposing(_ body: @escaping () -> Void)
    /// Shows `amend` each proposal that Raft has never seen, with its size. A result replaces the payload.
    func amendProposals(_ amend: (_ proposal: AnyObject, _ byteCount: Int) -> [UInt8]?)
    /// Calls back once this node's state is at least as new as everything acknowledged anywhere before this call.
    func readBarrier(completion: @escaping (Result<Void, CommandError>) -> Void)
    /// Calls back once this node has applied an entry that is at least so late. It proposes one if necessary.
    func reach(_ milliseconds: Int64, completion: @escaping (Result<Void, CommandError>) -> Void)
    /// Runs `query` on another thread, once the store has everything up to `index`.
    /// - Parameter cancellation: nil for a short query. A long one never delays those, and ends when this is set.
    func readStore<Output: Sendable>(
        after index: LogIndex, until cancellation: Cancellation?,
        _ query: @escaping @Sendable (StateDatabase) throws(StorageError) -> Output,
        completion: @escaping (Result<Output, StorageError>) -> Void)
}

extension Group {
    /// This node does the work of a leader: it fires timers, hands out tasks, sends messages and runs jobs. Below the floor none does.
    package var isInCharge: Bool { isLeader && !isBelowFloor }
}

/// Acts on what a group's machine has applied. The cluster calls it on the loop.
package protocol GroupService: AnyObject {
    /// The group may have applied entries, or have another leader.
    func didApply()
    /// The turn has applied its entries, and their proposers have their answers.
    func didTurn()
    /// A snapshot has replaced the machine's state: the entries in between were never applied here.
    func didInstallSnapshot()
    /// Called with each tick of Raft.
    func tick()
    /// Called a few times a second, to compare what is with what should be.
    func reconcile(now: Nanoseconds)
    /// The node is about to shut down, and still serves. It asks once a turn. True: no work is left that a stop would interrupt.
    func finishWork() -> Bool
    /// The node shuts down, and answers the calls in flight. Calls that wait long should go to another node.
    func drain()
    /// The node is about to send its clients away. SDKs take an error as final once a call has waited for long.
    func endLongPolls()
    func stop()
    func collect(into exposition: inout Exposition)
}

extension GroupService {
    package func didApply() {}
    package func didTurn() {}
    package func didInstallSnapshot() {}
    package func tick() {}
    package func reconcile(now: Nanoseconds) {}
    package func finishWork() -> Bool { true }
    package func drain() {}
    package func endLongPolls() {}
    package func stop() {}
    package func collect(into exposition: inout Exposition) {}
}
