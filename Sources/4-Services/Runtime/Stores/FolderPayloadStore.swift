import Dispatch
import RaftoralBase
import RaftoralLibC

/// Keeps large values as files in a folder that all machines share. A file is synced to disk before its reference is stored.
///
/// The SDKs for Python and TypeScript use the same folder. Objects get its group, and no other user can read them.
public struct FolderPayloadStore: PayloadStore {
    public let path: String

    /// Throws unless the folder exists: to create it would hide a volume that is not mounted.
    public init(_ path: String) throws(DiskError) {
        self.path = path
        do { try Self.using(path, O_RDONLY | O_DIRECTORY) { _ throws(DiskError) in } } catch {
            throw DiskError(
                kind: error.kind, operation: "open the store", path: path,
                reason: "\(error.reason). Create or mount the folder")
        }
    }

    public func put(_ name: String, _ data: [UInt8]) async throws {
        try await Self.blocking { () throws(DiskError) in
            let day = "\(path)/\(name.prefix { $0 != "/" })"
            try Self.using(path, O_RDONLY | O_DIRECTORY) { root throws(DiskError) in
                var store = stat()
                try Self.check(fstat(root, &store), "read", path)
                if mkdir(day, store.st_mode & 0o7777) != 0, errno != EEXIST { try Self.check(-1, "create", day) }
                // Through a link, another user of the store could have any folder opened to its group.
                try Self.using(day, O_RDONLY | O_DIRECTORY | O_NOFOLLOW) { folder throws(DiskError) in
                    // A process may have died between making the folder and sharing it.
                    Self.share(folder, mode: store.st_mode & 0o7777, like: store)
                    try Self.write(data, to: "\(path)/\(name)", like: store)
                    try Self.synchronize(folder: folder, day)
                }
                try Self.synchronize(folder: root, path)
            }
        }
    }

    public func get(_ name: String, byteCountMax: Int) async throws -> [UInt8]? {
        let file = "\(path)/\(name)"
        do throws(DiskError) {
            return try await Self.blocking { () throws(DiskError) in
                try Self.using(file, O_RDONLY) { descriptor throws(DiskError) in
                    var status = stat()
                    try Self.check(fstat(descriptor, &status), "read", file)
                    var data = [UInt8](repeating: 0, count: max(0, min(byteCountMax, Int(status.st_size))))
                    var offset = 0
                    while offset < data.count {
                        let count = data[offset...].withUnsafeMutableBytes {
                            read(descriptor, $0.baseAddress, $0.count)
                        }
                        if count == 0 { break }
                        if count > 0 { offset += count } else if errno != EINTR { try Self.check(-1, "read", file) }
                    }
                    data.removeLast(data.count - offset)
                    return data
                }
            }
        } catch {
            guard error.kind == .notFound else { throw error }
            return nil
        }
    }

    private static func write(_ data: [UInt8], to file: String, like store: stat) throws(DiskError) {
        let mode = 0o600 | store.st_mode & 0o060
        try using(file, O_WRONLY | O_CREAT | O_EXCL, mode: mode) { descriptor throws(DiskError) in
            do throws(DiskError) {
                share(descriptor, mode: mode, like: store)
                var offset = 0
                while offset < data.count {
                    let count = data[offset...].withUnsafeBytes {
                        pwrite(descriptor, $0.baseAddress, $0.count, off_t(offset))
                    }
                    if count > 0 {
                        offset += count
                    } else if count == 0 || errno != EINTR {
                        try check(-1, "write", file)
                    }
                }
                try check(fsync(descriptor), "sync", file)
            } catch {
                unlink(file)
                throw error
            }
        }
    }

    /// Opens a day's folder or an object to the store's users, whatever the umask and the group of this process are. Only the owner
    /// may change them, and some file systems have no permissions. So a refusal is no error.
    private static func share(_ descriptor: Int32, mode: mode_t, like store: stat) {
        var own = stat()
        guard fstat(descriptor, &own) == 0 else { return }
        let user = own.st_uid == 0 ? store.st_uid : own.st_uid
        if user != own.st_uid || store.st_gid != own.st_gid { _ = fchown(descriptor, user, store.st_gid) }
        if mode != own.st_mode & 0o7777 { _ = fchmod(descriptor, mode) }
    }

    /// Some file systems cannot sync a folder, and do not need it.
    private static func synchronize(folder descriptor: Int32, _ path: String) throws(DiskError) {
        if fsync(descriptor) != 0, errno != EINVAL { try check(-1, "sync", path) }
    }

    private static func using<Output>(
        _ path: String, _ flags: Int32, mode: mode_t = 0, _ body: (Int32) throws(DiskError) -> Output
    ) throws(DiskError) -> Output {
        let descriptor = open(path, flags | O_CLOEXEC, mode)
        try check(descriptor, "open", path)
        defer { close(descriptor) }
        return try body(descriptor)
    }

    private static func check(_ result: Int32, _ operation: String, _ path: String) throws(DiskError) {
        guard result < 0 else { return }
        let code = errno
        throw DiskError(
            kind: code == ENOENT ? .notFound : .io, operation: operation, path: path,
            reason: String(cString: strerror(code)))
    }

    /// A queue of its own gets a thread of its own, so a mount that hangs takes none from Swift's pool.
    private static func blocking<Output: Sendable>(_ body: @escaping @Sendable () throws(DiskError) -> Output)
        async throws(DiskError) -> Output
    {
        let outcome = Promise<Result<Output, DiskError>>()
        DispatchQueue(label: "raftoral.store").async { outcome.fulfill(Result(catching: body)) }
        return try await outcome.wait().get()
    }
}
