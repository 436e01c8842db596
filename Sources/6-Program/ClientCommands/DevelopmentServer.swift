import RaftoralBase
import RaftoralMessages

/// Finds `raftoral dev` for a command that was given no address.
enum DevelopmentServer {
    private static let address = HostPort(host: "127.0.0.1", port: 7233)
    /// How long a command without an address waits for each of the two default ports.
    private static let defaultPortSeconds: UInt64 = 2

    /// Returns a client of the development server, or nil if the command keeps its address.
    /// - Parameter plain: has no credentials. They are meant for another server, and this one needs none.
    static func client(for options: ClientOptions, plain: Environment) async -> ClusterClient? {
        guard options.givenAddress == nil, !options.security.isTLS,
            await refusesConnections(ClientOptions.defaultAddress, plain.network)
        else { return nil }
        var options = options
        options.givenAddress = PeerList(addresses: [address])
        let client = ClusterClient(environment: plain, options: options)
        // Temporal's own server has this port, too, and so may a tunnel to production.
        let status = try? await client.call(ClusterStatusRequest(), at: address, timeout: defaultPortSeconds)
        guard status?.isDevelopment == true else { return nil }
        Console.error("Using 'raftoral dev' at \(address), because nothing listens at \(ClientOptions.defaultAddress).")
        return client
    }

    /// A timeout does not count, because a busy node may be listening.
    private static func refusesConnections(_ address: HostPort, _ network: any Network) async -> Bool {
        await withCheckedContinuation { (continuation: CheckedContinuation<Bool, Never>) in
            network.connect(to: address, timeout: .seconds(defaultPortSeconds)) { result in
                if case .success(let connection) = result { connection.close() }
                guard case .failure(.cannotConnect) = result else { return continuation.resume(returning: false) }
                continuation.resume(returning: true)
            }
        }
    }
}
