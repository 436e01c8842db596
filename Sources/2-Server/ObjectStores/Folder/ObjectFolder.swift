import RaftoralBase
import RaftoralLibC
import RaftoralReactor

/// Objects as files of the same names. The calls block, and any number of threads and processes may make them at once.
final class ObjectFolder: @unchecked Sendable {
    // Unchecked, because `lock` guards the variables.

    /// The age at which an unfinished file in the folder of an archive is removed.
    static let unfinishedFileSecondsMax = 3_600
    /// How often a writer creates the directories of an object, which pruning removes while they are empty.
    private static let directoryAttemptCountMax = 100

    private let root: String
    private let disk = FileDisk()
    private let lock = Lock()
    private var wasSeen = false
    private var sweptAt = 0

    /// Files are written here. It is never removed, so a root that was used is never empty.
    private var incoming: String { root + ".incoming/" }

    init(_ path: String) { root = path.hasSuffix("/") ? path : path + "/" }

    func create(_ name: String, _ content: [UInt8]) throws(ObjectStoreError) -> Bool {
        try ObjectName.check(name)
        return try inRoot { isUsed throws(DiskError) in
            if !isUsed { try disk.createDirectory(root) }
            try disk.createSubdirectory(incoming)
            sweep()
            let unfinished = incoming + String(UInt64.random(in: 0 ... .max), radix: 16)
            let file = try disk.open(unfinished, .createNew)
            defer { try? disk.remove(unfinished) }
            try content.withUnsafeBufferPointer { bytes throws(DiskError) in
                try file.write(UnsafeRawBufferPointer(bytes), at: 0)
            }
            try file.synchronizeData()
            file.close()
            let isNew = try publish(unfinished, as: name)
            // The caller also relies on a name or a directory that another writer has created, and not yet made durable.
            for directory in directories(of: name).reversed() + [root] {
                try ifPresent { () throws(DiskError) in try disk.synchronizeDirectory(directory) }
            }
            return isNew
        }
    }

    func get(_ name: String, byteCountMax: Int) throws(ObjectStoreError) -> [UInt8]? {
        try ObjectName.check(name)
        var isTooLarge = false
        let content = try inRoot { _ throws(DiskError) in
            try ifPresent { () throws(DiskError) -> [UInt8] in
                let file = try disk.open(root + name, .readOnly)
                defer { file.close() }
                let byteCount = try file.byteCount
                isTooLarge = byteCount > byteCountMax
                var bytes = [UInt8](repeating: 0, count: isTooLarge ? 0 : Int(byteCount))
                let count = try bytes.withUnsafeMutableBufferPointer { buffer throws(DiskError) in
                    try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: 0)
                }
                bytes.removeLast(bytes.count - count)
                return bytes
            }
        }
        if isTooLarge { throw .tooLarge(root + name, byteCountMax: byteCountMax) }
        return content
    }

    func list(_ prefix: String, after: String, countMax: Int) throws(ObjectStoreError) -> [String] {
        try ObjectName.check(prefix: prefix)
        return try inRoot { _ throws(DiskError) in try names(in: prefix, after: after, countMax: countMax) }
    }

    func delete(_ name: String) throws(ObjectStoreError) {
        try ObjectName.check(name)
        try inRoot { _ throws(DiskError) in
            try ifPresent { () throws(DiskError) in try disk.remove(root + name) }
            for directory in directories(of: name).reversed() where rmdir(directory) != 0 { break }
        }
    }

    // MARK: - Writing

    /// Unlike `rename`, `link` fails if the name is taken, also over NFS.
    private func publish(_ unfinished: String, as name: String) throws(DiskError) -> Bool {
        var code = ENOENT
        for _ in 0..<Self.directoryAttemptCountMax where code == ENOENT {
            for directory in directories(of: name) {
                try ifPresent { () throws(DiskError) in try disk.createSubdirectory(directory) }
            }
            if link(unfinished, root + name) == 0 { return true }
            code = errno
        }
        // NFS reports a failure when it has repeated a call whose answer was lost: see O_EXCL in open(2).
        var status = stat()
        if stat(unfinished, &status) == 0, status.st_nlink == 2 { return true }
        if code == EEXIST { return false }
        var error = DiskError(errno: code, "create", root + name)
        if [EPERM, EOPNOTSUPP, ENOSYS, EXDEV].contains(code) {
            (error.kind, error.reason) = (
                .permissionDenied, "the folder must be on one file system that has hard links"
            )
        }
        throw error
    }

    /// Removes the files of writers that have crashed. A writer that is only slow then fails, and tries again.
    private func sweep() {
        let now = time(nil)
        let isDue = lock.withLock {
            guard abs(now - sweptAt) > Self.unfinishedFileSecondsMax else { return false }
            sweptAt = now
            return true
        }
        guard isDue else { return }
        try? disk.scan(incoming) { name, _ in
            var status = stat()
            if lstat(incoming + name, &status) == 0, status.st_mtim.tv_sec < now - Self.unfinishedFileSecondsMax {
                try? disk.remove(incoming + name)
            }
            return true
        }
    }

    /// Returns the directories between the root and the object, the outermost first.
    private func directories(of name: String) -> [String] {
        name.indices.filter { name[$0] == "/" }.map { root + name[..<$0] }
    }

    // MARK: - Listing

    private func names(in prefix: String, after: String, countMax: Int) throws(DiskError) -> [String] {
        var found: [String] = []
        var cursor = ""
        if after.utf8.starts(with: prefix.utf8) {
            cursor = String(decoding: after.utf8.dropFirst(prefix.utf8.count), as: UTF8.self)
        } else if prefix.sorts(before: after) {
            return []
        }
        var resumes = true
        while found.count < countMax {
            let wanted = countMax - found.count
            let entries = try entries(in: prefix, after: cursor, resumes: resumes, countMax: wanted)
            for entry in entries where found.count < countMax {
                let name = prefix + entry
                found +=
                    entry.hasSuffix("/") ? try names(in: name, after: after, countMax: countMax - found.count) : [name]
            }
            // Some of the directories may have had no names to add.
            guard entries.count == wanted, let last = entries.last else { break }
            (cursor, resumes) = (last, false)
        }
        return found
    }

    /// Returns the first entries of one directory, and holds no more than twice as many. Subdirectories end with a slash, so they
    /// sort as their objects do. With `resumes`, the subdirectory that contains the cursor is included.
    private func entries(in prefix: String, after cursor: String, resumes: Bool, countMax: Int) throws(DiskError)
        -> [String]
    {
        var entries: [String] = []
        var bound: String?
        try ifPresent { () throws(DiskError) in
            try disk.scan(root + prefix) { name, isDirectory in
                if let bound, name > bound { return true }
                let entry = isDirectory() ? name + "/" : name
                let hasCursor = resumes && entry.hasSuffix("/") && cursor.utf8.starts(with: entry.utf8)
                guard hasCursor || cursor.sorts(before: entry), ObjectName.isValid(name) else { return true }
                entries.append(entry)
                if entries.count / 2 >= countMax {
                    entries = Array(entries.ordered().prefix(countMax))
                    bound = entries.last
                }
                return true
            }
        }
        return Array(entries.ordered().prefix(countMax))
    }

    // MARK: - The root

    /// The root is checked again afterwards, because `body` takes a missing file for a missing object.
    private func inRoot<Value>(_ body: (_ isUsed: Bool) throws(DiskError) -> Value) throws(ObjectStoreError) -> Value {
        let isUsed = try checkRoot()
        let result = Result { () throws(DiskError) in try body(isUsed) }
        _ = try checkRoot()
        return try result.mapError(Self.failure).get()
    }

    /// Returns whether the root has any entry. A lost mount leaves no root or an empty one, which must not pass for a new archive.
    private func checkRoot() throws(ObjectStoreError) -> Bool {
        let isExpected = lock.withLock { wasSeen }
        var (isUsed, status) = (false, stat())
        if !isExpected, stat(root, &status) != 0, errno == ENOTDIR {
            throw ObjectStoreError(.refused, "\(root.dropLast()) is no folder: choose another path for the archive")
        }
        do throws(DiskError) {
            try disk.scan(root) { _, _ in
                isUsed = true
                return false
            }
        } catch {
            if error.kind != .notFound { throw Self.failure(error) }
        }
        if isUsed { lock.withLock { wasSeen = true } }
        guard isUsed || !isExpected else {
            throw ObjectStoreError(
                .unavailable, "the folder \(root) has vanished or become empty: check that it is mounted")
        }
        return isUsed
    }

    @discardableResult
    private func ifPresent<Value>(_ body: () throws(DiskError) -> Value) throws(DiskError) -> Value? {
        do { return try body() } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }

    private static func failure(_ error: DiskError) -> ObjectStoreError {
        switch error.kind {
        case .permissionDenied: ObjectStoreError(.refused, "\(error): check the folder's owner, mode and mount")
        case .noSpace: ObjectStoreError(.unavailable, "\(error): \(error.shortage.remedy)")
        default: ObjectStoreError(.unavailable, "\(error): check the folder's disk or mount")
        }
    }
}
