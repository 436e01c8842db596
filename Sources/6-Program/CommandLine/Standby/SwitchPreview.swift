import RaftoralBase
import RaftoralClientCommands

/// What a planned switch would do to the time of workflows, and to their clients.
enum SwitchPreview {
    /// A planned switch refuses standbys whose clocks differ by more from the time of the old cluster.
    static let switchClockDifferenceMillisecondsMax: Int64 = 30_000

    /// - Parameter lead: how far the group's time is ahead of this machine's clock, in milliseconds.
    static func requireSameTime(of group: GroupID, lead: Int64, at candidates: [Candidate]) throws(ClientFailure) {
        for candidate in candidates where candidate.record?.group == group {
            let difference = (candidate.clockLeadMilliseconds ?? lead) &- lead
            guard difference.magnitude > switchClockDifferenceMillisecondsMax else { continue }
            throw ClientFailure(
                "The clock of \(candidate.address) is \(difference.magnitude / 1_000) s \(difference > 0 ? "ahead of" : "behind") "
                    + "the time of group \(group), so timers and schedules would shift. Correct the clocks, or give --allow-time-jump."
            )
        }
    }

    /// Between the stop and the first call, about 15 requests for each group wait for each other.
    /// - Parameter request: how long one request to the archive has taken.
    static func pause(ofGroups count: Int, request: Nanoseconds) -> String {
        let seconds = 2 + 15 * UInt64(count) * request / .seconds(1)
        return "Clients will wait for about \(seconds) s. That time does not count against the leases of steps."
    }
}
