import Glibc
import RaftoralArchive
import RaftoralBase
import RaftoralClientCommands
import RaftoralReactor

/// The directory of a replay. It holds decrypted payloads, so only the user may read it, and an interrupted command removes it.
struct WorkDirectory {
    let path: String
    private let lock: any DiskLock

    /// Takes over what a killed command has left at `path`.
    init(_ path: String) throws(ArchiveError) {
        self.path = path
        var found = stat()
        guard mkdir(path, 0o700) == 0 || errno == EEXIST, lstat(path, &found) == 0 else {
            throw .refused("cannot create \(path): \(String(cString: strerror(errno))). Choose another path")
        }
        guard found.st_mode & S_IFMT == S_IFDIR else { throw .refused("\(path) is not a directory. Move it away") }
        do throws(DiskError) { lock = try FileDisk().lock(path + "/lock") } catch {
            guard error.kind == .locked else { throw .storage(.disk(error)) }
            throw .refused("another command is working in \(path). Wait for it, or choose another name")
        }
    }

    func remove() {
        try? Replayer.removeFiles(in: path, FileDisk())
        unlink(path + "/lock")
        rmdir(path)
        lock.unlock()
    }

    /// Until the result is cancelled, a signal removes the directories and ends the process.
    static func removeAtSignal(_ directories: [WorkDirectory], on loop: EventLoop) -> SignalWatch {
        loop.onSignal([SIGINT, SIGTERM]) { number in
            for directory in directories { directory.remove() }
            Console.fail("interrupted: the temporary files are removed")
            _exit(128 + number)
        }
    }
}
