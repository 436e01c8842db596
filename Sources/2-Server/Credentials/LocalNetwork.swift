import RaftoralBase

/// Connects only to this machine. A client that has a token and no TLS may still learn other addresses, such as those of members.
final class LocalNetwork: Network {
    private let base: any Network
    private let clock: any Clock

    init(_ base: any Network, _ clock: any Clock) {
        self.base = base
        self.clock = clock
    }

    func listen(on address: HostPort, accept: @escaping (any Connection) -> Void) throws(NetworkError) -> any Listener {
        try base.listen(on: address, accept: accept)
    }

    func resolve(_ address: HostPort, completion: @escaping (Result<[HostPort], NetworkError>) -> Void) {
        base.resolve(address, completion: completion)
    }

    func connect(
        to address: HostPort, timeout: Nanoseconds, completion: @escaping (Result<any Connection, NetworkError>) -> Void
    ) {
        if address.isOnThisMachine { return base.connect(to: address, timeout: timeout, completion: completion) }
        let reason = "a token leaves this machine only over TLS: turn TLS on, or give --no-tls"
        _ = clock.schedule(after: 0) { completion(.failure(.cannotConnect(address, reason: reason))) }
    }
}

extension HostPort {
    package var isLoopback: Bool {
        let parts = host.split(separator: ".", omittingEmptySubsequences: false)
        return host == "localhost" || host == "::1"
            || parts.count == 4 && parts[0] == "127" && parts.allSatisfy { UInt8($0) != nil }
    }

    /// A connection to a wildcard address leads to this machine, too.
    package var isOnThisMachine: Bool { isLoopback || host == "0.0.0.0" || host == "::" }
}
