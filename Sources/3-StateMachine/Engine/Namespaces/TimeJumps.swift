import RaftoralBase
import RaftoralEngineMessages

/// The spans that the group's time has skipped by the word of clocks: while all nodes were down, or to catch up. The clocks may have
/// been wrong, and a deletion cannot be undone. So these spans do not count toward a retention.
package struct TimeJumps: Sendable {
    package static let empty = TimeJumps()
    /// A leader adds an entry at least this often.
    package static let idleMillisecondsMax: Int64 = 600_000
    /// A shorter gap between two entries counts as elapsed time.
    package static let jumpMillisecondsMin: Int64 = 900_000
    /// Jumps that a group remembers. Older ones count as elapsed time.
    static let jumpCountMax = 16

    /// The oldest first.
    var all: [TimeJump] = []
    var noticeMilliseconds: Int64 = 0

    /// The time since which `span` has elapsed. It never falls as `now` grows, so no expired run returns.
    package func time(_ span: Int64, before now: Int64) -> Int64 {
        all.reversed().reduce(now &- span) {
            $0 > 0 && $0 < $1.toMilliseconds && $1.toMilliseconds <= now ? $0 - $1.length : $0
        }
    }

    /// The time at which `span` has elapsed since `start`.
    func end(of span: Int64, since start: Int64) -> Int64 {
        all.reduce(start &+ span) { start < $1.toMilliseconds && $0 >= $1.fromMilliseconds ? $0 &+ $1.length : $0 }
    }
}

extension TimeJump {
    fileprivate var length: Int64 { max(0, toMilliseconds &- fromMilliseconds) }
}

extension TimeJumps {
    /// Call it before an entry is applied.
    /// - Parameter from: the time of the entry before.
    package static func note(in engine: ExecutionMachine, from: Int64, to milliseconds: Int64, by origin: ProposalID) {
        let jumps = engine.namespaces.jumps
        guard milliseconds &- from >= TimeJumps.jumpMillisecondsMin, engine.rules.discountsJumps, from > 0,
            !engine.proposals.knowsIncarnation(of: origin)
                || from &- jumps.noticeMilliseconds < TimeJumps.idleMillisecondsMax
        else { return }
        engine.namespaces.jumps.all =
            jumps.all.suffix(TimeJumps.jumpCountMax - 1) + [
                TimeJump(fromMilliseconds: from, toMilliseconds: milliseconds)
            ]
    }
}
