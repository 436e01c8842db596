import RaftoralBase
import RaftoralMessages

/// Follows a new group, and prints its progress.
struct GroupWatch {
    let client: ClusterClient
    let group: GroupID

    /// A copy may take any time, and the cluster aborts a split that cannot continue. --timeout bounds all other waits.
    func waitUntilServing() async throws(ClientFailure) {
        let (clock, patience) = (client.environment.clock, Nanoseconds.seconds(client.options.timeout))
        var (shown, deadline) = ("", clock.now + patience)
        while true {
            // The node that is asked may restart into the new group.
            let summary = (try? await client.call(ListGroupsRequest(groupID: group)))?.groups.first
            if let summary {
                if summary.phase == .planned { deadline = clock.now + patience }
                let isSettled = summary.split?.isSettled != false || clock.now >= deadline
                if summary.phase == .serving, summary.leaderNodeID != .none, isSettled { return }
                if summary.phase == .aborted, isSettled {
                    throw ClientFailure(
                        "the split was aborted: \(summary.split?.abortReason ?? "")\n  • The namespaces stay in their group. Fix the cause, and run the command again.",
                        .failed)
                }
                if summary.state != shown { Console.error("group \(group): \(summary.state)") }
                shown = summary.state
            }
            guard clock.now < deadline else {
                throw ClientFailure(
                    "group \(group) is not seen serving yet\n  • The cluster continues by itself. 'raftoral group list' shows the progress.",
                    .unavailable)
            }
            await client.pause(.milliseconds(200))
        }
    }

    /// The split has succeeded already, so a group that is silent for --timeout only ends the wait.
    func waitUntilStraysAreGone() async {
        let (clock, patience) = (client.environment.clock, Nanoseconds.seconds(client.options.timeout))
        var (showAt, deadline) = (clock.now, clock.now + patience)
        while clock.now < deadline {
            let summary = (try? await client.call(ListGroupsRequest(groupID: group)))?.groups.first
            // The new group shows no namespace until it has ended the split.
            if let summary, summary.leaderNodeID != .none, !summary.namespaces.isEmpty {
                guard summary.hasStrays else { return }
                deadline = clock.now + patience
                if clock.now >= showAt {
                    showAt = clock.now + .seconds(10)
                    Console.error(
                        "group \(group): \(summary.state), \(ByteSize.text(Int64(clamping: summary.storedByteCount))) stored"
                    )
                }
            }
            await client.pause(.milliseconds(200))
        }
    }
}

extension GroupSummary {
    fileprivate var hasStrays: Bool { namespaces.contains { $0.hasStrays } }

    var state: String {
        switch phase {
        case .aborted: return "aborted"
        case .removed: return "removed"
        case .awaited: return "awaits its restore"
        case .planned:
            guard let split else { return "planned" }
            if split.isFrozen { return "switching" }
            if split.caughtUpNodeIDs.count == nodeIDs.count, !split.wait.isEmpty { return split.wait }
            let share = min(1, Double(split.copiedByteCount) / Double(max(1, split.byteCount)))
            return "copying, \(Int(share * 100)) %, \(split.caughtUpNodeIDs.count) of \(nodeIDs.count) nodes caught up"
        default: return leaderNodeID == .none ? "no leader" : hasStrays ? "serving, deleting the other half" : "serving"
        }
    }
}
