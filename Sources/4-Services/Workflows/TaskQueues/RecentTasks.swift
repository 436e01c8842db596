import RaftoralBase
import RaftoralEngineMessages
import RaftoralRouter

/// Which tasks polls have got lately, by the ids that polls keep when they are passed on to another leader. A newer copy of a
/// poll has not heard of its task. An older copy was delayed on its way, and the worker may be executing the task.
struct RecentTasks {
    private var tasks: [String: (token: TaskToken, copy: UInt32, time: Nanoseconds)] = [:]
    private var arrivals: Deque<(time: Nanoseconds, poll: String)> = []

    /// How long the leader remembers the task of a forwarded poll: longer than it takes to notice a dead connection.
    static let keptMilliseconds: Int64 = 60_000
    /// Tasks that the leader remembers for polls that are forwarded again.
    static let countMax = 100_000

    /// The poll for which a task was handed out; empty when it cannot be passed on.
    static func poll(of requestID: String) -> String {
        requestID.utf8.lastIndex(of: UInt8(ascii: "/")).map { String(requestID[..<$0]) } ?? ""
    }

    mutating func add(_ token: TaskToken, of poll: PollCopy, now: Nanoseconds) {
        guard !poll.id.isEmpty, !isOutdated(poll) else { return }
        tasks[poll.id] = (token, poll.copy, now)
        arrivals.append((now, poll.id))
        forget(now: now)
    }

    /// A newer copy has got a task, so nobody waits for this one.
    func isOutdated(_ poll: PollCopy) -> Bool { !poll.id.isEmpty && poll.copy < tasks[poll.id]?.copy ?? 0 }

    /// The task that the poll has not heard of.
    mutating func take(_ poll: PollCopy) -> TaskToken? {
        poll.id.isEmpty || isOutdated(poll) ? nil : tasks.removeValue(forKey: poll.id)?.token
    }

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

/// One of the copies of a poll that a node has passed on.
struct PollCopy {
    /// Empty when the poll cannot be passed on.
    let id: String
    let copy: UInt32

    init(_ call: any ServiceCall) { (id, copy) = (call.callID, call.copy) }

    /// Reads `text`. Without a slash it is the id alone.
    init(_ text: String) {
        let end = text.utf8.firstIndex(of: UInt8(ascii: "/")) ?? text.endIndex
        (id, copy) = (String(text[..<end]), UInt32(text[end...].dropFirst()) ?? 0)
    }

    var text: String { "\(id)/\(copy)" }
}
