import RaftoralBase
import RaftoralCUV
import RaftoralLibC

/// TCP over libuv.
final class LoopNetwork: Network {
    private let loop: EventLoop
    private let usesReserve: Bool

    init(loop: EventLoop, usesReserve: Bool = false) { (self.loop, self.usesReserve) = (loop, usesReserve) }

    func listen(
        on address: HostPort, accept: @escaping (any Connection) -> Void
    ) throws(NetworkError) -> any Listener {
        try TCPListener.listen(on: address, loop: loop) { [loop, usesReserve] descriptor, remote in
            let reserved = loop.limits.reservedDescriptorCount
            guard usesReserve || descriptor < DescriptorBudget.countForConnections(reserved: reserved) else {
                // The log and the state stores need the rest, and operators.
                loop.refusedConnectionCount += 1
                return closeDescriptor(descriptor)
            }
            let connection = TCPConnection(loop: loop, remoteAddress: remote.hostPort)
            if connection.open(descriptor) { accept(connection) }
        }
    }

    func resolve(_ address: HostPort, completion: @escaping (Result<[HostPort], NetworkError>) -> Void) {
        if NameResolution.literal(address) != nil {
            _ = loop.clock.schedule(after: 0) { completion(.success([address])) }
            return
        }
        func complete(_ answer: NameResolution.Answer) {
            completion(
                answer.map { SocketAddress.interleaved($0).map(\.hostPort) }
                    .mapError { .cannotResolve(address.host, reason: $0.reason) })
        }
        do throws(ReactorError) {
            var patience: (any ScheduledTimer)?
            let cancel = try loop.names.lookUp(address) { answer in
                patience?.cancel()
                complete(answer)
            }
            let last = loop.names.lastAddresses(of: address)
            guard !last.isEmpty else { return }
            patience = loop.clock.schedule(after: .milliseconds(loop.limits.connectStaggerMilliseconds)) {
                cancel()
                complete(.success(last))
            }
        } catch {
            let reason = error.reason
            _ = loop.clock.schedule(after: 0) {
                completion(.failure(.cannotResolve(address.host, reason: reason)))
            }
        }
    }

    /// When the loop closes meanwhile, completes with `closedLocally`; never when it is closed already.
    func connect(
        to address: HostPort, timeout: Nanoseconds,
        completion: @escaping (Result<any Connection, NetworkError>) -> Void
    ) {
        ConnectAttempt(loop: loop, target: address, completion: completion).start(timeout: timeout)
    }
}

extension LoopNetwork: LookupReporting {
    func slowness(ofLookup host: String) -> String? { loop.names.slowness(of: host) }
}

extension NameResolution {
    /// The addresses of a name to listen on, in the order in which they are to be tried. Blocks on a name.
    static func bindable(_ address: HostPort, _ loop: EventLoop) throws(NetworkError) -> [SocketAddress] {
        guard loop.isOpen else { throw .cannotListen(address, reason: "the loop is closed") }
        if let literal = literal(address) { return [literal] }
        switch blocking(loop, address) {
        case .success(let found):
            return found.filter { $0.family == AF_INET } + found.filter { $0.family != AF_INET }
        case .failure(let error):
            throw .cannotResolve(address.host, reason: error.reason)
        }
    }
}
