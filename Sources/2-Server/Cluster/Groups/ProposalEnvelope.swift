import RaftoralBase

/// What stands in front of the payload of every entry that a node proposes: when the leader took it, by the cluster's time, and who waits.
///
///     version u8 | Unix milliseconds i64 | origin node u64 | incarnation u64 | sequence u64 | payload
///
/// The time is `EntryTime.log`. If that of the workflows differs, the version is 2, and it follows the payload as an i64; that
/// needs protocol level 9. On the way to the leader, a time below 0 asks for an entry that is at least as late as its magnitude.
///
/// All integers are little-endian. The time is at a fixed place so that a leader stamps a forwarded proposal without
/// encoding it again. Entries that Raft itself appends have no data and no envelope.
///
/// A state machine applies each proposal id once, so a node may repeat a proposal at any time. If a node installs an
/// image that already contains its command, it knows that the command took effect, but not the result. The caller then
/// gets `UNAVAILABLE`, and repeats the call with its own `request_id`.
package struct ProposalEnvelope {
    static let version: UInt8 = 1
    private static let versionWithTwoTimes: UInt8 = 2
    static let byteCount = 33
    static let suffixByteCount = 8
    private static let timeOffset = 1

    package var time: EntryTime
    package var origin: ProposalID
    package var payload: ArraySlice<UInt8>

    static func encode(payload: [UInt8], origin: ProposalID, notBefore: Int64 = 0) -> [UInt8] {
        [UInt8](byteCountMax: byteCount + payload.count) { buffer, count in
            let bytes = UnsafeMutableRawBufferPointer(buffer)
            bytes[0] = version
            bytes.storeBytes(of: (0 &- notBefore).littleEndian, toByteOffset: timeOffset, as: Int64.self)
            bytes.storeBytes(of: origin.node.rawValue.littleEndian, toByteOffset: 9, as: UInt64.self)
            bytes.storeBytes(of: origin.incarnation.rawValue.littleEndian, toByteOffset: 17, as: UInt64.self)
            bytes.storeBytes(of: origin.sequence.littleEndian, toByteOffset: 25, as: UInt64.self)
            payload.withUnsafeBytes {
                UnsafeMutableRawBufferPointer(rebasing: bytes[byteCount...]).copyMemory(from: $0)
            }
            count = byteCount + payload.count
        }
    }

    /// Writes the leader's time into an encoded envelope; leaves anything else as it is.
    static func stamp(_ data: inout [UInt8], _ time: EntryTime) {
        guard let end = payloadEnd(of: data) else { return }
        if end < data.count { data.removeLast(suffixByteCount) }
        data.withUnsafeMutableBytes {
            $0[0] = time.log == time.workflows ? version : versionWithTwoTimes
            $0.storeBytes(of: time.log.littleEndian, toByteOffset: timeOffset, as: Int64.self)
        }
        if time.log != time.workflows { withUnsafeBytes(of: time.workflows.littleEndian) { data += $0 } }
    }

    /// Nil if the data is no envelope.
    private static func payloadEnd(of data: [UInt8]) -> Int? {
        let end =
            data.first == version ? data.count : data.first == versionWithTwoTimes ? data.count - suffixByteCount : 0
        return end >= byteCount ? end : nil
    }

    static func payload(of data: [UInt8]) -> ArraySlice<UInt8> {
        payloadEnd(of: data).map { data[byteCount..<$0] } ?? []
    }

    static func time(of data: [UInt8]) -> EntryTime? {
        guard let end = payloadEnd(of: data) else { return nil }
        return data.withUnsafeBytes { bytes in
            let read = { Int64(littleEndian: bytes.loadUnaligned(fromByteOffset: $0, as: Int64.self)) }
            return EntryTime(workflows: read(end < bytes.count ? end : timeOffset), log: read(timeOffset))
        }
    }

    /// The log's time in an encoded envelope; nil of anything else.
    package static func milliseconds(of data: [UInt8]) -> Int64? { time(of: data)?.log }

    package init(decoding data: [UInt8]) throws(MalformedBytes) {
        guard let time = Self.time(of: data) else {
            throw MalformedBytes(offset: 0, expected: "a whole envelope of version 1 or 2")
        }
        var reader = ByteReader(data)
        _ = (try reader.byte(), try reader.signed())
        let node = NodeID(try reader.fixed64())
        let incarnation = Incarnation(try reader.fixed64())
        origin = ProposalID(node: node, incarnation: incarnation, sequence: try reader.fixed64())
        (self.time, payload) = (time, Self.payload(of: data))
    }

    func entry(at index: LogIndex) -> AppliedEntry {
        AppliedEntry(
            index: index, timeMilliseconds: time.workflows, origin: origin, leadMilliseconds: time.log &- time.workflows
        )
    }
}
