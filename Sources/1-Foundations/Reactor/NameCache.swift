import RaftoralBase
import RaftoralCUV

/// The lookups of a loop, and the last addresses of each name. Confined to the loop.
///
/// Every use of a name asks the resolver, because a node may have moved a moment ago. A name has one lookup at a time, which all
/// its users share. The lookup continues when they give up, so that its answer serves the next one.
final class NameCache {
    /// Names whose last addresses are kept.
    static let cachedNameCountMax = 1_024
    /// A lookup that takes longer is reported as slow.
    static let quickLookupMillisecondsMax: UInt64 = 1_000

    private final class Name {
        var addresses: [SocketAddress] = []
        /// Nil while there is no lookup.
        var askedAt: Nanoseconds?
        var lastDuration: Nanoseconds = 0
        var waiters: [(id: UInt64, port: UInt16, completion: (NameResolution.Answer) -> Void)] = []
    }

    /// Hears of a slow lookup when it ends, unless the last one of that name was slow, too.
    var onSlowLookup: (_ host: String, _ milliseconds: UInt64) -> Void = { _, _ in }
    private unowned let loop: EventLoop
    private var names: [String: Name] = [:]
    private var lastID: UInt64 = 0

    init(loop: EventLoop) { self.loop = loop }

    func lastAddresses(of address: HostPort) -> [SocketAddress] {
        names[address.host]?.addresses.map { $0.withPort(address.port) } ?? []
    }

    /// Says that the present lookup of the name is slow, or that the last one was. Otherwise nil.
    func slowness(of host: String) -> String? {
        guard let name = names[host] else { return nil }
        if let askedAt = name.askedAt, Self.isSlow(loop.clock.now - askedAt) {
            return "the DNS lookup of \(host) is slow: no answer for \((loop.clock.now - askedAt) / 1_000_000) ms"
        }
        guard Self.isSlow(name.lastDuration) else { return nil }
        return "the DNS lookup of \(host) is slow: it took \(name.lastDuration / 1_000_000) ms"
    }

    /// Completes once, later. If no name server answers, it completes with the last addresses.
    /// - Returns: what cancels the completion.
    func lookUp(_ address: HostPort, completion: @escaping (NameResolution.Answer) -> Void) throws(ReactorError)
        -> () -> Void
    {
        let name = entry(of: address.host)
        if name.askedAt == nil {
            _ = try NameResolution(loop: loop, address: address) { [self] in take($0, for: name, host: address.host) }
            name.askedAt = loop.clock.now
        }
        lastID += 1
        name.waiters.append((lastID, address.port, completion))
        return { [weak name, id = lastID] in name?.waiters.removeAll { $0.id == id } }
    }

    /// Releases the waiters, whose lookups never end once the loop closes.
    func close() { names = [:] }

    private func entry(of host: String) -> Name {
        if let known = names[host] { return known }
        if names.count >= Self.cachedNameCountMax, let idle = names.firstIndex(where: { $0.value.askedAt == nil }) {
            names.remove(at: idle)
        }
        let name = Name()
        names[host] = name
        return name
    }

    private func take(_ answer: NameResolution.Answer, for name: Name, host: String) {
        let duration = loop.clock.now - (name.askedAt.take() ?? loop.clock.now)
        if Self.isSlow(duration), !Self.isSlow(name.lastDuration) { onSlowLookup(host, duration / 1_000_000) }
        name.lastDuration = duration
        switch answer {
        case .success(let addresses): name.addresses = addresses
        case .failure(let error): if error.code != UV_EAI_AGAIN.rawValue { name.addresses = [] }
        }
        let found = name.addresses
        for waiter in exchange(&name.waiters, with: []) {
            waiter.completion(found.isEmpty ? answer : .success(found.map { $0.withPort(waiter.port) }))
        }
    }

    private static func isSlow(_ duration: Nanoseconds) -> Bool { duration > .milliseconds(quickLookupMillisecondsMax) }
}

extension EventLoop {
    /// Runs `action` when a DNS lookup has been slow, once until a lookup of that name is quick again.
    package func onSlowLookup(_ action: @escaping (_ host: String, _ milliseconds: UInt64) -> Void) {
        names.onSlowLookup = action
    }
}
