import RaftoralBase
import RaftoralCluster
import RaftoralEngine

/// Notices when the group's time may have advanced without any call being served: during an outage, or by a jump of a clock.
/// Callers still repeat the calls from before, however old these seem.
struct TimeGaps {
    private static let jumpMilliseconds: Int64 = 10_000
    private var last: (term: Term, offsetMilliseconds: Int64)?
    private var gapAt: Nanoseconds = 0

    /// Call it regularly. Returns whether the last gap is recent.
    @discardableResult
    mutating func follow(_ group: any Group) -> Bool {
        let now = group.node.clock.now
        let offset = group.milliseconds - Int64(now / 1_000_000)
        if last.map({ $0.term != group.term || offset > $0.offsetMilliseconds + Self.jumpMilliseconds }) ?? true {
            gapAt = now
        }
        last = (group.term, offset)
        return now < gapAt + .milliseconds(UInt64(UpdatePart.rememberedUpdateMillisecondsMax))
    }
}
