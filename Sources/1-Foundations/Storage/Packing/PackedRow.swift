import RaftoralBase

/// The compressed form of a run's state, or of a part of its history. Any thread may use it.
///
/// A value that begins with the byte 0 is *packed*. Any other value is *plain* protobuf. A run may have both kinds, so
/// nothing is migrated. Packing is local to a node: limits, quotas, `history_bytes` and `raftoral cluster verify` all
/// use the plain bytes.
///
/// These values stay plain:
///
/// - all values in a store of version 5;
/// - a value that packing would not make smaller, or that has more than 16 MiB (`packedRowByteCountMax`);
/// - a state of less than 256 bytes (`packedStateByteCountMin`), and that of a running run with callbacks;
/// - what a run writes after its history has reached 256 MiB (`packedHistoryByteCountMax`).
///
/// A reader enforces both upper limits, so a forged file cannot make it unpack more. A malformed value makes only its
/// own run unreadable.
///
/// The parts of a packed value, whose numbers are varints:
///
/// - mark: 0.
/// - form: 1: the frame contains the plain value. 2: it contains `EventDeltas`.
/// - size: the byte count of the plain value.
/// - repeats: their count, then four numbers for each: its distance from the end of the previous one, its length, the
///   source row, and the offset in that row.
/// - frame: a zstd frame (RFC 8878) without its first 4 bytes, the magic number. It needs the dictionary in
///   `RowDictionary`.
///
/// If the data of a payload has at least 256 bytes (`sharedPayloadByteCountMin`), a run stores it once, in the row
/// where it first appears. Each later copy in the history or the state is a *repeat*: the frame has zeros in its place.
/// Runs share nothing with each other.
///
/// The source row is a `first_event` of the same run, or 0 for the value itself. The offset counts plain bytes, so the
/// source may be packed or plain. The bytes at that offset are never a repeat themselves. A source row is at most 256
/// times as large as the payload, which bounds the work of a read; a payload that first appears in a larger row is
/// stored a second time.
///
/// zstd has level 1: level 3 saves up to 2 % more for 20 % more instructions. A dictionary learned from a cluster's own
/// runs, or one frame for many runs, would keep the data of deleted runs, and damage to it would lose many runs at
/// once.
package enum PackedRow {
    /// What the frame contains.
    package enum Form: UInt8 {
        case message = 1
        case events = 2
    }

    /// Where the bytes of a payload are stored.
    package struct Place: Equatable {
        /// The `first_event` of a row of the same run, or 0 for the row that refers to it.
        package var row: Int64
        /// Counts in the plain row, so it stays right when a backup unpacks that row.
        package var offset: Int

        package init(row: Int64, offset: Int) { (self.row, self.offset) = (row, offset) }
    }

    /// A payload that is stored elsewhere. The frame has zeros in its place.
    package struct Repeat {
        let range: Range<Int>
        let source: Place

        package init(_ range: Range<Int>, source: Place) { (self.range, self.source) = (range, source) }
    }

    private struct Header {
        let form: Form
        let byteCount: Int
        var repeats: [Repeat] = []

        init?(_ input: inout RowInput) {
            guard input.skip(0), let form = input.count(upTo: 127).flatMap({ Form(rawValue: UInt8($0)) }),
                let byteCount = input.count(upTo: packedRowByteCountMax), byteCount > 0,
                let count = input.count(upTo: byteCount / sharedPayloadByteCountMin)
            else { return nil }
            (self.form, self.byteCount) = (form, byteCount)
            var end = 0
            for _ in 0..<count {
                guard let gap = input.count(upTo: byteCount - end),
                    let length = input.count(upTo: byteCount - end - gap),
                    let row = input.count(upTo: .max), let offset = input.count(upTo: packedRowByteCountMax)
                else { return nil }
                end += gap + length
                repeats.append(Repeat(end - length..<end, source: Place(row: Int64(row), offset: offset)))
            }
        }
    }

    /// A larger row of the state store is not compressed, and a compressed row that claims more is refused.
    package static let packedRowByteCountMax = 16 << 20
    /// A payload of this size is stored once for each run. Smaller ones are only compressed within their row.
    package static let sharedPayloadByteCountMin = 256

    /// Reading a repeated payload unpacks the row that has it. This bounds that work by a multiple of the payload.
    package static func canShare(_ byteCount: Int, inRowOf rowByteCount: Int) -> Bool {
        rowByteCount <= min(256 * byteCount, packedRowByteCountMax)
    }

    /// No protobuf message begins with a zero.
    package static func isPacked(_ stored: UnsafeRawBufferPointer) -> Bool { stored.first == 0 }

    /// Returns nil if the header is malformed.
    package static func plainByteCount(_ stored: UnsafeRawBufferPointer) -> Int? {
        var input = RowInput(stored)
        return isPacked(stored) ? Header(&input)?.byteCount : stored.count
    }

    // MARK: - Packing

    /// Returns `plain` itself if packing saves nothing.
    /// - Parameter repeats: in ascending order. No source is itself a repeat.
    package static func pack(_ plain: [UInt8], as form: Form, repeats: [Repeat] = []) -> [UInt8] {
        guard !plain.isEmpty, plain.count <= packedRowByteCountMax else { return plain }
        var blanked = plain
        for next in repeats {
            blanked.withUnsafeMutableBytes { _ = $0[next.range].initializeMemory(as: UInt8.self, repeating: 0) }
        }
        func compress(_ content: UnsafeRawBufferPointer, _ form: Form) -> [UInt8]? {
            RowCompressor.compress(content, after: header(form, plain.count, repeats), byteCountMax: plain.count - 1)
        }
        let packed: [UInt8]? = blanked.withUnsafeBytes { bytes in
            guard form == .events else { return compress(bytes, form) }
            return RowCompressor.withScratch(bytes.count) { deltas in
                guard let count = EventDeltas.encode(bytes, into: deltas) else { return compress(bytes, .message) }
                return compress(UnsafeRawBufferPointer(rebasing: deltas[..<count]), form)
            }
        }
        guard let packed else { return plain }
        assert(ownBytes(of: packed) == blanked, "a packed row can be unpacked")
        return packed
    }

    private static func header(_ form: Form, _ byteCount: Int, _ repeats: [Repeat]) -> [UInt8] {
        [UInt8](byteCountMax: 10 + 24 * repeats.count) { buffer, count in
            var (output, end) = (RowOutput(UnsafeMutableRawBufferPointer(buffer)), 0)
            output.append(0)
            output.append(tag: form.rawValue, UInt64(byteCount))
            output.append(varint: UInt64(repeats.count))
            for next in repeats {
                output.append(varint: UInt64(next.range.lowerBound - end))
                output.append(varint: UInt64(next.range.count))
                output.append(varint: UInt64(next.source.row))
                output.append(varint: UInt64(next.source.offset))
                end = next.range.upperBound
            }
            count = output.count
        }
    }

    // MARK: - Unpacking

    /// Appends the plain row. Returns false, and appends nothing, if the row is malformed.
    /// - Parameter source: returns the row of the same run that has this `first_event`, packed or not.
    package static func unpack(
        _ stored: UnsafeRawBufferPointer, appendingTo output: inout [UInt8],
        source: (Int64) throws(StorageError) -> [UInt8]?
    ) throws(StorageError) -> Bool {
        guard isPacked(stored) else {
            output.append(contentsOf: stored)
            return true
        }
        guard var row = decode(stored), try fill(row.repeats, in: &row.bytes, source) else { return false }
        output += row.bytes
        return true
    }

    /// Returns the plain row; nil if it is malformed.
    package static func unpack(_ stored: [UInt8], source: (Int64) throws(StorageError) -> [UInt8]?) throws(StorageError)
        -> [UInt8]?
    {
        guard stored.withUnsafeBytes(isPacked) else { return stored }
        guard var row = stored.withUnsafeBytes({ decode($0) }), try fill(row.repeats, in: &row.bytes, source) else {
            return nil
        }
        return row.bytes
    }

    /// Returns the plain row with zeros for its repeats; nil if it is malformed.
    package static func ownBytes(of stored: [UInt8]) -> [UInt8]? {
        stored.withUnsafeBytes { isPacked($0) ? decode($0)?.bytes : stored }
    }

    private static func decode(_ stored: UnsafeRawBufferPointer) -> (bytes: [UInt8], repeats: [Repeat])? {
        var input = RowInput(stored)
        guard let header = Header(&input) else { return nil }
        let bytes = [UInt8](byteCountMax: header.byteCount) { buffer, count in
            let plain = UnsafeMutableRawBufferPointer(start: buffer.baseAddress, count: header.byteCount)
            count = decode(input.rest, header.form, into: plain) ? plain.count : 0
        }
        return bytes.isEmpty ? nil : (bytes, header.repeats)
    }

    private static func decode(_ frame: UnsafeRawBufferPointer, _ form: Form, into plain: UnsafeMutableRawBufferPointer)
        -> Bool
    {
        guard form == .events else { return RowCompressor.decompress(frame, into: plain) == plain.count }
        return RowCompressor.withScratch(plain.count) { deltas in
            guard let count = RowCompressor.decompress(frame, into: deltas) else { return false }
            return EventDeltas.decode(UnsafeRawBufferPointer(rebasing: deltas[..<count]), into: plain)
        }
    }

    /// Unpacks each source once. It does not follow the repeats of a source, so no file can make it loop.
    private static func fill(
        _ repeats: [Repeat], in plain: inout [UInt8], _ source: (Int64) throws(StorageError) -> [UInt8]?
    ) throws(StorageError) -> Bool {
        if repeats.isEmpty { return true }
        var (row, bytes) = (Int64(0), plain)
        for next in repeats.ordered(by: { $0.source.row < $1.source.row }) {
            if next.source.row != row {
                guard let other = try source(next.source.row).flatMap(ownBytes),
                    canShare(next.range.count, inRowOf: other.count)
                else { return false }
                (row, bytes) = (next.source.row, other)
            }
            let end = next.source.offset + next.range.count
            guard end <= bytes.count else { return false }
            plain.replaceSubrange(next.range, with: bytes[next.source.offset..<end])
        }
        return true
    }
}
