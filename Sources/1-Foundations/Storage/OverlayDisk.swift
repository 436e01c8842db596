import RaftoralBase

/// Another disk as it is, with everything that is written kept in memory: for code that writes where it reads, on files
/// that have to stay as they are. Locks are nobody's concern here: who makes this holds them.
public final class OverlayDisk: Disk, @unchecked Sendable {
    // Sendable: `files` is reached under `mutex` only.
    private let mutex = Lock()
    private let base: any Disk
    /// What differs from the disk below, by path; nil: removed.
    private var files: [String: OverlayFile?] = [:]

    public init(_ base: any Disk) { self.base = base }

    public func createDirectory(_ path: String) throws(DiskError) {}

    public func list(_ directory: String) throws(DiskError) -> [String] {
        let parent = normalized(directory)
        let changed = mutex.withLock { files }.filter { parentDirectory(of: $0.key) == parent }
        var names: Set<String> = []
        // Whoever writes here creates what is missing.
        do throws(DiskError) { names = Set(try base.list(directory)) } catch {
            guard error.kind == .notFound else { throw error }
        }
        for (path, file) in changed {
            if file == nil { names.remove(fileName(path)) } else { names.insert(fileName(path)) }
        }
        return names.ordered()
    }

    public func open(_ path: String, _ mode: DiskOpenMode) throws(DiskError) -> any DiskFile {
        let key = normalized(path)
        if let known = mutex.withLock({ files[key] }) {
            guard let file = known else {
                if mode == .createNew { return add(OverlayFile(), key) }
                throw DiskError(kind: .notFound, operation: "open", path: path, reason: "it was removed")
            }
            guard mode != .createNew else {
                throw DiskError(kind: .exists, operation: "open", path: path, reason: "the file exists")
            }
            return file
        }
        do throws(DiskError) {
            let file = try base.open(path, .readOnly)
            guard mode != .createNew else {
                file.close()
                throw DiskError(kind: .exists, operation: "open", path: path, reason: "the file exists")
            }
            return mode == .readOnly ? file : add(try OverlayFile(over: file), key)
        } catch {
            guard mode == .createNew, error.kind == .notFound else { throw error }
            return add(OverlayFile(), key)
        }
    }

    private func add(_ file: OverlayFile, _ key: String) -> OverlayFile {
        mutex.withLock { files[key] = .some(file) }
        return file
    }

    public func rename(_ from: String, to: String) throws(DiskError) {
        guard let file = try open(from, .readWrite) as? OverlayFile else { return }
        mutex.withLock {
            files[normalized(from)] = .some(nil)
            files[normalized(to)] = .some(file)
        }
    }

    public func remove(_ path: String) throws(DiskError) {
        try open(path, .readOnly).close()
        mutex.withLock { files[normalized(path)] = .some(nil) }
    }

    public func synchronizeDirectory(_ directory: String) throws(DiskError) {}

    public func lock(_ path: String) throws(DiskError) -> any DiskLock { NoLock() }

    public func availableByteCount(_ directory: String) throws(DiskError) -> UInt64 {
        try base.availableByteCount(directory)
    }

    private final class NoLock: DiskLock { func unlock() {} }
}

/// Pages that were written, over a file that is only read. Open for as long as its disk is there.
private final class OverlayFile: DiskFile, @unchecked Sendable {
    // Sendable: everything mutable is reached under `mutex` only.
    private let mutex = Lock()
    private let base: (any DiskFile)?
    private var pages: [UInt64: [UInt8]] = [:]
    /// Of the file below, what counts.
    private var baseByteCount: UInt64 = 0
    private var length: UInt64 = 0

    private static let pageByteCount: UInt64 = 4096

    init() { base = nil }

    init(over base: any DiskFile) throws(DiskError) {
        self.base = base
        baseByteCount = try base.byteCount
        length = baseByteCount
    }

    deinit { base?.close() }

    var byteCount: UInt64 { get throws(DiskError) { mutex.withLock { length } } }

    func read(into buffer: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DiskError) -> Int {
        try mutex.withLock { () throws(DiskError) in
            let count = Int(min(UInt64(buffer.count), length - min(length, offset)))
            if pages.isEmpty {
                try readBase(into: UnsafeMutableRawBufferPointer(rebasing: buffer[..<count]), at: offset)
                return count
            }
            var done = 0
            while done < count {
                let (page, start, size) = piece(at: offset + UInt64(done), upTo: count - done)
                let target = UnsafeMutableRawBufferPointer(rebasing: buffer[done..<done + size])
                if let bytes = pages[page] {
                    target.copyBytes(from: bytes[start..<start + size])
                } else {
                    try readBase(into: target, at: offset + UInt64(done))
                }
                done += size
            }
            return count
        }
    }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: UInt64) throws(DiskError) {
        try mutex.withLock { () throws(DiskError) in
            var done = 0
            while done < bytes.count {
                let (page, start, size) = piece(at: offset + UInt64(done), upTo: bytes.count - done)
                var content = try content(of: page)
                for index in 0..<size { content[start + index] = bytes[done + index] }
                pages[page] = content
                done += size
            }
            length = max(length, offset + UInt64(bytes.count))
        }
    }

    private func piece(at offset: UInt64, upTo count: Int) -> (page: UInt64, start: Int, size: Int) {
        let start = Int(offset % Self.pageByteCount)
        return (offset / Self.pageByteCount, start, min(count, Int(Self.pageByteCount) - start))
    }

    private func content(of page: UInt64) throws(DiskError) -> [UInt8] {
        if let written = pages[page] { return written }
        var bytes = [UInt8](repeating: 0, count: Int(Self.pageByteCount))
        do {
            try bytes.withUnsafeMutableBytes { try readBase(into: $0, at: page * Self.pageByteCount) }
        } catch let error as DiskError {
            throw error
        } catch {
            invariantBroken("a file throws only its own errors")
        }
        return bytes
    }

    /// Zeros beyond its end.
    private func readBase(into target: UnsafeMutableRawBufferPointer, at offset: UInt64) throws(DiskError) {
        target.initializeMemory(as: UInt8.self, repeating: 0)
        let count = Int(min(UInt64(target.count), baseByteCount - min(baseByteCount, offset)))
        if count > 0 { _ = try base?.read(into: UnsafeMutableRawBufferPointer(rebasing: target[..<count]), at: offset) }
    }

    func synchronizeData() throws(DiskError) {}

    func truncate(to byteCount: UInt64) throws(DiskError) {
        try mutex.withLock { () throws(DiskError) in
            let page = byteCount / Self.pageByteCount
            let start = Int(byteCount % Self.pageByteCount)
            if start > 0, byteCount < length {
                var content = try content(of: page)
                for index in start..<content.count { content[index] = 0 }
                pages[page] = content
            }
            pages = pages.filter { $0.key * Self.pageByteCount < byteCount }
            baseByteCount = min(baseByteCount, byteCount)
            length = byteCount
        }
    }

    func close() {}
}
