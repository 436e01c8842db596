import RaftoralLibC

/// What a container or the sandbox of a service does to this process. Messages use it to name the cause of a failure.
package enum Confinement {
    /// What a mount does to a path.
    package enum Restriction: Equatable {
        /// systemd's `ProtectHome` or `InaccessiblePaths` covers this directory.
        case hidden(directory: String)
        case readOnly(directory: String)
        /// systemd's `PrivateTmp` deletes this directory when the service stops.
        case temporary(directory: String)
        /// The file system confirms a sync without writing to a disk.
        case volatile(fileSystem: String)
    }

    /// Whether the process runs in a container, as far as the engines show it.
    package static var isContainer: Bool {
        getpid() == 1 || getenv("container") != nil || getenv("KUBERNETES_SERVICE_HOST") != nil
            || access("/.dockerenv", F_OK) == 0 || access("/run/.containerenv", F_OK) == 0
    }

    /// The path need not exist.
    package static func restriction(of path: String) -> Restriction? {
        restriction(of: resolved(path)) { ProcessMetrics.text(of: $0) }
    }

    /// - Parameter read: returns the text of a file, or nil if it cannot be read.
    static func restriction(of absolutePath: String, read: (String) -> String?) -> Restriction? {
        let names = absolutePath.split(separator: "/")
        let covering = MountEntry.all(read: read).filter { names.starts(with: $0.directory.split(separator: "/")) }
        // Of several mounts at one directory, the last one is on top.
        guard let mount = covering.reversed().max(by: { $0.directory.count < $1.directory.count }) else { return nil }
        let root = mount.root.split(separator: "/")
        if root.contains("inaccessible") { return .hidden(directory: mount.directory) }
        if mount.isReadOnly { return .readOnly(directory: mount.directory) }
        if root.contains(where: { $0.hasPrefix("systemd-private-") }) { return .temporary(directory: mount.directory) }
        return mount.isVolatile ? .volatile(fileSystem: String(mount.type)) : nil
    }

    /// A line for the log, if what a node has synced to this directory can vanish.
    package static func warning(aboutDataIn directory: String) -> (text: String, details: [String: String])? {
        switch restriction(of: directory) {
        case .temporary:
            (
                "systemd deletes the data directory when the service stops (PrivateTmp): choose another one",
                ["directory": directory]
            )
        case .volatile(let fileSystem):
            (
                "the file system of the data directory is not durable, so a reboot or a crash of the machine loses "
                    + "acknowledged writes: choose a directory on a disk, or mount a volume there",
                ["directory": directory, "filesystem": fileSystem]
            )
        case .hidden, .readOnly, nil: nil
        }
    }

    /// Whether PID 1 holds the lock of this file. In a container, nobody can stop that process and keep the container.
    package static func isLockedByFirstProcess(_ path: String) -> Bool {
        var file = stat()
        guard stat(path, &file) == 0 else { return false }
        return (ProcessMetrics.text(of: "/proc/locks") ?? "").split(separator: "\n").contains { line in
            // Such as "1: FLOCK ADVISORY WRITE PID MAJOR:MINOR:INODE 0 EOF".
            let fields = line.split(separator: " ")
            return fields.count > 5 && fields[4] == "1" && fields[5].hasSuffix(":\(file.st_ino)")
        }
    }

    /// The absolute path, without symbolic links as far as it can be followed.
    private static func resolved(_ path: String) -> String {
        var (known, rest) = (path.split(separator: "/"), [Substring]())
        while true {
            if let real = realpath((path.hasPrefix("/") ? "/" : "./") + known.joined(separator: "/"), nil) {
                defer { free(real) }
                return String(cString: real) + "/" + rest.joined(separator: "/")
            }
            guard let name = known.popLast() else { return path }
            rest.insert(name, at: 0)
        }
    }
}
