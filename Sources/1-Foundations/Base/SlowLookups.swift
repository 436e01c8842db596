/// A network whose name server can be slow.
package protocol LookupReporting {
    /// Says that the DNS lookup of the host is slow. Nil if it is not.
    func slowness(ofLookup host: String) -> String?
}

extension Network {
    /// What to append to the text of a failure to reach these addresses. It is empty unless a DNS lookup is slow.
    package func lookupNote(for addresses: [HostPort]) -> String {
        guard let network = self as? any LookupReporting else { return "" }
        return addresses.compactMap { network.slowness(ofLookup: $0.host) }.first.map { " (\($0))" } ?? ""
    }
}

extension Network {
    /// Runs `body` once the name has addresses, or cannot be resolved, or `patience` is over. A call with a short timeout that
    /// follows does not spend its time on a slow name server, because it can use these addresses.
    package func afterLookup(
        of address: HostPort, within patience: Nanoseconds, on clock: any Clock, _ body: @escaping () -> Void
    ) {
        guard self is any LookupReporting else { return body() }
        var pending: (() -> Void)? = body
        let timer = clock.schedule(after: patience) { pending.take()?() }
        resolve(address) { _ in
            timer.cancel()
            pending.take()?()
        }
    }
}
