import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Connections to the leader for calls of clients that are passed on to it. They are others than that of Raft's messages: a server
/// lets a client have so many calls at a time, and polls wait long.
final class LeaderChannels {
    private final class Channel {
        let channel: GRPCChannel
        var callCount = 0

        init(_ channel: GRPCChannel) { self.channel = channel }
    }

    private let environment: Environment
    private let limits: WireLimits
    private var random: SeededRandom
    private var target: HostPort?
    private var channels: [Channel] = []
    private var leader = NodeID.none

    init(environment: Environment, limits: WireLimits) {
        self.environment = environment
        self.limits = limits
        random = SeededRandom(seed: environment.randomSeed ^ 0x1EAD_E125)
    }

    /// Forwarded calls on one connection to the leader. Every server accepts so many.
    private static let callCountMax = 100

    func call(
        _ request: ForwardedCall, at address: HostPort, timeout: Nanoseconds,
        completion: @escaping (Result<[UInt8], GRPCStatus>) -> Void
    ) -> ClientCall {
        if target != address { close() }
        target = address
        let channel = freeChannel(to: address)
        channel.callCount += 1
        return channel.channel.unary(RaftServicePath.forward, request.encoded(), timeout: timeout, waitForReady: false)
        {
            channel.callCount -= 1
            completion($0)
        }
    }

    private func freeChannel(to address: HostPort) -> Channel {
        if let free = channels.first(where: { $0.callCount < Self.callCountMax }) { return free }
        let new = Channel(
            GRPCChannel(
                network: environment.network, clock: environment.clock, turns: environment.turns,
                target: address, limits: limits, random: SeededRandom(seed: random.next()),
                credentials: environment.credentials))
        channels.append(new)
        return new
    }

    /// Takes calls away from a node that leads no more. One that has died says nothing, and a poll would wait there until its
    /// connection is found to be dead.
    func follow(_ newLeader: NodeID) {
        guard newLeader != .none, newLeader != leader else { return }
        leader = newLeader
        close()
    }

    /// Calls under way fail, and are passed on to the next leader.
    func close() {
        let all = channels
        channels = []
        for channel in all { channel.channel.close() }
    }
}
