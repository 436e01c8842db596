import RaftoralBase

/// Estimates how far the worker on one connection is behind, and so how long its requests may wait to be read together.
///
/// For each connection, a node estimates how long the worker holds a workflow task, and how many it holds. If it holds
/// more than 8, the node pauses after each read from this connection: for a sixteenth of that time, and at most 8 ms
/// (`ReadPacer`).
///
/// - Workflow code does not block, so such a worker has a queue of its own. A faster answer would only wait there.
/// - If the pause starves the worker, its queue empties, and the pause ends.
/// - A fixed delay of the group commit would slow down every caller, and the loop would still wake for each request.
///   Holding proposals back while a batch is in flight brings no measurable gain.
/// - Tasks that wait in the node are no reason for a pause. A pause of 2 ms would halve the node's processor time for a
///   Go worker, but also the rate of a worker with only 2 polls.
///
/// Other calls on the connection of such a worker wait, too, including those of other clients if a proxy shares it.
/// Other connections, a workflow that runs alone, and transfers of 16 KiB or more do not wait. Time in the network
/// counts as held; tasks with local activities do not. The simulator has no sockets: to a node, a pause is a delay of
/// the network.
struct WorkerBacklog {
    /// A pause is the time for which the worker holds a task, divided by this. A pause that starves the worker shrinks by itself.
    static let heldTimeDivisor: UInt64 = 16
    /// A worker with fewer tasks in flight is never behind, however slow they are.
    static let taskCountMin: UInt64 = 8
    /// Longer times count as this, so that one slow task has little weight. An estimate also expires after this time.
    static let sampleMillisecondsMax: UInt64 = 250

    /// Moving averages of the times of a task, and of the time between two tasks.
    private var held: Nanoseconds = 0
    private var total: Nanoseconds = 0
    private var interval = Nanoseconds.milliseconds(Self.sampleMillisecondsMax)
    private var recordedAt: Nanoseconds = 0

    /// By Little's law, the number of tasks in flight is their time divided by the interval between them.
    var isBehind: Bool { total > interval * Self.taskCountMin }

    mutating func record(heldMilliseconds: Int64, totalMilliseconds: Int64, now: Nanoseconds) {
        if hasExpired(now) { self = WorkerBacklog() } else { interval = Self.average(interval, now - recordedAt) }
        recordedAt = now
        held = Self.average(held, Self.sample(heldMilliseconds))
        total = Self.average(total, Self.sample(totalMilliseconds))
    }

    /// 0: the next request is read at once.
    func pauseMilliseconds(now: Nanoseconds) -> UInt64 {
        guard held > interval * Self.taskCountMin, !hasExpired(now) else { return 0 }
        return held / Self.heldTimeDivisor / .milliseconds(1)
    }

    private func hasExpired(_ now: Nanoseconds) -> Bool { now - recordedAt > .milliseconds(Self.sampleMillisecondsMax) }

    private static func sample(_ milliseconds: Int64) -> Nanoseconds {
        .milliseconds(min(UInt64(clamping: milliseconds), sampleMillisecondsMax))
    }

    private static func average(_ old: Nanoseconds, _ sample: Nanoseconds) -> Nanoseconds { (7 * old + sample) / 8 }
}
