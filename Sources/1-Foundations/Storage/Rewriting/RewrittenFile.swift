import RaftoralBase
import RaftoralCChecksum

/// The result of a `DatabaseRewrite` as a file that is on no disk: its bytes are computed when they are read. Reading it in
/// order takes one pass. Any other read continues from a saved position.
struct RewrittenFile {
    /// What is known once the last byte has been computed.
    struct End {
        let byteCount: UInt64
        /// The first pages of the file. `read` returns zeros for them.
        let head: [UInt8]
        /// Of the file with these zeros.
        let checksumWithoutHead: UInt32

        var checksum: UInt32 {
            let difference = crc32c(head) ^ crc32c([UInt8](repeating: 0, count: head.count))
            return checksumWithoutHead ^ raftoral_crc32c_shift(difference, byteCount - UInt64(head.count))
        }
    }

    private struct Position {
        var rewrite: DatabaseRewrite
        var offset: UInt64 = 0
        var checksum: UInt32 = 0
    }

    /// Places in a backup from which a node can compute it again, for repeated reads. Each takes about 40 KiB.
    private static let savedPositionCountMax = 128

    private var position: Position
    private var saved: [Position]
    /// The bytes before `position`.
    private var buffer: [UInt8] = []
    private(set) var end: End?

    init(_ rewrite: DatabaseRewrite) {
        position = Position(rewrite: rewrite)
        saved = [position]
    }

    var readByteCount: UInt64 { position.rewrite.readByteCount }
    private var bufferOffset: UInt64 { position.offset - UInt64(buffer.count) }

    /// Returns nil if it has only come nearer to `offset`, so that one call does a bounded amount of work.
    mutating func read(at offset: UInt64, byteCountMax: Int) throws(StorageError) -> [UInt8]? {
        if let end, offset >= end.byteCount { return [] }
        if let nearest = saved.last(where: { $0.offset <= offset }),
            offset < bufferOffset || nearest.offset > position.offset
        {
            (position, buffer) = (nearest, [])
        }
        let start = min(offset, position.offset)
        // One more byte shows whether this piece is the last.
        let wanted = start + UInt64(byteCountMax) + 1
        if position.offset < wanted, !position.rewrite.isComplete { try fill(start..<wanted) }
        return start < offset ? nil : Array(buffer[Int(offset - bufferOffset)...].prefix(byteCountMax))
    }

    private mutating func fill(_ range: Range<UInt64>) throws(StorageError) {
        buffer.removeFirst(Int(range.lowerBound - bufferOffset))
        let keptCount = buffer.count
        // The writer borrows the buffer, so that saved positions do not hold it.
        buffer += exchange(&position.rewrite.writer.output, with: [])
        swap(&buffer, &position.rewrite.writer.output)
        try position.rewrite.advance(to: range.upperBound)
        swap(&buffer, &position.rewrite.writer.output)
        position.offset = position.rewrite.writtenByteCount
        position.checksum = buffer[keptCount...].withUnsafeBytes { crc32c($0, continuing: position.checksum) }
        guard position.rewrite.isComplete else { return save() }
        let head = position.rewrite.writer.latePages.ordered { $0.number < $1.number }.flatMap(\.bytes)
        end = End(byteCount: position.offset, head: head, checksumWithoutHead: position.checksum)
    }

    /// A repeated read is usually a recent one, so the positions are dense only behind the current one.
    private mutating func save() {
        let index = saved.firstIndex { $0.offset >= position.offset } ?? saved.count
        if index < saved.count, saved[index].offset == position.offset { return }
        saved.insert(position, at: index)
        guard saved.count > Self.savedPositionCountMax else { return }
        let recent = index - Self.savedPositionCountMax / 4...index
        let gaps = (1..<saved.count - 1).filter { !recent.contains($0) }.map {
            (saved[$0 + 1].offset - saved[$0 - 1].offset, $0)
        }
        if let smallest = gaps.min(by: <) { saved.remove(at: smallest.1) }
    }
}
