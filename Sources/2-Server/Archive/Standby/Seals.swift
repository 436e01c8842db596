import RaftoralBase
import RaftoralMessages

extension ObjectHeader {
    /// How long a standby waits after it has confirmed this seal. The tenth covers clocks that run at different rates.
    package var fenceMilliseconds: UInt64 { boundMilliseconds.map { $0 + ($0 + 9) / 10 } ?? 0 }

    /// The first object of the chain of this seal's successor. It needs no image, so the first lease waits for none. It has no
    /// bound, because the new nodes have stated none yet.
    func beginning(after predecessor: String) -> ObjectHeader {
        var gap = ObjectHeader(.gap)
        (gap.last, gap.lastMilliseconds, gap.digestAfter) = (last + 1, lastMilliseconds, digestAfter)
        (gap.protocolLevel, gap.members, gap.predecessor) = (protocolLevel, members, predecessor)
        gap.branches = branches
        return gap
    }
}

extension ArchiveChain {
    /// As `end`, but the keys have authenticated the header. A seal repeats its bound, so it must not be forged.
    package func authenticEnd(near hint: LogIndex = 0) async throws(ArchiveError) -> ObjectHeader {
        while true {
            guard let end = try await end(near: hint) else { throw lack(of: 1) }
            if let header = try await confirmed(end.first, try await read(end.first)?.header) { return header }
        }
    }

    /// Checks the floor after `header` was read or created. Returns nil if its name is void.
    func confirmed(_ name: LogIndex, _ header: ObjectHeader?) async throws(ArchiveError) -> ObjectHeader? {
        guard try await floor(above: name) == nil else { return nil }
        guard let header else { throw .missing(object: describe(log: name)) }
        didAccept(header)
        return header
    }

    /// The chain whose seal has made this cluster; nil if the store has none.
    package func predecessor() async throws(ArchiveError) -> ArchiveChain? {
        for id in try await Self.clusterIDs(in: store) where id != clusterID {
            let end = try await chain(of: id).end()
            if end?.kind == .seal, end?.members.clusterID == clusterID { return chain(of: id) }
        }
        return nil
    }

    /// As `end`, for the cluster that writes this chain.
    func ownEnd(reaching index: LogIndex) async throws(ArchiveError) -> ObjectHeader? {
        if let end = try await end(reaching: index) { return end }
        return try await deletedSeal()
    }

    /// The seal may be gone with this cluster's folder, while the first link of the successor still tells of it.
    private func deletedSeal() async throws(ArchiveError) -> ObjectHeader? {
        do {
            for id in try await ArchiveChain.clusterIDs(in: store) {
                let other = chain(of: id).chain(ofGroup: .firstWorkflows)
                if let first = try await other.header(1), first.predecessor == clusterID {
                    return first.next(.seal)
                }
            }
        } catch {
            if error.isTransient { throw error }
        }
        return nil
    }
}
