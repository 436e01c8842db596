import RaftoralBase
import RaftoralEngine

/// What the workers of one app have lately declared. Only the leader of the namespace's home has it, in its memory.
struct AppWorkers {
    /// A worker has a say in its app's declarations for this long after its last call.
    static let agreementMillisecondsMax: UInt64 = 30_000
    static let repeatMilliseconds: UInt64 = 5_000
    /// Workers of one app that have a say in its declarations. With more, nothing is changed or removed.
    static let workerCountMax = 5_000

    private struct Worker {
        let identity: String
        let values: [UTF8Key: String]
        let heardAt: Nanoseconds
    }

    private var workers: [UTF8Key: Worker] = [:]
    /// Since then, calls have come without a long gap. After a restart, a change of leader or an outage, some workers are unheard.
    private var listeningSince: Nanoseconds = 0
    private var heardAt: Nanoseconds?
    /// The cluster's schedules have been searched for those that an earlier release has declared.
    var hasSearchedSchedules = false

    private static let span = Nanoseconds.milliseconds(agreementMillisecondsMax)
    /// The queues list a worker for longer than it has a say, and it must not count as one that has never declared anything.
    private static let memory = 4 * span

    func isForgotten(at now: Nanoseconds) -> Bool { heardAt.map { now >= $0 + Self.memory } ?? true }

    mutating func hear(_ values: [UTF8Key: String], from key: String, identity: String, at now: Nanoseconds) {
        if heardAt.map({ now > $0 + Self.span / 2 }) ?? true { listeningSince = now }
        heardAt = now
        if workers[UTF8Key(key)] == nil {
            let kept = workers.count < Self.workerCountMax ? Self.memory : Self.span
            workers = workers.filter { now < $0.value.heardAt + kept }
            guard workers.count < Self.workerCountMax else {
                listeningSince = now
                return
            }
        }
        // Equal workers share one table.
        let shared = workers.values.first { $0.values == values }?.values ?? values
        workers[UTF8Key(key)] = Worker(identity: identity, values: shared, heardAt: now)
    }

    func hasHeardAll(at now: Nanoseconds) -> Bool { now >= listeningSince + Self.span }

    func declares(_ name: String, at now: Nanoseconds) -> Bool {
        workers.values.contains { now < $0.heardAt + Self.span && $0.values[UTF8Key(name)] != nil }
    }

    /// The identity of a worker that declares another value, or that polls and declares nothing, as one without the role does.
    /// A process that has taken over an identity polls long after the last call under that identity.
    func dissenter(
        from value: String, of name: String, pollers: [(identity: String, polledAt: Nanoseconds)], at now: Nanoseconds
    ) -> String? {
        let others = workers.values.filter { now < $0.heardAt + Self.span && $0.values[UTF8Key(name)] ?? "" != value }
        let heard = Dictionary(workers.values.map { (UTF8Key($0.identity), $0.heardAt) }) { max($0, $1) }
        let silent = pollers.filter { poll in
            heard[UTF8Key(poll.identity)].map { poll.polledAt > $0 + Self.span / 2 } ?? true
        }
        return (others.map(\.identity) + silent.map { $0.identity }).min()
    }
}
