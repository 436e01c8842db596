import RaftoralBase

/// What a standby tells `raftoral standby promote` about itself.
package struct StandbyReport: Equatable, Sendable {
    package enum Phase: UInt8, Sendable {
        /// The standby has not reached the end of the archive since it started, or it loads an image.
        case catchingUp
        case following
        /// A seal names the standby, which waits for the fence.
        case sealed
        case promoted
    }

    /// The only method that a standby serves. Its request is empty, and its answer is `encoded`.
    package static let methodPath = "/raftoral.StandbyService/Report"

    package var record: StandbyRecord
    package var phase = Phase.catchingUp
    /// The newest applied entry.
    package var index: LogIndex = 0
    /// How much of the image that it loads has arrived.
    package var imageByteCount: UInt64 = 0
    /// Why the last attempt to continue has failed.
    package var problem: String?
    /// False if the process ends after the promotion.
    package var willServe = true
    /// The state may remember proposals of a node that the membership in the archive does not show yet.
    var highestProposer = NodeID.none
    /// The keys that the standby can read a seal with. An empty id stands for no encryption.
    var keyIDs: [[UInt8]] = []

    package init(_ record: StandbyRecord, keys: ArchiveKeys) {
        self.record = record
        keyIDs = keys.keys.map(\.id) + (keys.acceptsPlain ? [[]] : [])
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        record.write(to: &writer)
        writer.append(phase.rawValue)
        for number in [index.rawValue, imageByteCount, highestProposer.rawValue] { writer.append(varint: number) }
        writer.append(varint: willServe ? 1 : 0)
        writer.append(text: problem ?? "")
        writer.append(varint: UInt64(keyIDs.count))
        for id in keyIDs { writer.append(string: id) }
        return writer.bytes
    }

    /// It ignores further bytes, so that a later release can add fields.
    package init(decoding bytes: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(bytes)
        record = try StandbyRecord.read(from: &reader)
        guard let phase = Phase(rawValue: try reader.byte()) else { throw reader.expected("a phase") }
        self.phase = phase
        (index, imageByteCount) = (LogIndex(try reader.number()), try reader.number())
        (highestProposer, willServe) = (NodeID(try reader.number()), try reader.number() != 0)
        let text = try reader.text()
        problem = text.isEmpty ? nil : text
        for _ in 0..<(try reader.count(minimumByteCount: 1)) { keyIDs.append(try reader.string()) }
    }
}
