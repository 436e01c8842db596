import RaftoralBase

/// A node without a lease must not take the silence about a seal for its absence. After its start, a freeze or a time without a
/// leader it serves only when it has looked at the archive, or has tried in vain (Tests/Models/absence.pml).
struct SealWatch {
    /// A node whose loop has stood still for so long looks for a seal before it serves.
    static let frozenMillisecondsMax: UInt64 = 2_000
    /// So does a node whose group has had no leader for so long.
    static let leaderlessMillisecondsMax: UInt64 = 5_000
    /// It serves without that look when the store has not answered for so long.
    static let silentLookMillisecondsMax: UInt64 = 3_000
    /// The timeout of the check for a seal, once the store has answered its first request.
    static let lookMillisecondsMax: UInt64 = 20_000

    /// Only a look that has begun after the absence counts, so its beginning names it.
    private(set) var look: (beginning: Nanoseconds, deadline: Nanoseconds)?
    private var last: (time: Nanoseconds, wallMilliseconds: Int64)
    private var ledAt: Nanoseconds

    init(_ clock: any Clock, looksFirst: Bool) {
        last = (clock.continuousNow, clock.wallMilliseconds)
        ledAt = last.time
        if looksFirst { begin() }
    }

    private mutating func begin() { look = (last.time, last.time + .milliseconds(Self.silentLookMillisecondsMax)) }

    /// Returns until when the node may serve, by `continuousNow`.
    mutating func follow(_ clock: any Clock, hasLeader: Bool) -> Nanoseconds {
        let (now, wall) = (clock.continuousNow, clock.wallMilliseconds)
        // The other clock may stop in a suspended virtual machine.
        let pause = max((now - last.time) / 1_000_000, UInt64(clamping: wall - last.wallMilliseconds))
        last = (now, wall)
        if pause >= Self.frozenMillisecondsMax
            || hasLeader && now >= ledAt + .milliseconds(Self.leaderlessMillisecondsMax)
        {
            begin()
        }
        if hasLeader { ledAt = now }
        if let deadline = look?.deadline, now >= deadline { look = nil }
        return look == nil ? now + .milliseconds(Self.frozenMillisecondsMax) : 0
    }

    mutating func didHearStore(in beginning: Nanoseconds, isDone: Bool) {
        guard look?.beginning == beginning else { return }
        look = isDone ? nil : (beginning, beginning + .milliseconds(Self.lookMillisecondsMax))
    }
}
