import RaftoralBase
import RaftoralCUVShims
import RaftoralLibC

/// The files of the machine.
public final class FileDisk: Disk {
    public init() {}

    /// Directories that it creates are durable when it returns.
    public func createDirectory(_ path: String) throws(DiskError) {
        try checkPath(path, "create directory")
        if mkdir(path, 0o700) == 0 {
            giveDirectoryToOwner(path)
            try synchronizeDirectory(parent(of: path))
            return
        }
        switch errno {
        case EEXIST where isDirectory(path):
            return
        case ENOENT where parent(of: path) != path:
            try createDirectory(parent(of: path))
            guard mkdir(path, 0o700) == 0 || (errno == EEXIST && isDirectory(path)) else {
                throw creationFailure(errno, "create directory", path)
            }
            giveDirectoryToOwner(path)
            try synchronizeDirectory(parent(of: path))
        default:
            throw creationFailure(errno, "create directory", path)
        }
    }

    /// Creates no directory above `path`, and makes nothing durable. Harmless when the name exists.
    package func createSubdirectory(_ path: String) throws(DiskError) {
        try checkPath(path, "create directory")
        if mkdir(path, 0o700) == 0 { return giveDirectoryToOwner(path) }
        if errno != EEXIST { throw creationFailure(errno, "create directory", path) }
    }

    public func list(_ directory: String) throws(DiskError) -> [String] {
        var names: [String] = []
        try scan(directory) { name, _ in
            names.append(name)
            return true
        }
        return names.ordered()
    }

    /// Shows `visit` the names in a directory, in any order, until it returns false. A symbolic link counts as its target.
    package func scan(_ directory: String, _ visit: (_ name: String, _ isDirectory: () -> Bool) -> Bool)
        throws(DiskError)
    {
        try checkPath(directory, "list")
        guard let stream = opendir(directory) else { throw DiskError(errno: errno, "list", directory) }
        defer { closedir(stream) }
        while true {
            errno = 0
            guard let entry = readdir(stream) else { break }
            let name = String(cString: raftoral_directory_entry_name(entry))
            if name == "." || name == ".." { continue }
            let type = Int(entry.pointee.d_type)
            guard visit(name, { type == DT_DIR || (type != DT_REG && isDirectory(directory + "/" + name)) }) else {
                return
            }
        }
        if errno != 0 { throw DiskError(errno: errno, "list", directory) }
    }

    public func open(_ path: String, _ mode: DiskOpenMode) throws(DiskError) -> any DiskFile {
        let flags =
            switch mode {
            case .readOnly: O_RDONLY
            case .readWrite: O_RDWR
            case .createNew: O_RDWR | O_CREAT | O_EXCL
            }
        let descriptor = try openDescriptor(path, flags, "open")
        if mode == .createNew { giveToOwner(descriptor, path) }
        return OpenFile(descriptor: descriptor, path: path)
    }

    public func rename(_ from: String, to: String) throws(DiskError) {
        try checkPath(from, "rename")
        try checkPath(to, "rename")
        if RaftoralLibC.rename(from, to) != 0 {
            var error = DiskError(errno: errno, "rename", from)
            error.reason += " (to \(to))"
            throw error
        }
    }

    public func remove(_ path: String) throws(DiskError) {
        try checkPath(path, "remove")
        if unlink(path) != 0 { throw DiskError(errno: errno, "remove", path) }
    }

    public func synchronizeDirectory(_ directory: String) throws(DiskError) {
        let operation = "synchronize directory"
        let descriptor = try openDescriptor(directory, O_RDONLY | O_DIRECTORY, operation)
        defer { closeDescriptor(descriptor) }
        // Some file systems answer EINVAL: they cannot do it, and do not need it.
        if retrying({ fsync(descriptor) }) != 0, errno != EINVAL {
            throw DiskError(errno: errno, operation, directory)
        }
    }

    /// Works between processes and within one. The file stays behind; the system drops the lock when the
    /// process ends, however it ends.
    public func lock(_ path: String) throws(DiskError) -> any DiskLock {
        let descriptor = try openLock(path)
        guard retrying({ flock(descriptor, LOCK_EX | LOCK_NB) }) == 0 else {
            let number = errno
            closeDescriptor(descriptor)
            if number == EWOULDBLOCK {
                throw DiskError(kind: .locked, operation: "lock", path: path, reason: "another process holds it")
            }
            throw DiskError(errno: number, "lock", path)
        }
        return HeldLock(descriptor: descriptor)
    }

    private func openLock(_ path: String) throws(DiskError) -> Int32 {
        do throws(DiskError) {
            let descriptor = try openDescriptor(path, O_RDWR | O_CREAT | O_EXCL, "lock")
            giveToOwner(descriptor, path)
            return descriptor
        } catch {
            guard error.kind == .exists else { throw error }
            return try openDescriptor(path, O_RDWR | O_CREAT, "lock")
        }
    }

    /// What root creates belongs to the owner of its directory: a node that runs as that user has to be able
    /// to open it. Where that is not possible, it stays root's.
    private func giveToOwner(_ descriptor: Int32, _ path: String) {
        guard geteuid() == 0 else { return }
        var status = stat()
        guard stat(parent(of: path), &status) == 0, status.st_uid != 0 || status.st_gid != 0 else { return }
        _ = fchown(descriptor, status.st_uid, status.st_gid)
    }

    private func giveDirectoryToOwner(_ path: String) {
        guard geteuid() == 0 else { return }
        let descriptor = retrying { RaftoralLibC.open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) }
        guard descriptor >= 0 else { return }
        giveToOwner(descriptor, path)
        closeDescriptor(descriptor)
    }

    public func availableByteCount(_ directory: String) throws(DiskError) -> UInt64 {
        let operation = "measure the space of"
        try checkPath(directory, operation)
        var status = statvfs()
        guard retrying({ statvfs(directory, &status) }) == 0 else {
            throw DiskError(errno: errno, operation, directory)
        }
        // ramfs, a tmpfs without a limit and some file systems of FUSE report no size. There only a write can find no space.
        guard status.f_blocks > 0 || status.f_bavail > 0 else { return .max }
        let (count, isOver) = UInt64(status.f_bavail).multipliedReportingOverflow(by: UInt64(status.f_frsize))
        return isOver ? .max : count
    }

    private func openDescriptor(
        _ path: String, _ flags: Int32, _ operation: String
    ) throws(DiskError) -> Int32 {
        try checkPath(path, operation)
        // O_NONBLOCK means nothing to files, but a FIFO in their place must not hold us up.
        let descriptor = retrying { RaftoralLibC.open(path, flags | O_CLOEXEC | O_NONBLOCK, 0o600) }
        guard descriptor >= 0 else { throw creationFailure(errno, operation, path) }
        return descriptor
    }

    /// There may be space, and no inode for another file.
    private func creationFailure(_ number: Int32, _ operation: String, _ path: String) -> DiskError {
        var error = DiskError(errno: number, operation, path)
        var status = statvfs()
        if number == ENOSPC, statvfs(parent(of: path), &status) == 0, status.f_files > 0, status.f_favail == 0 {
            error.shortage = .inodes
            error.reason = "no inodes left"
        }
        return error
    }

    private func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }

    /// The directory that holds `path`: "." for a bare name, "/" for itself.
    private func parent(of path: String) -> String {
        let parts = path.split(separator: "/").dropLast()
        let root = path.hasPrefix("/") ? "/" : ""
        let joined = root + parts.joined(separator: "/")
        return joined.isEmpty ? "." : joined
    }

    /// The system would silently stop at the NUL and touch another file.
    private func checkPath(_ path: String, _ operation: String) throws(DiskError) {
        if path.utf8.contains(0) {
            throw DiskError(kind: .io, operation: operation, path: path, reason: "the path contains a NUL")
        }
    }
}

extension DiskError {
    package init(errno number: Int32, _ operation: String, _ path: String) {
        let kind: Kind =
            switch number {
            case ENOSPC, EDQUOT: .noSpace
            case ENOENT: .notFound
            case EEXIST: .exists
            case EACCES, EPERM, EROFS: .permissionDenied
            default: .io
            }
        self.init(kind: kind, operation: operation, path: path, reason: systemReason(number))
        if number == EDQUOT { shortage = .quota }
    }
}

/// Repeats a system call that a signal has interrupted.
func retrying<Count: SignedInteger>(_ call: () -> Count) -> Count {
    while true {
        let result = call()
        if result >= 0 || errno != EINTR { return result }
    }
}

/// Not repeated when interrupted: on Linux the descriptor is closed all the same.
func closeDescriptor(_ descriptor: Int32) { _ = RaftoralLibC.close(descriptor) }
