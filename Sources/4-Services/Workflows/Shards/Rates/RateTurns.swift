import RaftoralBase
import RaftoralMessages

/// The turns that one shard has of the rates of a task queue. It asks the home when tasks wait, so the rates follow the demand.
/// Within a turn, `RateLimit` and `KeyRates` space the tasks.
final class RateTurns {
    /// A fairness key, or nil for the whole queue.
    typealias Key = UTF8Key?

    /// A turn is for the tasks of at most this time, or for one.
    private static let turnSeconds = 0.25
    /// An unused turn lapses after this time, or the shards could save theirs up.
    private static let lifetime = Nanoseconds.seconds(1)
    private static let wishCountMax = 1_024

    private struct Turn {
        var wish: TurnWish
        /// `.max` until the home has answered.
        var start = Nanoseconds.max
    }

    private var turns: [Key: Turn] = [:]
    private var unasked: [Key] = []
    private var isAsking = false
    private var aloneSince: Nanoseconds = 0
    /// The home does not answer. The shard then uses the share of its range, and asks again from this time on.
    private(set) var aloneUntil: Nanoseconds?

    /// When the next task may leave. Without a turn it notes a wish, and returns `.max`.
    /// - Parameter rank: how many shards of this size come before this one.
    func start(of key: Key, perSecond: Double, taskCount: Int, rank: Double = 0, now: Nanoseconds) -> Nanoseconds {
        // A turn may just have begun elsewhere, and all shards lose the home at the same moment.
        guard aloneUntil == nil else { return aloneSince + Nanoseconds(min((rank + 1) * 1e9 / perSecond, 1e18)) }
        let interval = Nanoseconds(min(1e9 / perSecond, 1e18))
        if let turn = turns[key], !hasLapsed(turn, now: now),
            turn.start <= now || turn.start == .max || turn.wish.intervalNanoseconds <= interval
        {
            return turn.start
        }
        guard unasked.count < Self.wishCountMax else { return .max }
        let count = UInt32(max(1, min(Double(taskCount), perSecond * Self.turnSeconds)))
        turns[key] = Turn(wish: TurnWish(intervalNanoseconds: interval, count: count))
        unasked.append(key)
        return .max
    }

    /// The turn of a key lasts while its task waits for that of the queue.
    private func hasLapsed(_ turn: Turn, now: Nanoseconds) -> Bool {
        now - min(now, max(turn.start, turns[nil]?.start ?? 0)) > Self.lifetime
    }

    func spend(_ key: UTF8Key) {
        for key in [key, nil] where turns[key]?.start ?? .max < .max {
            turns[key]?.wish.count -= 1
            if turns[key]?.wish.count == 0 { turns[key] = nil }
        }
    }

    /// Nil: no call is due. Otherwise `take` must follow.
    func wishes(of queue: TaskQueueKey, now: Nanoseconds) -> [TurnWish]? {
        guard !isAsking, aloneUntil.map({ now >= $0 }) ?? !unasked.isEmpty else { return nil }
        isAsking = true
        return unasked.map { key in
            var (wish, hash) = (turns[key]?.wish ?? TurnWish(), StableHash(seed: UInt64(queue.namespace)))
            hash.add(key.map { "\(queue.name.utf8.count) \(queue.name)\($0.text)" } ?? " \(queue.name)")
            wish.rate = hash.mixed
            return wish
        }
    }

    /// - Parameter delays: one for each wish; nil if the call has failed.
    func take(_ delays: [Nanoseconds]?, now: Nanoseconds) {
        if aloneUntil == nil { aloneSince = now }
        (isAsking, aloneUntil) = (false, delays == nil ? now + Self.lifetime : nil)
        guard let delays else {
            (turns, unasked) = ([:], [])
            return
        }
        for (key, delay) in zip(unasked, delays) { turns[key]?.start = now + min(delay, 1 << 60) }
        unasked.removeFirst(delays.count)
        if turns.count > Self.wishCountMax {
            turns = turns.filter { $0.key == nil || now - min(now, $0.value.start) <= Self.lifetime }
        }
    }
}
