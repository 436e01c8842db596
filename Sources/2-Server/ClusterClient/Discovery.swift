import RaftoralBase
import RaftoralCoreMessages
import RaftoralTransport

/// Asks peers who they are.
public final class Discovery {
    public typealias Answer = (peer: HostPort, result: Result<DiscoveredPeer, GRPCStatus>)

    private let environment: Environment
    private let limits: Limits
    private var random: SeededRandom

    /// How long one peer may take for one answer.
    package static let attemptTimeout = Nanoseconds.milliseconds(1_500)
    /// The first pause between attempts to discover a peer.
    package static let firstBackoff = Nanoseconds.milliseconds(100)
    /// The longest pause between attempts to discover a peer.
    package static let backoffMax = Nanoseconds.seconds(2)

    public init(environment: Environment, limits: Limits) {
        self.environment = environment
        self.limits = limits
        random = SeededRandom(seed: environment.randomSeed ^ 0xD15C_0FE5)
    }

    /// Asks every peer once, all at the same time; the answers stand in the order of `peers`. A name that stands for
    /// several addresses is several peers.
    public func askOnce(_ peers: [HostPort]) async -> [Answer] {
        await withCheckedContinuation { continuation in
            PeerNames.resolve(peers, on: environment.network) { [self] found in
                found.ask({ self.ask($0, $1, completion: $2) }) { (replies: [PeerNames.Reply<DiscoveredPeer>]) in
                    continuation.resume(returning: replies.map { ($0.address, $0.result) })
                }
            }
        }
    }

    /// Asks again, with growing pauses, until `isEnough`, the deadline, or the task is cancelled; returns the last round's answers.
    /// `report` gets every answer that is new: a peer that keeps failing for the same reason is reported once.
    public func ask(
        _ peers: [HostPort], until deadline: Nanoseconds, report: (Answer) -> Void = { _ in },
        isEnough: ([DiscoveredPeer]) -> Bool
    ) async -> [DiscoveredPeer] {
        var told: [HostPort: String] = [:]
        var backoff = Self.firstBackoff
        while true {
            let answers = await askOnce(peers)
            for answer in answers {
                let text =
                    switch answer.result {
                    case .success(let found): "found \(found.nodeID) \(found.role)"
                    case .failure(let status): status.message
                    }
                if told.updateValue(text, forKey: answer.peer) != text { report(answer) }
            }
            let found = answers.compactMap { try? $0.result.get() }
            guard !isEnough(found), !Task.isCancelled, environment.clock.now + backoff < deadline else { return found }
            await pause(backoff / 2 + UInt64.random(in: 0...backoff / 2, using: &random))
            backoff = min(backoff * 3 / 2, Self.backoffMax)
        }
    }

    package func pause(_ time: Nanoseconds) async {
        await withCheckedContinuation { continuation in
            _ = environment.clock.schedule(after: time) { continuation.resume() }
        }
    }

    /// A client for one peer; close it after use.
    package func client(_ peer: HostPort, name: HostPort? = nil) -> NodeClient {
        NodeClient(
            environment: environment, limits: limits.wire, target: peer, name: name,
            random: SeededRandom(seed: random.next()))
    }

    package func ask(
        _ peer: HostPort, _ name: HostPort?, completion: @escaping (Result<DiscoveredPeer, GRPCStatus>) -> Void
    ) {
        let start = environment.clock.now
        call(peer, name, DiscoveryRequest()) { [clock = environment.clock] result in
            completion(result.map { DiscoveredPeer($0, askedAt: peer, latency: clock.now - start) })
        }
    }

    package func call(
        _ peer: HostPort, _ name: HostPort?, _ request: DiscoveryRequest,
        completion: @escaping (Result<DiscoveryResponse, GRPCStatus>) -> Void
    ) {
        let client = client(peer, name: name)
        client.call(RaftServicePath.discover, request, DiscoveryResponse.self, timeout: Self.attemptTimeout) { result in
            client.close()
            completion(result)
        }
    }
}
