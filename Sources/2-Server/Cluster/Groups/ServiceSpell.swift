import RaftoralBase

/// The time for which a leader has served without a break. Only then could workers report, so no other time counts against them.
package struct ServiceSpell {
    /// A longer pause of the process, or jump of the time, begins a new spell. Shorter ones only add slack, because they may come so
    /// often that no lease would ever end.
    static let breakMilliseconds: Int64 = 5_000

    package private(set) var sinceMilliseconds: Int64 = 0
    package private(set) var untilMilliseconds: Int64 = 0
    package private(set) var slack: Nanoseconds = 0

    private var term: Term?
    private var followedAt: Nanoseconds = 0
    private var wasFrozen = false
    private var pauses = RecentDelay()

    /// Call it with each tick, and before each use.
    mutating func follow(_ group: LocalGroup) {
        guard group.isLeader else {
            term = nil
            return
        }
        let (now, time) = (group.node.clock.now, group.milliseconds)
        // Tests skip time on purpose.
        let pause =
            group.node.environment.workflowClock is WorkflowClock
            ? Int64((now - followedAt) / 1_000_000) : time - untilMilliseconds
        let isFrozen = group.raft.machine.split?.phase == .frozen
        let serves = group.takesCommands && !group.raft.pace.isStalled && group.raft.appliedTerm == group.term
        if term != group.term || !serves || pause >= Self.breakMilliseconds || wasFrozen && !isFrozen {
            sinceMilliseconds = time
        } else {
            pauses.record(.milliseconds(UInt64(clamping: pause)), now: now)
        }
        (term, wasFrozen) = (group.term, isFrozen)
        (followedAt, untilMilliseconds) = (now, time)
        slack = max(pauses.slack(at: now), group.raft.pace.widestSlack(at: now))
    }
}
