import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage

/// What a standby keeps in its `StandbyFile`. It stays after the promotion, so that both commands can be repeated.
///
/// The content is three strings (token, address, cluster id), the group (varint), and the varint 0, or 1 and the header
/// of a seal. The header of the last link and the varint `isPromised` may follow.
///
/// A standby has `state/N.state`, and neither a log nor an `identity`, so nodes refuse its directory. After the fence
/// it takes these steps, each of which it can repeat after a crash:
///
/// 1. It creates the first object of the new cluster's chain: a gap that names the old cluster instead of an image.
/// 2. It stores the seal in this record.
/// 3. It raises the store's index and term by 1, with the new voters (`Succession`), and writes `state/0.state`.
/// 4. It writes `identity`.
package struct StandbyRecord: Equatable, Sendable {
    static let tokenPrefix = "standby-"

    /// A seal names the directory by this random text. An emptied directory at the same address must not become the same node
    /// again, because it has forgotten that node's votes and entries.
    package var token: String
    /// Where the other nodes will reach this one.
    package var address: String
    /// The cluster that the standby follows; empty until it has found one.
    package var clusterID = ""
    package var group = GroupID.firstWorkflows
    /// Set when the fence has passed and the successor's chain has begun. From then on the store may be beyond the seal.
    package var seal: ObjectHeader?
    /// The applied link that has last changed the members, for a `Detachment`.
    var lastLink: ObjectHeader?
    /// The seal is that of a `Detachment`, which is not committed yet.
    package var isPromised = false

    /// Returns nil if the directory has never been a standby's. Blocks.
    package static func load(from file: StandbyFile) throws(StandbyError) -> StandbyRecord? {
        do {
            guard let bytes = try file.load() else { return nil }
            var reader = ByteReader(bytes)
            var record = try read(from: &reader)
            if reader.offset < bytes.count {
                record.lastLink = try ObjectHeader(from: &reader)
                record.isPromised = try reader.number(below: 2) == 1
            }
            try reader.end()
            return record
        } catch {
            if case StorageError.disk(let cause) = error { throw .refused("\(cause). Check --data-dir") }
            throw .refused(
                "\(file.path) is damaged. Start a standby with a new --data-dir, or a promoted one with 'raftoral serve'"
            )
        }
    }

    package func member(of successor: MembershipState) -> MembershipRecord? {
        successor.members.first { $0.requestID == token && $0.address == address && $0.group == group }
    }

    /// Whether a promoted cluster has a member here, and others from which it can get its group's data again.
    func isPlaceOfNode(in cluster: MembershipState) -> Bool {
        guard let own = cluster.members.first(where: { $0.address == address }) else { return false }
        return cluster.members(of: own.group).count > 1
            && cluster.members.contains { $0.requestID.hasPrefix(Self.tokenPrefix) }
    }

    /// Lets `raftoral standby` run the node that has joined in the place of a promoted one. Blocks.
    package func saveAsPromoted(after end: ObjectHeader, to file: StandbyFile) throws(StorageError) {
        var (record, writer) = (self, ByteWriter())
        record.seal = end.next(.seal)
        record.write(to: &writer)
        try file.save(writer.bytes)
    }

    var isWellFormed: Bool {
        token.utf8.allSatisfy { (0x20..<0x7F).contains($0) } && HostPort(address) != nil && group != .membership
            && group < .spare
            && (clusterID.isEmpty || ObjectNames.isClusterID(clusterID))
    }

    func write(to writer: inout ByteWriter) {
        for text in [token, address, clusterID] { writer.append(text: text) }
        writer.append(varint: group.rawValue)
        writer.append(varint: seal == nil ? 0 : 1)
        seal?.write(to: &writer)
        guard let lastLink else { return }
        lastLink.write(to: &writer)
        writer.append(varint: isPromised ? 1 : 0)
    }

    static func read(from reader: inout ByteReader) throws(MalformedBytes) -> StandbyRecord {
        var record = StandbyRecord(token: try reader.printableText(), address: try reader.text())
        record.clusterID = try reader.text()
        record.group = try reader.group()
        guard record.isWellFormed else { throw reader.expected("an address and the id of a cluster") }
        if try reader.number(below: 2) == 1 { record.seal = try ObjectHeader(from: &reader) }
        return record
    }
}
