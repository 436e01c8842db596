import RaftoralBase

/// Reads the pages of a database that does not change, and checks the checksum of each.
final class PageReader {
    /// Consecutive pages of a large row that a backup or a restore reads with one system call.
    private static let readPageCountMax = 64

    let pageCount: Int
    private let path: String
    private let file: any DiskFile
    private let buffer: UnsafeMutableRawBufferPointer
    private var buffered = 0..<0

    init(_ path: String, disk: any Disk) throws(StorageError) {
        self.path = path
        pageCount = Int(try StateFiles.byteCount(of: path, disk)) / StateVFS.pageByteCount
        file = try onDisk { () throws(DiskError) in try disk.open(path, .readOnly) }
        buffer = .allocate(byteCount: Self.readPageCountMax * StateVFS.pageByteCount, alignment: 64)
    }

    deinit {
        file.close()
        buffer.deallocate()
    }

    func damage(at page: Int = 1, _ reason: String) -> StorageError {
        .damaged(file: path, offset: PageFormat.offset(of: page), reason: reason)
    }

    /// The result is valid until the next call.
    /// - Parameter count: how many pages the caller needs, which may be those after this one.
    func page(_ number: Int, of count: Int = 1) throws(StorageError) -> UnsafeRawBufferPointer {
        guard number >= 1, number <= pageCount else {
            throw damage("it refers to page \(number), and has \(pageCount) pages")
        }
        let (size, offset) = (StateVFS.pageByteCount, PageFormat.offset(of: number))
        if !buffered.contains(number) {
            let wanted = min(count, number == buffered.upperBound ? 4 * buffered.count : 1, Self.readPageCountMax)
            buffered = 0..<0
            let target = UnsafeMutableRawBufferPointer(rebasing: buffer[..<(wanted * size)])
            let read = try onDisk { () throws(DiskError) in try file.read(into: target, at: offset) }
            guard read >= size else { throw damage(at: number, "the file became shorter") }
            buffered = number..<number + read / size
        }
        let start = (number - buffered.lowerBound) * size
        let page = UnsafeRawBufferPointer(rebasing: buffer[start..<start + size])
        guard StateVFSFile.isIntact(page, at: offset) else { throw damage(at: number, StateVFSFile.mismatch) }
        return page
    }

    /// Appends the part of a payload that is in overflow pages.
    func appendOverflow(from first: Int, byteCount: Int, to payload: inout [UInt8]) throws(StorageError) {
        var (number, rest) = (first, byteCount)
        while rest > 0 {
            let page = try page(number, of: rest / PageFormat.overflowByteCount + 1)
            let count = min(rest, PageFormat.overflowByteCount)
            payload.append(
                contentsOf: UnsafeRawBufferPointer(rebasing: page[4..<4 + count]).assumingMemoryBound(to: UInt8.self))
            (number, rest) = (Int(page.loadUnaligned(as: UInt32.self).bigEndian), rest - count)
        }
    }
}
