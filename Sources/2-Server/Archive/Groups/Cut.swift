import RaftoralBase
import RaftoralMessages

/// A state of a cluster with several groups: one position in the chain of each. A promotion stores its cut in the archive, after it
/// has sealed all chains. The first cut that is stored holds.
package struct Cut: Equatable, Sendable {
    package enum Choice: String, CaseIterable, Sendable {
        /// The newest time that all chains have passed.
        case common
        /// The end of each chain. Unless all groups have stopped, one may remember a message that its sender has lost.
        case newest
    }

    package struct Position: Equatable, Sendable {
        package var group: GroupID
        package var point: ArchivePoint
        var digest: UInt64
    }

    /// Has the time, the longest lease and the members. In a stored cut these are the members of the successor.
    package var header: ObjectHeader
    package var positions: [Position]

    package subscript(group: GroupID) -> Position? { positions.first { $0.group == group } }

    /// What a seal at the group's position would say if the cluster had no other chain.
    func seal(of group: GroupID) -> ObjectHeader? {
        guard let position = self[group] else { return nil }
        var last = header
        (last.last, last.lastMilliseconds) = (position.point.index, position.point.milliseconds)
        last.digestAfter = position.digest
        last.announceBranches(of: group, split: nil, since: 0)
        return last.next(.seal)
    }

    fileprivate var body: [UInt8] {
        var writer = ByteWriter()
        writer.append(varint: UInt64(positions.count))
        for position in positions {
            writer.append(varint: position.group.rawValue)
            writer.append(varint: position.point.index.rawValue)
            writer.append(varint: UInt64(clamping: position.point.milliseconds))
            writer.append(fixed: position.digest)
        }
        return writer.bytes
    }
}

extension Cut {
    package init(_ header: ObjectHeader, body: [UInt8]) throws(MalformedBytes) {
        var (reader, positions) = (ByteReader(body), [Position]())
        guard header.kind == .cut else { throw reader.expected("a cut") }
        for _ in 0..<(try reader.count(minimumByteCount: 11)) {
            let group = try reader.group()
            let point = ArchivePoint(index: LogIndex(try reader.number()), milliseconds: Int64(try reader.number()))
            positions.append(Position(group: group, point: point, digest: try reader.fixed64()))
        }
        try reader.end()
        self.init(header: header, positions: positions)
    }
}

extension ArchiveChain {
    /// Where the successor of this cluster begins; nil until a promotion of several groups has decided that.
    package func storedCut() async throws(ArchiveError) -> Cut? {
        guard let bytes = try await get(names.cut) else { return nil }
        let (header, body) = try await work.run { [codec, names] () throws(ArchiveError) in
            try codec.decode(bytes, named: names.cut)
        }
        do throws(MalformedBytes) { return try Cut(header, body: body) } catch {
            throw .damaged(object: codec.describe(names.cut), reason: error.description)
        }
    }

    /// Returns the cut that holds, which may be an earlier one.
    func propose(_ cut: Cut) async throws(ArchiveError) -> Cut {
        if try await create(names.cut, cut.header, { cut.body }) { return cut }
        guard let found = try await storedCut() else { throw .missing(object: codec.describe(names.cut)) }
        return found
    }
}
