import RaftoralBase
import RaftoralCUVShims
import RaftoralLibC
import RaftoralTelemetry

/// Writes lines on a thread of its own, so that the event loop never waits for whoever reads them.
///
/// Lines that nobody reads wait here, up to a limit in bytes. Beyond it they are dropped and counted, and a line says how
/// many once there is room again. The descriptors stay blocking: other processes may share them.
package final class LineWriter: @unchecked Sendable {
    /// What a line is for decides how much room it has.
    package enum Kind {
        /// One of many, of which others decide how many there are.
        case log
        /// One of a few: what the program says of its own start and end.
        case notice
    }

    private struct Line {
        let descriptor: Int32
        let bytes: [UInt8]
    }

    // Unchecked, because all that changes is under `lock`, and a semaphore is made for many threads.
    private let lock = Lock()
    private var waiting = Deque<Line>()
    /// With the line that is being written.
    private var byteCount = 0
    private var droppedCounts: [Int32: UInt64] = [:]
    /// Descriptors by which those who wait for an empty buffer are woken.
    private var flushWakes: [Int32] = []
    private let work = UnsafeMutablePointer<sem_t>.allocate(capacity: 1)
    private let limits: TelemetryLimits
    private let dropped: MetricCounter
    private let describeDropped: @Sendable (_ count: UInt64) -> String

    /// `dropped` counts lines that were not written; `describeDropped` is the line that tells it.
    package init(
        limits: TelemetryLimits, dropped: MetricCounter, describeDropped: @escaping @Sendable (UInt64) -> String
    ) throws(ReactorError) {
        self.limits = limits
        self.dropped = dropped
        self.describeDropped = describeDropped
        invariant(sem_init(work, 0, 0) == 0, "a semaphore can be made")
        // Kept for as long as the process lives: the thread may be held up by a reader permanently.
        let this = Unmanaged.passRetained(self)
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { this in
                if let this { Unmanaged<LineWriter>.fromOpaque(this).takeUnretainedValue().serve() }
                return nil
            }, this.toOpaque())
        guard code == 0 else {
            this.release()
            throw ReactorError(operation: "start a thread for output", code: -code)
        }
        pthread_detach(thread)
    }

    /// Returns at once. From any thread.
    package func write(_ line: String, to descriptor: Int32, as kind: Kind) {
        let bytes = Array((line + "\n").utf8)
        let limit = limits.outputByteCountMax + (kind == .notice ? limits.outputReserveByteCount : 0)
        let isTaken = lock.withLock {
            guard byteCount + bytes.count <= limit else {
                droppedCounts[descriptor, default: 0] += 1
                return false
            }
            add(bytes, to: descriptor)
            return true
        }
        if isTaken { sem_post(work) } else { dropped.increment() }
    }

    /// Waits until everything is written, or until the time for that is over. True: it is written.
    @discardableResult
    package func flush() -> Bool {
        let wake = raftoral_open_wake()
        guard wake >= 0 else { return false }
        defer { closeDescriptor(wake) }
        let isEmpty = lock.withLock {
            if byteCount > 0 { flushWakes.append(wake) }
            return byteCount == 0
        }
        if isEmpty { return true }
        var event = pollfd(fd: wake, events: Int16(POLLIN), revents: 0)
        let count = retrying { poll(&event, 1, Int32(clamping: limits.outputFlushMilliseconds)) }
        lock.withLock { flushWakes.removeAll { $0 == wake } }
        return count > 0
    }

    private func add(_ bytes: [UInt8], to descriptor: Int32) {
        waiting.append(Line(descriptor: descriptor, bytes: bytes))
        byteCount += bytes.count
    }

    // MARK: - The thread

    private func serve() {
        while true {
            _ = retrying { sem_wait(work) }
            while let line = lock.withLock({ waiting.popFirst() }) {
                let isWritten = Self.write(line.bytes, to: line.descriptor)
                if !isWritten { dropped.increment() }
                finish(line, isWritten: isWritten)
            }
        }
    }

    private func finish(_ line: Line, isWritten: Bool) {
        lock.withLock {
            byteCount -= line.bytes.count
            if !isWritten {
                droppedCounts[line.descriptor, default: 0] += 1
            } else if byteCount <= limits.outputByteCountMax / 2,
                let count = droppedCounts.removeValue(forKey: line.descriptor)
            {
                add(Array((describeDropped(count) + "\n").utf8), to: line.descriptor)
            }
            guard byteCount == 0 else { return }
            for wake in flushWakes { raftoral_send_wake(wake) }
            flushWakes = []
        }
    }

    /// Blocks. False when the line cannot be written: its reader is gone, or the disk is full.
    package static func write(_ bytes: [UInt8], to descriptor: Int32) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { bytes in
                retrying { RaftoralLibC.write(descriptor, bytes.baseAddress, bytes.count) }
            }
            if count < 0, errno == EAGAIN || errno == EWOULDBLOCK {
                // Another process has made the descriptor that it shares with this one non-blocking.
                var target = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                _ = retrying { poll(&target, 1, -1) }
                continue
            }
            guard count > 0 else { return false }
            rest = rest.dropFirst(count)
        }
        return true
    }
}
