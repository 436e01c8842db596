import RaftoralBase

/// What a client remembers of one server, so that a call depends neither on the name server nor on the path that has just failed.
final class KnownServer {
    /// The name of a server is resolved again after this time.
    static let resolvedMillisecondsMax: UInt64 = 5_000
    /// A call waits for so long for the name server, and then uses the last addresses.
    static let resolverPatienceMillisecondsMax: UInt64 = 300
    /// Addresses that were neither resolved nor used with success for so long are dropped.
    static let keptAddressMillisecondsMax: UInt64 = 3_600_000
    /// The time to connect to a server with several addresses. The first one gets half of it.
    static let outsideConnectMillisecondsMax = 5_000
    /// The default of `CURLOPT_MAXAGE_CONN`.
    private static let idleSecondsDefault = 118

    /// In the order in which they are tried.
    private(set) var hosts: [String] = []
    private let address: HostPort
    private let loop: EventLoop
    private let threads: WorkThreads
    private var resolution: NameResolution?
    private var waiters: [ObjectIdentifier: (_ failure: String?) -> Void] = [:]
    private var patience: (any ScheduledTimer)?
    private var askAt: Nanoseconds = 0
    private var confirmedAt: Nanoseconds = 0
    private var failedAt: Nanoseconds?

    init(_ address: HostPort, on loop: EventLoop, threads: WorkThreads) {
        (self.address, self.loop, self.threads) = (address, loop, threads)
    }

    private var now: Nanoseconds { loop.clock.now }

    /// The connections that were idle when another one failed may be just as dead.
    var idleSecondsMax: Int { min(Self.idleSecondsDefault, failedAt.map { Int((now - $0) / .seconds(1)) } ?? .max) }

    /// Completes, perhaps at once, when `hosts` can be used, or with the reason why there are none.
    func resolve(for call: AnyObject, completion: @escaping (_ failure: String?) -> Void) {
        if now > confirmedAt + .milliseconds(Self.keptAddressMillisecondsMax) { hosts = [] }
        waiters[ObjectIdentifier(call)] = completion
        if resolution == nil, hosts.isEmpty || now >= askAt { return ask() }
        if !hosts.isEmpty, patience == nil { release(nil) }
    }

    func cancel(for call: AnyObject) {
        waiters[ObjectIdentifier(call)] = nil
        // A late answer serves the next call, which would otherwise time out like this one.
        if waiters.isEmpty, hosts.isEmpty, resolution?.hasBegun != true { close() }
    }

    func close() {
        resolution.take()?.cancel()
        patience.take()?.cancel()
    }

    func didAnswer(at host: String) {
        confirmedAt = now
        hosts = hosts.filter { $0 == host } + hosts.filter { $0 != host }
    }

    /// The server may have moved, so the next call also asks the name server.
    func didFail(at host: String?) {
        (failedAt, askAt) = (now, 0)
        hosts = hosts.filter { $0 != host } + hosts.filter { $0 == host }
    }

    private func ask() {
        do throws(ReactorError) {
            resolution = try NameResolution(loop: loop, address: address, on: threads) { [weak self] in self?.take($0) }
        } catch { return take(.failure(error)) }
        guard !hosts.isEmpty else { return }
        patience = loop.clock.schedule(after: .milliseconds(Self.resolverPatienceMillisecondsMax)) { [weak self] in
            self?.release(nil)
        }
    }

    private func take(_ answer: NameResolution.Answer) {
        (resolution, askAt) = (nil, now + .milliseconds(Self.resolvedMillisecondsMax))
        switch answer {
        case .success(let addresses):
            let found = SocketAddress.interleaved(addresses).map(\.hostPort.host)
            hosts = hosts.filter(found.contains) + found.filter { !hosts.contains($0) }
            confirmedAt = now
            release(nil)
        case .failure(let error): release(hosts.isEmpty ? "cannot resolve \(address.host): \(error.reason)" : nil)
        }
    }

    private func release(_ failure: String?) {
        patience.take()?.cancel()
        for waiter in exchange(&waiters, with: [:]).values { waiter(failure) }
    }
}
