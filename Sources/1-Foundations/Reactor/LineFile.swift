import RaftoralBase
import RaftoralLibC

/// Appends lines to a file, a named pipe or standard output, on a thread of its own. No method waits for that thread.
///
/// Unlike `LineWriter`, it keeps a line that cannot be written and tries again. It follows the path when the file is renamed or
/// removed.
package final class LineFile: @unchecked Sendable {
    /// The pause after an attempt to write has failed.
    private static let retryMilliseconds: Int32 = 100

    // Unchecked, because `lock` guards these, and only the thread uses `descriptor` and `isNew` once it runs.
    private let lock = Lock()
    /// The first one is being written.
    private var lines = Deque<[UInt8]>()
    private var byteCount = 0
    private var errorNumber: Int32 = 0
    private var isClosed = false
    /// The lines since the start: those that are written, those that have to reach the disk, and those that have reached it.
    private var counts = (written: 0, requested: 0, stored: 0)

    private let work = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
    private let path: String?
    private var descriptor: Int32 = -1
    /// The file's entry in its folder may not be on the disk yet.
    private var isNew = false

    /// - Parameter path: nil for standard output. A named pipe need not have a reader yet.
    package init(path: String?) throws(ReactorError) {
        self.path = path
        let status = sem_init(work, 0, 0)
        invariant(status == 0, "a semaphore can be made")
        if let path {
            let code = follow(path)
            var named = stat()
            guard code == 0 || code == ENXIO && stat(path, &named) == 0 && named.st_mode & S_IFMT == S_IFIFO else {
                throw ReactorError(operation: "open \(path)", code: -code)
            }
        }
        let this = Unmanaged.passRetained(self)
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { this in
                if let this { Unmanaged<LineFile>.fromOpaque(this).takeRetainedValue().serve() }
                return nil
            }, this.toOpaque())
        guard code == 0 else {
            this.release()
            throw ReactorError(operation: "start a thread for output", code: -code)
        }
        pthread_detach(thread)
    }

    deinit {
        release()
        sem_destroy(work)
        work.deallocate()
    }

    /// Returns false, and drops the line, if more than `byteCountMax` bytes would wait.
    /// - Parameter line: with its line feed. A pipe takes up to 4,096 bytes whole or not at all.
    package func append(_ line: [UInt8], byteCountMax: Int) -> Bool {
        lock.withLock {
            guard !isClosed, byteCount + line.count <= byteCountMax else { return false }
            if lines.isEmpty { sem_post(work) }
            lines.append(line)
            byteCount += line.count
            return true
        }
    }

    package var waitingCount: Int { lock.withLock { lines.count } }

    /// Asks for all lines so far to be synced. They are on the disk once `storedCount` has reached the result.
    /// For a pipe or a terminal it is enough that they are written.
    package func store() -> Int {
        lock.withLock {
            counts.requested = counts.written + lines.count
            if lines.isEmpty { sem_post(work) }
            return counts.requested
        }
    }

    package var storedCount: Int { lock.withLock { counts.stored } }

    /// Why the last attempt to write has failed. Nil if it has not, or only for a slow reader.
    package var failure: String? {
        let code = lock.withLock { errorNumber }
        if code == 0 || code == EAGAIN { return nil }
        return code == ENXIO || code == EPIPE ? "the pipe has no reader" : systemReason(code)
    }

    /// Gives up the lines that wait. The thread ends as soon as the system lets it.
    package func close() {
        lock.withLock { isClosed = true }
        sem_post(work)
    }

    // MARK: - The thread

    private func serve() {
        // A pipe without a reader, or a limit on the size of files, must not end a program that embeds the node.
        var signals = sigset_t()
        sigemptyset(&signals)
        sigaddset(&signals, SIGPIPE)
        sigaddset(&signals, SIGXFSZ)
        pthread_sigmask(SIG_BLOCK, &signals, nil)
        // The next sync follows this line. It stays fixed, so that further requests cannot put the sync off.
        var goal = 0
        while !lock.withLock({ isClosed }) {
            let now = lock.withLock { counts }
            if goal <= now.stored { goal = now.requested }
            if goal > now.stored, goal <= now.written {
                let code = sync()
                lock.withLock {
                    errorNumber = code
                    if code == 0 { counts.stored = now.written }
                }
                if code != 0 { _ = poll(nil, 0, Self.retryMilliseconds) }
                continue
            }
            guard let line = lock.withLock({ lines.first }) else {
                _ = retrying { sem_wait(work) }
                continue
            }
            let code = write(line)
            lock.withLock {
                errorNumber = code
                guard code == 0 else { return }
                byteCount -= lines.removeFirst().count
                counts.written += 1
            }
            guard code != 0 else { continue }
            var room = pollfd(fd: code == EAGAIN ? descriptor : -1, events: Int16(POLLOUT), revents: 0)
            _ = poll(&room, 1, Self.retryMilliseconds)
        }
        release()
    }

    /// Returns the number of the error, or 0.
    private func write(_ line: [UInt8]) -> Int32 {
        guard let path else { return LineWriter.write(line, to: STDOUT_FILENO) ? 0 : max(errno, 1) }
        let code = follow(path)
        guard code == 0 else { return code }
        var done = 0
        while done < line.count {
            let count = line[done...].withUnsafeBytes { rest in
                retrying { RaftoralLibC.write(descriptor, rest.baseAddress, rest.count) }
            }
            guard count > 0 else {
                let code = max(errno, 1)
                if done > 0 { removeTail(byteCount: done) }
                return code
            }
            done += count
        }
        return 0
    }

    /// Returns the number of the error, or 0.
    private func sync() -> Int32 {
        let file: Int32 = path == nil ? STDOUT_FILENO : descriptor
        // Special files, such as pipes, cannot be synced.
        if file >= 0, fdatasync(file) != 0, errno != EINVAL, errno != EROFS { return errno }
        guard isNew, let path else { return 0 }
        isNew = false
        let parent: String = path.lastIndex(of: "/").map { String(path[...$0]) } ?? "."
        // The folder need not be readable.
        let folder = RaftoralLibC.open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard folder >= 0 else { return 0 }
        _ = fsync(folder)
        closeDescriptor(folder)
        return 0
    }

    /// A full disk must not leave half a line.
    private func removeTail(byteCount: Int) {
        var opened = stat()
        guard fstat(descriptor, &opened) == 0, opened.st_size == lseek(descriptor, 0, SEEK_CUR) else { return }
        _ = ftruncate(descriptor, opened.st_size - byteCount)
    }

    /// Makes `descriptor` the file that has the path now. Returns the number of the error, or 0.
    private func follow(_ path: String) -> Int32 {
        var (named, opened) = (stat(), stat())
        if descriptor >= 0, stat(path, &named) == 0, fstat(descriptor, &opened) == 0, named.st_ino == opened.st_ino,
            named.st_dev == opened.st_dev
        {
            return 0
        }
        // The next sync no longer reaches the file that was renamed.
        if descriptor >= 0 { _ = fdatasync(descriptor) }
        release()
        isNew = true
        let flags: Int32 = O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_NOCTTY | O_CLOEXEC
        descriptor = retrying { RaftoralLibC.open(path, flags, 0o640) }
        return descriptor < 0 ? errno : 0
    }

    private func release() {
        if descriptor >= 0 { closeDescriptor(descriptor) }
        descriptor = -1
    }
}
