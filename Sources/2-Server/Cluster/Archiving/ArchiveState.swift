import RaftoralBase

/// What this node knows of the archive, from its own uploads and from heartbeats.
package final class ArchiveState {
    /// The archive has reached this entry of the workflows' group, and has no seal before it. 0: not known since the start.
    package private(set) var index: LogIndex = 0
    /// Why this node's last attempt to extend the archive has failed. Nil after a success, and on a follower.
    package var failure: String?
    /// Of the newest image that the chain has reached; 0: not known.
    package var imageIndex: LogIndex = 0
    /// This leader has found that the newest state cannot be restored.
    package var isDamaged = false
    /// As `ArchiveKeys.ids`.
    package var keyIDs: [[UInt8]] = []
    private let clock: any Clock
    private var advancedAt: Nanoseconds
    private var advancedAgeMilliseconds: UInt64 = 0

    init(clock: any Clock) { (self.clock, advancedAt) = (clock, clock.now) }

    /// The time since the newest archived entry. While that is not known, the time since this node started.
    package var ageMilliseconds: UInt64 { advancedAgeMilliseconds + (clock.now - advancedAt) / 1_000_000 }

    package func advance(to index: LogIndex, ageMilliseconds: UInt64) {
        guard index > self.index else { return }
        (self.index, advancedAt, advancedAgeMilliseconds) = (index, clock.now, min(ageMilliseconds, .max >> 2))
    }
}
