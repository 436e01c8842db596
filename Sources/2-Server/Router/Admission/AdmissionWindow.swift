import RaftoralBase

/// How much work one namespace may have in flight. Like a congestion window, it follows the measured time of commands.
///
/// That time includes the loop, the disks, the network and the load of other nodes, so none of them needs a model. The window changes
/// once in each round, which lasts until work that began in it has ended.
///
/// - A busy node probes. Every 2 s by the time in the log, nodes with waiting calls admit only one call of each kind
///   and namespace for 3 rounds. The target is at least 3 times what a command takes then, so a disk that becomes
///   slower does not close the window.
/// - A flood of starts follows the workers. The log shows which tasks had to wait. So a lone namespace's waiting starts
///   get less room when such hand-outs appear for more than 12 rounds in a row, and more while none do. Reacting to
///   each of them would leave workers idle. After 32 such rounds on a slow node this also holds if no start waits, as
///   long as runs pile up: starts are so cheap that they could crowd out the workers without a line. While there is more
///   than one such hand-out for 3 other commands, the room is halved, and rounds without one count too: a deep backlog
///   has many. One write of the log takes at most half of that room, so that tasks reach the workers evenly.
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
    /// The starts that the only active namespace may have in flight, unless its window is larger.
    static let loneStartByteCount = 4 << 20
    /// While calls wait, a node closes its window this often, to measure commands without a queue.
    static let windowProbeMilliseconds: Int64 = 2_000
    /// The first round only empties the queue, and other nodes begin a little later.
    private static let roundsPerProbe = 3
    /// A probe has one call of each kind and namespace in flight, so it gets a smaller factor than an idle node.
    private static let probeFactor: UInt64 = 3
    /// Tasks also wait for a moment when they just miss a poll. Workers are behind only after so many such rounds in a row.
    private static let roundsOfPassingBacklog = 12
    /// Within these values of `backlogStreak`, the room for starts changes by small steps.
    private static let streaksOfSmallSteps = -16...64
    /// After so many slow rounds with such tasks, the starts take the node's time away from the workers.
    private static let roundsOfPassingOverload = 32
    /// A backlog that adds fewer open runs is no flood. Its callers may await their results, and then limit themselves.
    private static let runsOfPassingOverload = 512
    /// Workers have a standing backlog while they take more than one waiting task for so many other entries of the log.
    private static let entriesPerWaitingTask = 3
    /// A node without calls of its own has no rounds, so its balance would grow without this bound.
    private static let balanceMax = 4_096
    /// The rounds over which that share is averaged.
    private static let roundsOfBalance = 8
    /// The starts that a namespace may have in flight while its workers catch up on an overloaded node.
    static let startByteCountMin = 32 << 10

    private(set) var byteCount = Self.windowByteCountMin
    /// How much of a flood of starts the workers keep up with. It shrinks while they keep taking tasks that had to wait.
    private var startByteCount = Self.windowByteCountMin
    /// The starts since a command has last ended. They will share one write of the log.
    private var burstByteCount = 0
    /// The time of a command on an idle node. It begins low, because the first command may meet a flood.
    private var idleTime = Self.promptCommandMicroseconds * 1_000 / Self.slowdownFactorMax
    /// The longest time of the last round.
    private var recentTime: Nanoseconds = 0
    /// The rounds in a row that have widened the window, or narrowed it if this is negative.
    private var streak = 0
    /// The rounds in a row in which workers have taken tasks that had to wait, or none if this is negative.
    private var backlogStreak = 0
    /// Positive during a standing backlog. That has rounds without any task, when all workers are busy or the store is being read.
    private var backlogBalance = 0
    /// The open runs of the group.
    var runCount = 0
    /// The fewest since the backlog began.
    private var calmRunCount = 0
    private var round = Round(start: 0)
    private var probe = Probe()

    private struct Round {
        let start: Nanoseconds
        var shortestCommand = Nanoseconds.max
        var longest: Nanoseconds = 0
        var isLight = true
        var hasBacklog = false
    }

    /// A node that is never idle learns the speed of its disks and its network only this way.
    private struct Probe {
        var period: Int64 = -1
        var remainingRoundCount = 0
        var shortest = (earlier: Nanoseconds.max, newest: Nanoseconds.max)
        /// The shortest command of the last two probes, so that one slow write does not count.
        var time: Nanoseconds = 0
    }

    /// Starts are cheap. So a node may keep up with a flood of them, while their tasks pile up and become dearer.
    var isFallingBehind: Bool { isSlowWithBacklog && runCount - calmRunCount > Self.runsOfPassingOverload }

    private var isSlowWithBacklog: Bool { backlogStreak > Self.roundsOfPassingOverload && streak < -3 }

    /// One write of the log is under way while the next one fills. Starts that all joined the same one would stay together, and
    /// their tasks would outnumber the polls in every other write. So each gets half of the room, once workers limit it.
    var isBurstFull: Bool {
        startByteCount < Self.loneStartByteCount && burstByteCount >= max(Self.windowByteCountMin, startByteCount / 2)
    }

    /// The starts of a flood that may be in flight. Halving them ends a backlog before it outgrows the memory of its queue.
    var floodByteCount: Int { hasStandingBacklog ? max(Self.startByteCountMin, startByteCount / 2) : startByteCount }

    /// One waiting task in each round is too few to count.
    private var hasStandingBacklog: Bool { backlogBalance > Self.entriesPerWaitingTask * Self.roundsOfBalance }

    var isProbing: Bool { probe.remainingRoundCount > 0 }

    var targetTime: Nanoseconds {
        max(Self.promptCommandMicroseconds * 1_000, Self.slowdownFactorMax * idleTime, Self.probeFactor * probe.time)
    }

    /// The time in the log makes all nodes probe together. Otherwise each would take the queue of the others for a slow disk.
    mutating func probeIfDue(logMilliseconds: Int64) {
        let period = logMilliseconds / Self.windowProbeMilliseconds
        guard period != probe.period else { return }
        probe.period = period
        // With very long rounds, probes would leave no time for work.
        guard !isProbing,
            4 * UInt64(Self.roundsPerProbe) * probe.time < .milliseconds(UInt64(Self.windowProbeMilliseconds))
                || period % 16 == 0
        else { return }
        (probe.remainingRoundCount, probe.shortest) = (Self.roundsPerProbe, (probe.shortest.newest, .max))
    }

    mutating func noteStart(byteCount: Int) { burstByteCount &+= byteCount }

    mutating func noteEntry() { backlogBalance = max(backlogBalance - 1, -Self.balanceMax) }

    mutating func noteBacklog() {
        backlogBalance = min(backlogBalance + Self.entriesPerWaitingTask, Self.balanceMax)
        round.hasBacklog = true
    }

    /// - Parameters:
    ///   - isLight: the namespace had less than the smallest window in flight beside this work.
    ///   - isWanted: calls wait. A window that nobody fills proves nothing, and does not grow.
    @inline(__always)
    mutating func record(from start: Nanoseconds, to now: Nanoseconds, isCommand: Bool, isLight: Bool, isWanted: Bool) {
        round.longest = max(round.longest, now - start)
        if isCommand { (round.shortestCommand, burstByteCount) = (min(round.shortestCommand, now - start), 0) }
        if !isLight { round.isLight = false }
        // Reads overtake commands, so their speed says nothing before a command could be late.
        guard start >= round.start, now - round.start > (isCommand ? 0 : max(targetTime, recentTime)) else { return }
        endRound(now: now, isWanted: isWanted)
    }

    private mutating func endRound(now: Nanoseconds, isWanted: Bool) {
        if round.shortestCommand < .max { learn(from: round.shortestCommand, isIdle: round.isLight && !isWanted) }
        if isProbing { continueProbe() } else { resize(isWanted: isWanted) }
        (recentTime, round) = (round.longest, Round(start: now))
    }

    /// Load never raises an estimate. Otherwise the delay that the window allows would widen it again and again.
    private mutating func learn(from time: Nanoseconds, isIdle: Bool) {
        probe.time = min(probe.time, time)
        if time <= idleTime {
            idleTime -= (idleTime - time) / 4
        } else if isIdle {
            idleTime += min(time - idleTime, targetTime / Self.slowdownFactorMax) / 16
        }
    }

    private mutating func continueProbe() {
        probe.remainingRoundCount -= 1
        probe.shortest.newest = min(probe.shortest.newest, round.shortestCommand)
        if !isProbing, probe.shortest.newest < .max { probe.time = min(probe.shortest.earlier, probe.shortest.newest) }
    }

    private mutating func resize(isWanted: Bool) {
        // A single slow write changes little, and a lasting change is followed quickly.
        if round.longest > targetTime {
            streak = min(streak, 0) - 1
            byteCount = max(Self.windowByteCountMin, byteCount - byteCount / (streak < -3 ? 3 : 9))
        } else if isWanted {
            streak = max(streak, 0) + 1
            byteCount = min(Self.windowByteCountMax, byteCount + byteCount / (streak > 3 ? 2 : 8))
        }
        resizeStarts(isWanted: isWanted)
    }

    /// A start causes tasks for several rounds, so large steps would swing between idle workers and a backlog.
    private mutating func resizeStarts(isWanted: Bool) {
        backlogBalance -= backlogBalance / Self.roundsOfBalance
        backlogStreak = round.hasBacklog || hasStandingBacklog ? max(backlogStreak, 0) + 1 : min(backlogStreak, 0) - 1
        if backlogStreak < 0 || runCount < calmRunCount { calmRunCount = runCount }
        let step = startByteCount / (isWanted && Self.streaksOfSmallSteps.contains(backlogStreak) ? 128 : 16)
        if !isWanted || backlogStreak > Self.roundsOfPassingBacklog {
            let byteCountMin = isSlowWithBacklog ? Self.startByteCountMin : Self.windowByteCountMin
            startByteCount = max(byteCountMin, startByteCount - step)
        } else if backlogStreak < 0 {
            startByteCount = min(Self.loneStartByteCount, startByteCount + step)
        }
    }
}
