import RaftoralBase

/// The file of a state store as it was at one moment. Before the store changes a page for the first time, that page is copied to
/// the same offset of a sparse file. Writes to this view go there, too. Nothing is durable: a start deletes that file.
final class PinnedFile: DiskFile, @unchecked Sendable {
    // Sendable: `lock` guards everything mutable, and is held during a read, so that no page changes under it.
    private let lock = Lock()
    private let store: any DiskFile
    private let own: any DiskFile
    private let path: String
    /// One bit for each page that `own` has.
    private var ownPages: [UInt64: UInt64] = [:]
    private let storeByteCount: UInt64
    private var length: UInt64
    private var failure: DiskError?
    /// The loop may ask this, because it does not wait for the disk.
    let ended = Cancellation()

    private static let page = UInt64(StateVFS.pageByteCount)

    init(of storePath: String, at path: String, disk: any Disk) throws(DiskError) {
        self.path = path
        store = try disk.open(storePath, .readOnly)
        storeByteCount = try store.byteCount
        length = storeByteCount
        own = try disk.open(path, .createNew)
    }

    private func isOwn(_ offset: UInt64) -> Bool {
        (ownPages[offset / Self.page / 64] ?? 0) >> (offset / Self.page % 64) & 1 == 1
    }

    private func keep(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        invariant(bytes.count == Self.page && offset % Self.page == 0, "a database is written page by page")
        try own.write(bytes, at: offset)
        ownPages[offset / Self.page / 64, default: 0] |= 1 << (offset / Self.page % 64)
    }

    /// The store calls this before it overwrites or removes the range. A failure ends this view, and does not affect the store.
    func preserve(_ range: Range<UInt64>) {
        lock.withLock {
            for offset in stride(from: range.lowerBound, to: min(range.upperBound, storeByteCount), by: Int(Self.page))
            where failure == nil && !isOwn(offset) {
                let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: Int(Self.page), alignment: 16)
                defer { bytes.deallocate() }
                do throws(DiskError) {
                    try fill(bytes, from: store, at: offset)
                    try keep(UnsafeRawBufferPointer(bytes), at: offset)
                } catch {
                    end(because: error)
                }
            }
        }
    }

    /// Runs `body` if the page at `offset` is still that of the store. The store cannot be replaced meanwhile.
    func ifShared<Value>(at offset: UInt64, _ body: () -> Value) -> Value? {
        lock.withLock { failure == nil && !isOwn(offset) ? body() : nil }
    }

    func end() {
        lock.withLock {
            end(
                because: DiskError(
                    kind: .io, operation: "read", path: path, reason: "the state store was closed or replaced"))
        }
    }

    private func end(because error: DiskError) {
        guard failure == nil else { return }
        (failure, ownPages) = (error, [:])
        ended.set()
        store.close()
        own.close()
    }

    /// Missing bytes become zeros, which fail the check of their page.
    private func fill(_ buffer: UnsafeMutableRawBufferPointer, from file: any DiskFile, at offset: UInt64)
        throws(DiskError)
    {
        let count = try file.read(into: buffer, at: offset)
        buffer[count...].initializeMemory(as: UInt8.self, repeating: 0)
    }

    // MARK: - DiskFile

    var byteCount: UInt64 { get throws(DiskError) { lock.withLock { length } } }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DiskError) -> Int {
        try lock.withLock { () throws(DiskError) in
            if let failure { throw failure }
            let end = offset + min(UInt64(buffer.count), length - min(length, offset))
            var start = offset
            while start < end {
                let isOwn = isOwn(start)
                var next = start
                repeat {
                    next = min(end, (next / Self.page + 1) * Self.page)
                } while next < end && self.isOwn(next) == isOwn
                try fill(
                    .init(rebasing: buffer[Int(start - offset)..<Int(next - offset)]), from: isOwn ? own : store,
                    at: start)
                start = next
            }
            return Int(end - offset)
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        try lock.withLock { () throws(DiskError) in
            if let failure { throw failure }
            try keep(bytes, at: offset)
            length = max(length, offset + Self.page)
        }
    }

    func truncate(to byteCount: UInt64) throws(DiskError) { lock.withLock { length = byteCount } }
    func synchronizeData() throws(DiskError) {}
    func close() {}
}
