import Raftoral
import RaftoralBase
import RaftoralClientCommands

/// What a planned switch would do to the time of workflows, and to their clients.
enum SwitchPreview {
    /// A planned switch refuses standbys whose clocks differ by more from the time of the old cluster.
    static let switchClockDifferenceMillisecondsMax: Int64 = 30_000
    /// A planned switch warns before it stops the cluster if it expects a longer pause.
    static let switchPauseSecondsMax: UInt64 = 30
    /// How long the operator has to cancel a planned switch after the warning of a long pause.
    static let switchCancelSecondsMin: UInt64 = 10

    /// Between the stop and the first call, about this many requests to the archive wait for each other.
    private static let requestCountPerGroup: UInt64 = 15
    /// The syncs that a standby makes in sequence in that time: about 12 for the last entries, 37 to become a node, 13 to start
    /// it, and 16 for the election and the first commits.
    private static let syncCount: UInt64 = 78

    /// - Parameter lead: how far the group's time is ahead of this machine's clock, in milliseconds.
    static func requireSameTime(of group: GroupID, lead: Int64, at candidates: [Candidate]) throws(ClientFailure) {
        for candidate in candidates where candidate.record?.group == group {
            let difference = candidate.clockLeadMilliseconds &- lead
            guard difference.magnitude > switchClockDifferenceMillisecondsMax else { continue }
            throw ClientFailure(
                "The clock of \(candidate.address) is \(difference.magnitude / 1_000) s \(difference > 0 ? "ahead of" : "behind") "
                    + "the time of group \(group), so timers and schedules would shift. Correct the clocks, or give --allow-time-jump."
            )
        }
    }

    /// How long the slowest disk delays its standby after the seal.
    static func longestDiskTime(of candidates: [Candidate]) -> Nanoseconds {
        syncCount * (candidates.map(\.sync.time).max() ?? 0)
    }

    /// Prints the expected pause, and returns whether it exceeds the limit.
    /// - Parameter request: how long one request to the archive has taken.
    static func showPause(of candidates: [Candidate], request: Nanoseconds) -> Bool {
        let groups = Dictionary(grouping: candidates, by: \.record?.group).values
        // A group serves as soon as a majority of its nodes does.
        let sync = groups.map { $0.map(\.sync.time).sorted()[$0.count / 2] }.max() ?? 0
        let disks = candidates.filter { 2 * $0.sync.time >= sync }
            .map { "\($0.sync.time / .milliseconds(1)) ms at \($0.address)" }.joined(separator: ", ")
        let causes: [(time: Nanoseconds, advice: String)] = [
            (syncCount * sync, "the standbys' disks: a sync takes \(disks). Give them faster disks"),
            (
                requestCountPerGroup * UInt64(groups.count) * request,
                "the archive: a request takes \(request / .milliseconds(1)) ms. Check the bucket and the network"
            ),
        ]
        let total: Nanoseconds = causes.reduce(Nanoseconds.seconds(2)) { $0 + $1.time }
        let seconds = total / Nanoseconds.seconds(1)
        Console.show("Clients will wait for about \(seconds) s. That time does not count against the leases of steps.")
        for candidate in candidates where candidate.sync == .unknown {
            Console.error("! The disk of \(candidate.address) was not measured. If it is slow, the pause is longer.")
        }
        guard seconds > switchPauseSecondsMax else { return false }
        Console.error("! Long pause: neither site will serve for about \(seconds) s (over \(switchPauseSecondsMax) s).")
        for cause in causes where cause.time >= total / 10 {
            Console.error("  • \(cause.time / .seconds(1)) s for \(cause.advice).")
        }
        return true
    }
}
