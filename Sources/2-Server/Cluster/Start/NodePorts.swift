import RaftoralBase
import RaftoralTransport

/// Where a node listens, and who gets its connections. Until the node serves, whoever connects is turned away at once and tries again.
/// The ports stay the same when the node changes its group.
final class NodePorts {
    /// Connections that wait while a node changes its group. Further ones are closed.
    private static let heldConnectionCountMax = 1_024

    /// Takes the connections while the node looks for its cluster.
    var substitute: GRPCServer?
    var clientPort: ClientPort?
    private var server: GRPCServer?
    private var held: [any Connection]?

    func accept(_ connection: any Connection) {
        if let server = server ?? substitute { return server.accept(connection) }
        guard let count = held?.count, count < Self.heldConnectionCountMax else { return connection.close() }
        // TLS would otherwise keep all that arrives.
        connection.isReadingPaused = true
        held?.append(connection)
    }

    func open(to server: GRPCServer) {
        self.server = server
        for connection in held.take() ?? [] {
            server.accept(connection)
            connection.isReadingPaused = false
        }
    }

    /// New connections wait for the next server. Peers and clients that were refused would back off.
    func hold() { (server, held) = (nil, held ?? []) }

    func close() {
        server = nil
        for connection in held.take() ?? [] { connection.close() }
    }
}
