import RaftoralBase

/// The CRC-32C of each part of an open journal: its header, and the header and the page of each frame.
///
/// SQLite checks its own checksums only when it opens a journal. A page that is damaged later would reach queries, and a checkpoint
/// would give it a valid checksum in the database. These checksums are only in memory, and all connections of a database share them.
final class JournalChecksums: @unchecked Sendable {
    // Sendable: `lock` guards `checksums`.
    private let lock = Lock()
    /// In the order of the file. Nil stands for a part whose content is unknown.
    private var checksums: [UInt32?] = []

    private static let frameHeaderByteCount = CheckpointMark.frameByteCount - StateVFS.pageByteCount

    /// - Parameter isWritten: false after a failed write, which may have changed any of its bytes.
    func record(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, isWritten: Bool) {
        for part in Self.parts(of: bytes, at: offset) {
            let checksum = isWritten ? Self.checksum(of: part, in: bytes, at: offset) : nil
            lock.withLock { self[part] = checksum }
        }
    }

    /// Throws `.damaged` if bytes that were read have changed. The first read defines a part that an earlier process wrote,
    /// because SQLite checks that read itself.
    func check(_ bytes: UnsafeRawBufferPointer, at offset: UInt64, of path: String) throws(StorageError) {
        for part in Self.parts(of: bytes, at: offset) {
            guard let found = Self.checksum(of: part, in: bytes, at: offset) else { continue }
            let isIntact = lock.withLock {
                if self[part] == nil { self[part] = found }
                return self[part] == found
            }
            guard isIntact else {
                throw .damaged(
                    file: path, offset: UInt64(Self.start(of: part)), reason: "it differs from what was written")
            }
        }
    }

    func removeAll() { lock.withLock { checksums = [] } }

    private subscript(part: Int) -> UInt32? {
        get { part < checksums.count ? checksums[part] : nil }
        set {
            while checksums.count <= part { checksums.append(nil) }
            checksums[part] = newValue
        }
    }

    /// Nil: `bytes` have only a piece of the part.
    private static func checksum(of part: Int, in bytes: UnsafeRawBufferPointer, at offset: UInt64) -> UInt32? {
        let (first, end) = (start(of: part) - Int(offset), start(of: part + 1) - Int(offset))
        return first >= 0 && end <= bytes.count ? crc32c(UnsafeRawBufferPointer(rebasing: bytes[first..<end])) : nil
    }

    private static func parts(of bytes: UnsafeRawBufferPointer, at offset: UInt64) -> Range<Int> {
        part(at: Int(offset))..<part(at: Int(offset) + bytes.count - 1) + 1
    }

    private static func part(at offset: Int) -> Int {
        let distance = offset - CheckpointMark.logHeaderByteCount
        guard distance >= 0 else { return 0 }
        let (frame, rest) = distance.quotientAndRemainder(dividingBy: CheckpointMark.frameByteCount)
        return 2 * frame + (rest < frameHeaderByteCount ? 1 : 2)
    }

    private static func start(of part: Int) -> Int {
        guard part > 0 else { return 0 }
        let frameStart = CheckpointMark.logHeaderByteCount + (part - 1) / 2 * CheckpointMark.frameByteCount
        return part.isMultiple(of: 2) ? frameStart + frameHeaderByteCount : frameStart
    }
}
