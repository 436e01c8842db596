import RaftoralBase
import RaftoralLibC

/// Lets the small requests of a worker that is behind collect in its socket, so that one wake-up and one write of the log serve
/// several. It raises the socket's low-water mark, so large requests, errors and the end of the stream still wake the loop.
final class ReadPacer {
    /// So many received bytes are read in spite of a pause. So many sent ones end it, because flow control may need an answer.
    static let byteCountMax = 16 << 10

    var backlog = WorkerBacklog()
    private let descriptor: Int32
    private let loop: EventLoop
    private var timer: (any ScheduledTimer)?
    private var sentByteCount = 0
    private let onResume: () -> Void

    init(descriptor: Int32, loop: EventLoop, onResume: @escaping () -> Void) {
        (self.descriptor, self.loop, self.onResume) = (descriptor, loop, onResume)
    }

    var isPaused: Bool { timer != nil }

    func didRead(byteCount: Int) {
        guard byteCount < Self.byteCountMax else { return resume() }
        let pause = min(backlog.pauseMilliseconds(now: loop.loopClock.now), loop.limits.readPauseMillisecondsMax)
        guard pause > 0, !isPaused else { return }
        sentByteCount = 0
        setLowWaterMark(Self.byteCountMax)
        // The loop rounds a deadline up to the next millisecond.
        timer = loop.loopClock.schedule(after: .milliseconds(pause - 1) + 1) { self.resume() }
    }

    func willWrite(byteCount: Int) {
        sentByteCount &+= byteCount
        if sentByteCount >= Self.byteCountMax { resume() }
    }

    /// Must be called before the descriptor is closed.
    func resume() {
        guard let timer = timer.take() else { return }
        timer.cancel()
        setLowWaterMark(1)
        onResume()
    }

    private func setLowWaterMark(_ byteCount: Int) {
        var value = Int32(byteCount)
        // A system that refuses the option reads without pauses.
        _ = setsockopt(descriptor, SOL_SOCKET, SO_RCVLOWAT, &value, socklen_t(MemoryLayout<Int32>.size))
    }
}
