import RaftoralBase

/// How many SDK workers there are, how much they have to do, and how they misbehave while faults continue.
public struct WorkerProfile: Sendable {
    public var workerCount = 2
    /// Between two starts of workflows, on average.
    public var thinkMilliseconds: UInt64 = 500
    /// Of a workflow task, and of an attempt of an activity.
    public var taskTimeoutMilliseconds: Int64 = 5_000

    /// Of 1,000 tasks, how many meet each mishap. The process of the worker dies and starts again without its cache.
    public var crashPerMille = 0
    /// The answer comes when the task has timed out.
    public var latePerMille = 0
    /// The answer comes twice.
    public var repeatPerMille = 0
    /// No answer comes.
    public var dropPerMille = 0
    /// The worker reports a failure.
    public var failPerMille = 0
    /// Of 1,000 polls, how many lose their connections, and how long after they began at the latest.
    public var deadPollPerMille = 0
    public var deadPollMillisecondsMax: UInt64 = 10_000

    public init() {}

    init(drawnFrom random: inout SeededRandom, thinkMilliseconds: UInt64) {
        workerCount = random.draw(1...3)
        // A workflow of these takes several times as many log entries as one that runs inside the nodes.
        self.thinkMilliseconds = max(600, 4 * thinkMilliseconds)
        taskTimeoutMilliseconds = Int64(random.draw(1_000...6_000))
        func drawShare() -> Int { random.chance(perMille: 350) ? 0 : random.draw(1...80) }
        crashPerMille = drawShare()
        latePerMille = drawShare()
        repeatPerMille = drawShare()
        dropPerMille = drawShare()
        failPerMille = drawShare()
        deadPollPerMille = 2 * drawShare()
    }

    var mishaps: [(perMille: Int, mishap: WorkerMishap)] {
        [
            (crashPerMille, .crash), (latePerMille, .late), (repeatPerMille, .twice), (dropPerMille, .drop),
            (failPerMille, .fail),
        ]
    }
}

/// What a worker does wrong with one task.
enum WorkerMishap {
    case crash, late, twice, drop, fail
}
