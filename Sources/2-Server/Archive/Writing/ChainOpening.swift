import RaftoralBase
import RaftoralCluster

/// How the chain of a group other than the first may begin, by what the chain of its parent says.
enum ChainOpening {
    /// The parent has not archived the group's beginning yet. A promotion would not find this chain, so it must give no lease.
    case awaitsParent
    case sealed(ObjectHeader)
    /// This gap continues the source's chain at the split, so the first lease waits for no image.
    case continuing(ObjectHeader)
    case needsImage

    /// - Parameter splitIndex: of the `split` that has made the group, if its log continues from there.
    static func of(_ group: GroupID, parent: ArchiveChain, splitIndex: LogIndex?) async throws(ArchiveError) -> Self {
        if parent.bugs.contains(.beginsUnannounced) { return .needsImage }
        guard let end = try await parent.end(reaching: splitIndex ?? 0) else { return .awaitsParent }
        if end.kind == .seal { return .sealed(end) }
        guard end.branches.contains(where: { $0.group == group }) else { return .awaitsParent }
        guard let index = splitIndex else { return .needsImage }
        guard end.last >= index else { return .awaitsParent }
        guard let object = try await object(covering: index, in: parent), let digest = object.digest(at: index),
            let entry = object.entries.first(where: { $0.index == index })
        else { return .needsImage }
        var gap = ObjectHeader(.gap)
        (gap.last, gap.lastMilliseconds, gap.digestAfter) = (index, entry.point.milliseconds, digest)
        (gap.source, gap.protocolLevel, gap.members) = (parent.group, end.protocolLevel, end.members)
        return .continuing(gap)
    }

    /// The result is nil if the object is pruned, or cannot be read with this node's keys.
    private static func object(covering index: LogIndex, in chain: ArchiveChain) async throws(ArchiveError)
        -> LogObject?
    {
        let earliest = LogIndex(index.rawValue - min(index.rawValue, UInt64(LogObject.logObjectEntryCountMax)))
        do throws(ArchiveError) {
            guard let name = try await chain.lastName(from: earliest, to: index) else { return nil }
            let object = try await chain.read(name)
            return try await chain.floor(above: name) == nil ? object : nil
        } catch {
            if case .store = error { throw error }
            return nil
        }
    }
}
