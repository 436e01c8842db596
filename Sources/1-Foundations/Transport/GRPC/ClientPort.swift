import RaftoralBase

/// A second port of a server, for clients only. It is closed while the server sends its clients away: after a GOAWAY most SDKs
/// connect to the same address again, and try the next one of a DNS name only when that is refused.
package final class ClientPort {
    /// Between attempts to listen again, while another program has the port.
    private static let retryMilliseconds: UInt64 = 500

    /// Numeric, and with the port that was taken for 0, so it stays the same and needs no resolver.
    package let address: HostPort
    /// Hears of each failed attempt to listen again.
    package var onFailure: (NetworkError) -> Void = { _ in }

    private let network: any Network
    private let clock: any Clock
    private weak var server: GRPCServer?
    private var listener: (any Listener)?
    private var retry: (any ScheduledTimer)?

    /// Checks that the address can be bound, and leaves it closed: a long start must not attract clients.
    package init(_ address: HostPort, network: any Network, clock: any Clock) throws(NetworkError) {
        let trial = try network.listen(on: address) { $0.close() }
        self.address = trial.address
        trial.close()
        self.network = network
        self.clock = clock
    }

    /// From now on the server opens and closes the port.
    /// - Parameter pathsOfNodes: the calls that this port refuses.
    package func serve(_ server: GRPCServer, except pathsOfNodes: Set<String>) {
        self.server = server
        for route in server.routes.all { route.isOnlyForNodes = pathsOfNodes.contains(route.path) }
        server.clientPort = self
        update()
    }

    func update() {
        retry.take()?.cancel()
        guard let server, server.takesClients else {
            listener.take()?.close()
            return
        }
        guard listener == nil else { return }
        do throws(NetworkError) {
            listener = try network.listen(on: address) { [weak server] connection in
                // A TLS handshake may end after the port has closed.
                guard let server, server.takesClients else { return connection.close() }
                server.accept(connection, isAtClientPort: true)
            }
        } catch {
            onFailure(error)
            retry = clock.schedule(after: .milliseconds(Self.retryMilliseconds)) { [weak self] in self?.update() }
        }
    }
}
