import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// What all routed calls of a node share (docs/internals/decisions/0050-routing.md). Confined to the loop.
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
