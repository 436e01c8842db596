import RaftoralBase
import RaftoralClusterClient
import RaftoralReactor

/// Asks every peer who it is, all at the same time; the answers stand in the order of `peers`, without those that did
/// not answer. With `patience`, asks again with growing pauses until one answers or that much time has passed.
///
/// The id for a node that joins these peers is expected to be `nextNodeID` of the answers; what the cluster assigns
/// counts.
public func discoverPeers(
    _ peers: [HostPort], on loop: EventLoop, patience: Duration? = nil, limits: Limits = Limits()
) async -> [DiscoveredPeer] {
    let found = try? await loop.hop {
        var generator = SystemRandomNumberGenerator()
        let environment = loop.environment(disk: FileDisk(), randomSeed: generator.next())
        let discovery = Discovery(environment: environment, limits: limits)
        guard let patience else {
            return await discovery.askOnce(peers).compactMap { try? $0.result.get() }
        }
        let deadline = loop.clock.now + patience.nanoseconds
        return await discovery.ask(peers, until: deadline) { !$0.isEmpty }
    }
    return found ?? []
}
