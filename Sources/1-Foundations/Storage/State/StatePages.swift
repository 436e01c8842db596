import RaftoralBase

/// Checks the pages of a state store in the order of the file, also those that no query would read.
package enum StatePages {
    /// The pages are read in pieces of this size.
    package static let pieceByteCount: UInt64 = 1 << 20

    /// Checks the store of `group`, if there is one. No checkpoint may be incomplete. Blocks.
    package static func check(_ group: GroupID, in directory: String, disk: any Disk) throws(StorageError) {
        guard try disk.names(in: directory).contains("\(group)\(StateStore.suffix)") else { return }
        try check(StateStore.path(of: group, in: directory), disk)
    }

    static func check(_ path: String, _ disk: any Disk) throws(StorageError) {
        var piece: UInt64 = 0
        repeat { piece = try check(piece: piece, of: path, disk) } while piece > 0
    }

    /// Returns the number of the next piece, which is 0 after the last one. A number beyond the file wraps around.
    static func check(piece: UInt64, of path: String, _ disk: any Disk) throws(StorageError) -> UInt64 {
        let count = max(1, (try StateFiles.byteCount(of: path, disk) + pieceByteCount - 1) / pieceByteCount)
        let start = piece % count * pieceByteCount
        _ = try read(start..<start + pieceByteCount, of: path, disk)
        return (piece % count + 1) % count
    }

    /// Checks every page that the range touches. Returns fewer bytes only at the end of the file.
    static func read(_ range: Range<UInt64>, of path: String, _ disk: any Disk) throws(StorageError) -> [UInt8] {
        let size = UInt64(StateVFS.pageByteCount)
        let (start, end) = (range.lowerBound / size * size, (range.upperBound + size - 1) / size * size)
        let bytes = try StateFiles.readPiece(path, at: start, byteCountMax: Int(end - start), disk: disk)
        for place in stride(from: 0, to: bytes.count, by: StateVFS.pageByteCount) {
            let offset = start + UInt64(place)
            let page = bytes[place...].prefix(StateVFS.pageByteCount)
            guard
                offset == PageFormat.offset(of: PageFormat.lockPage)
                    || page.withUnsafeBytes({ StateVFSFile.isIntact($0, at: offset) })
            else {
                throw .damaged(file: path, offset: offset, reason: StateVFSFile.mismatch)
            }
        }
        return range == start..<end ? bytes : Array(bytes.dropFirst(Int(range.lowerBound - start)).prefix(range.count))
    }
}
