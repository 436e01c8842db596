import RaftoralBase

/// How much work one namespace may have in flight. Like a congestion window, it follows the measured time of commands.
///
/// That time includes the loop, the disks, the network and the load of other nodes, so none of them needs a model. The window changes
/// once in each round, which lasts until work that began in it has ended.
struct AdmissionWindow {
    /// A command, a read or a waiting call counts as so many bytes, in addition to its own.
    static let workOverheadByteCount = 8 << 10
    /// The smallest window of a namespace.
    static let windowByteCountMin = 64 << 10
    /// The largest window of a namespace.
    static let windowByteCountMax = 64 << 20
    /// The window shrinks when commands take this many times as long as on an idle node.
    static let slowdownFactorMax: UInt64 = 8
    /// The window never shrinks for commands that end within this time.
    static let promptCommandMicroseconds: UInt64 = 1_000

    private(set) var byteCount = Self.windowByteCountMin
    /// The time of a command on an idle node; nil before the first one.
    private var idleTime: Nanoseconds?
    /// The longest time of the last round.
    private(set) var recentTime: Nanoseconds = 0
    /// The rounds in a row that have widened the window, or narrowed it if this is negative.
    private var streak = 0
    private var round = Round(start: 0)

    private struct Round {
        let start: Nanoseconds
        var shortestCommand = Nanoseconds.max
        var longest: Nanoseconds = 0
        var isLight = true
    }

    var targetTime: Nanoseconds {
        max(Self.promptCommandMicroseconds * 1_000, Self.slowdownFactorMax * (idleTime ?? 0))
    }

    /// - Parameters:
    ///   - isLight: the namespace had less than the smallest window in flight beside this work.
    ///   - isWanted: calls wait. A window that nobody fills proves nothing, and does not grow.
    @inline(__always)
    mutating func record(from start: Nanoseconds, to now: Nanoseconds, isCommand: Bool, isLight: Bool, isWanted: Bool) {
        round.longest = max(round.longest, now - start)
        if isCommand { round.shortestCommand = min(round.shortestCommand, now - start) }
        if !isLight { round.isLight = false }
        // Reads overtake commands, so their speed says nothing before a command could be late.
        guard start >= round.start, now - round.start > (isCommand ? 0 : max(targetTime, recentTime)) else { return }
        endRound(now: now, isWanted: isWanted)
    }

    private mutating func endRound(now: Nanoseconds, isWanted: Bool) {
        if round.shortestCommand < .max { learnIdleTime(round.shortestCommand, isWanted: isWanted) }
        // A single slow write changes little, and a lasting change is followed quickly.
        if round.longest > targetTime {
            streak = min(streak, 0) - 1
            byteCount = max(Self.windowByteCountMin, byteCount - byteCount / (streak < -3 ? 3 : 9))
        } else if isWanted {
            streak = max(streak, 0) + 1
            byteCount = min(Self.windowByteCountMax, byteCount + byteCount / (streak > 3 ? 2 : 8))
        }
        (recentTime, round) = (round.longest, Round(start: now))
    }

    /// While calls wait, the estimate rises only if the smallest window misses the target. Otherwise the delay that the window allows
    /// would widen it again and again.
    private mutating func learnIdleTime(_ time: Nanoseconds, isWanted: Bool) {
        let known = idleTime ?? time
        if time <= known {
            idleTime = known - (known - time) / 4
        } else if round.isLight, !isWanted || time > targetTime {
            idleTime = known + min(time - known, targetTime / Self.slowdownFactorMax) / 16
        }
    }
}
