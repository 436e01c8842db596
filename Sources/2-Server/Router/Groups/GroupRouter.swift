import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// What all routed calls of a node share. Confined to the loop.
///
/// - The entry node checks the caller and the request, and writes the audit line. The replica that answers counts the
///   quota, admits the call and checks its lease. So a node needs nothing from its own group to forward.
/// - A call has one attempt at a time (`RoutedCall`). A replica that cannot serve it tells the entry node where to
///   try next. Where a link is broken, a third node relays.
/// - The map only suggests a group. `GroupServer` checks ownership before the handler, and again when a read or a
///   `NOT_FOUND` leaves. Only group 1 says that a namespace does not exist.
/// - The hash of an id or of a task token names the shard. A request with neither, such as a bare run id, asks one
///   shard after the other.
/// - A call to all shards ends when their answers cover every hash (`ShardRound`). Each answer has its range, so a
///   halving hides nothing.
/// - A change whose answer is lost is not repeated, because it may have no request id. Reads and the leader's calls
///   are.
/// - A node learns about other groups from their answers (`Replicas`). It probes the nodes that have its calls, those
///   that a call waits for, and one more for its readiness. Idle traffic grows with the number of nodes, not with its
///   square.
/// - A call between groups carries the newest time of the sender's log, and so does its answer (`Router.callGroup`).
///   The receiver first applies an entry that is as late (`TimeWaits`). The log's time can jump for that (`LogClock`).
/// - Until a node hears of a spare node or a second group, its calls take none of these steps. A long poll from before
///   that ends with `UNAVAILABLE` if its namespace moves, and SDKs repeat it.
/// - A `ResendCallbacks` that a split overtakes is repeated, and its count omits the callbacks of the first attempt.
/// - A worker's report without a namespace is sent to all groups, because a task token names no group.
/// - A call between idle groups adds an entry to both logs.
final class GroupRouter {
    /// The calls that wait at one node for one group, with 4 KiB for each besides its request. Further ones are refused.
    static let waitingByteCountMax = 64 << 20
    private static let waitOverhead = 4 << 10

    let directory: any GroupDirectory
    let replicas: Replicas
    let server: GroupServer
    /// For how long a call looks for a node that serves it.
    let patience: Nanoseconds
    private(set) var isClosed = false
    private(set) var forwardedCount: UInt64 = 0
    private(set) var waitingCount = 0
    private var forwarded: [UInt64: RoutedCall] = [:]
    private var waitingByteCounts = FlatMap<GroupID, Int>()
    private var farewellTicks: UInt64

    init(_ directory: any GroupDirectory, environment: Environment, limits: Limits) {
        self.directory = directory
        replicas = Replicas(directory, environment: environment, limits: limits)
        server = GroupServer(directory, limits: limits)
        patience = .milliseconds(limits.node.proposalTimeoutMilliseconds)
        farewellTicks = limits.ticks(limits.node.farewellMilliseconds)
    }

    func addForwarded(_ call: RoutedCall) -> UInt64 {
        forwardedCount += 1
        forwarded[forwardedCount] = call
        return forwardedCount
    }

    func removeForwarded(_ number: UInt64) { forwarded[number] = nil }

    /// Returns the refusal if there is no room. Each group has its own, so one that is down takes none from the others.
    func beginWait(for group: GroupID, byteCount: Int) -> GRPCStatus? {
        let sum = (waitingByteCounts[group] ?? 0) + byteCount + Self.waitOverhead
        guard sum <= Self.waitingByteCountMax else {
            return GRPCStatus(.resourceExhausted, "too many calls wait for group \(group): try again later")
        }
        waitingByteCounts[group] = sum
        waitingCount += 1
        return nil
    }

    func endWait(for group: GroupID, byteCount: Int) {
        let rest = (waitingByteCounts[group] ?? 0) - byteCount - Self.waitOverhead
        waitingByteCounts[group] = rest > 0 ? rest : nil
        waitingCount -= 1
    }

    func tick(isRunning: Bool) {
        replicas.tick()
        server.tick()
        guard !isRunning, farewellTicks > 0 else { return }
        farewellTicks -= 1
        if farewellTicks == 0 { for number in forwarded.keys.ordered() { forwarded[number]?.leave() } }
    }

    func close() {
        isClosed = true
        server.close()
        replicas.close()
    }
}
