import RaftoralBase

/// What stands in front of the payload of every entry that a node proposes: when the leader took it, by the cluster's time, and who waits.
///
///     version u8 | Unix milliseconds i64 | origin node u64 | incarnation u64 | sequence u64 | payload
///
/// All integers are little-endian. The time is at a fixed place so that a leader stamps a forwarded proposal without
/// encoding it again. Entries that Raft itself appends have no data and no envelope.
///
/// A state machine applies each proposal id once, so a node may repeat a proposal at any time. If a node installs an
/// image that already contains its command, it knows that the command took effect, but not the result. The caller then
/// gets `UNAVAILABLE`, and repeats the call with its own `request_id`.
package struct ProposalEnvelope {
    static let version: UInt8 = 1
    static let byteCount = 33
    private static let timeOffset = 1

    package var timeMilliseconds: Int64
    package var origin: ProposalID
    package var payload: ArraySlice<UInt8>

    static func encode(payload: [UInt8], origin: ProposalID) -> [UInt8] {
        [UInt8](byteCountMax: byteCount + payload.count) { buffer, count in
            let bytes = UnsafeMutableRawBufferPointer(buffer)
            bytes[0] = version
            bytes.storeBytes(of: 0, toByteOffset: timeOffset, as: Int64.self)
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
    static func stamp(_ data: inout [UInt8], timeMilliseconds: Int64) {
        guard data.count >= byteCount, data[0] == version else { return }
        data.withUnsafeMutableBytes {
            $0.storeBytes(of: timeMilliseconds.littleEndian, toByteOffset: timeOffset, as: Int64.self)
        }
    }

    /// The time in an encoded envelope; nil of anything else.
    package static func milliseconds(of data: [UInt8]) -> Int64? {
        guard data.count >= byteCount, data[0] == version else { return nil }
        return data.withUnsafeBytes {
            Int64(littleEndian: $0.loadUnaligned(fromByteOffset: timeOffset, as: Int64.self))
        }
    }

    package init(decoding data: [UInt8]) throws(MalformedBytes) {
        var reader = ByteReader(data)
        let version = try reader.byte()
        guard version == Self.version else {
            throw MalformedBytes(offset: 0, expected: "envelope version \(Self.version), found \(version)")
        }
        timeMilliseconds = try reader.signed()
        let node = NodeID(try reader.fixed64())
        let incarnation = Incarnation(try reader.fixed64())
        origin = ProposalID(node: node, incarnation: incarnation, sequence: try reader.fixed64())
        payload = data[Self.byteCount...]
    }
}
