import DequeModule
import RaftoralBase
import RaftoralTemporalMessages

/// Which tasks polls have got lately, by the ids that polls keep when they are passed on to another leader. A poll that comes again
/// has not heard of its task.
struct RecentTasks {
    private var tasks: [String: (token: TaskToken, time: Nanoseconds)] = [:]
    private var arrivals: Deque<(time: Nanoseconds, poll: String)> = []

    /// How long the leader remembers the task of a forwarded poll: longer than it takes to notice a dead connection.
    static let keptMilliseconds: Int64 = 60_000
    /// Tasks that the leader remembers for polls that are forwarded again.
    static let countMax = 100_000

    /// The id of the poll for which a task was handed out; empty when it cannot be passed on.
    static func poll(of requestID: String) -> String {
        requestID.firstIndex(of: "/").map { String(requestID[..<$0]) } ?? ""
    }

    mutating func add(_ token: TaskToken, of poll: String, now: Nanoseconds) {
        guard !poll.isEmpty else { return }
        tasks[poll] = (token, now)
        arrivals.append((now, poll))
        forget(now: now)
    }

    mutating func take(_ poll: String) -> TaskToken? { tasks.removeValue(forKey: poll)?.token }

    mutating func forget(now: Nanoseconds) {
        while let first = arrivals.first,
            first.time + .milliseconds(UInt64(Self.keptMilliseconds)) < now || arrivals.count > Self.countMax
        {
            // The poll may have got another task since.
            if tasks[first.poll]?.time == first.time { tasks[first.poll] = nil }
            arrivals.removeFirst()
        }
    }
}
