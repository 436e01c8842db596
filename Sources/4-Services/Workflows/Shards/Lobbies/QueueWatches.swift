import RaftoralBase
import RaftoralEngine
import RaftoralMessages

/// A copy of a worker's poll that waits at a shard's leader, and takes a notice instead of a task.
final class Watch {
    let poller: Poller
    let lobby: UInt64
    /// The least urgent priority that its lobby wants to hear of. 0: none.
    fileprivate let level: Int
    /// When it came, or its lobby last sent a poll.
    fileprivate var visitedAt: Nanoseconds
    var timer: (any ScheduledTimer)?

    init(_ poller: Poller, _ visit: PollVisit, now: Nanoseconds) {
        (self.poller, lobby, visitedAt) = (poller, visit.lobby, now)
        let levels = TaskPriority.levels
        level = Int(levels.contains(visit.knownPriority) ? visit.knownPriority - 1 : levels.upperBound)
    }
}

/// The watches of one task queue, and the notices that their lobbies have not answered yet.
final class QueueWatches {
    /// A worker's node that has not answered the notice of a task for this long may be gone, so another one gets a notice.
    static let noticeMillisecondsMax: UInt64 = 100
    /// The shortest time between two invitations to park a poll in one queue of a shard.
    static let invitationMillisecondsMin: UInt64 = 100

    private(set) var byLobby: [UInt64: Watch] = [:]
    /// By `Watch.level`, the oldest first. They also contain some watches that have ended.
    private var lines = [Deque<Watch>](repeating: [], count: TaskPriority.levels.count + 1)
    private var notices: Deque<(lobby: UInt64, expiry: Nanoseconds)> = []
    private var invitationAt: Nanoseconds = 0

    var all: [Watch] { lines.joined().filter(contains) }
    var noticeCount: Int { notices.count }
    var nextExpiry: Nanoseconds { notices.first?.expiry ?? .max }

    func contains(_ watch: Watch) -> Bool { byLobby[watch.lobby] === watch }

    func add(_ watch: Watch) {
        invariant(byLobby[watch.lobby] == nil, "a lobby has one watch in a queue")
        byLobby[watch.lobby] = watch
        lines[watch.level].append(watch)
    }

    /// Returns false if the watch has left before.
    func remove(_ watch: Watch) -> Bool {
        guard contains(watch) else { return false }
        byLobby[watch.lobby] = nil
        trim(watch.level)
        return true
    }

    private func trim(_ level: Int) {
        while let first = lines[level].first, !contains(first) { lines[level].removeFirst() }
        if lines[level].count > 2 * byLobby.count + 16 { lines[level] = lines[level].filter(contains) }
    }

    /// Any poll or watch answers its lobby's notice.
    func didHear(from lobby: UInt64, now: Nanoseconds) {
        byLobby[lobby]?.visitedAt = now
        if let place = notices.firstIndex(where: { $0.lobby == lobby }) { notices.remove(at: place) }
    }

    func expireNotices(now: Nanoseconds) { while nextExpiry <= now { notices.removeFirst() } }

    /// Returns the watch whose turn it is to hear of a task. The caller has to end it.
    func openNotice(priority: Int32, until expiry: Nanoseconds) -> Watch? {
        guard let watch = lines[Int(priority)...].last(where: { !$0.isEmpty })?.first else { return nil }
        notices.append((watch.lobby, expiry))
        return watch
    }

    func first(priority: Int32, readerOf format: UInt32) -> Watch? {
        lines[Int(priority)...].joined().first { $0.poller.sdkFormat >= format && contains($0) }
    }

    /// Checks the next watch in round-robin order, and returns it if the parked polls of other lobbies are starving it.
    func findPassedOver(now: Nanoseconds) -> Watch? {
        let level = lines.count - 1
        guard now >= invitationAt, let watch = lines[level].popFirst() else { return nil }
        lines[level].append(watch)
        trim(level)
        guard now >= watch.visitedAt + .milliseconds(Lobby.parkedMillisecondsMax) else { return nil }
        invitationAt = now + .milliseconds(Self.invitationMillisecondsMin)
        return watch
    }
}
