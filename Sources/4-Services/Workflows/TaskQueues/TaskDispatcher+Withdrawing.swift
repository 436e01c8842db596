import RaftoralBase
import RaftoralCluster

// The other nodes can commit a hand-out that its leader cannot apply, because its own disk hangs. The task then counts as started, and
// no worker has it. Only that node knows this, so it gives up its offers, and asks the next leader to take their tasks back.
extension TaskDispatcher {
    private static let withdrawalIntervalMilliseconds: UInt64 = 1_000
    /// A node whose group makes no progress remembers an abandoned offer for at most this many minutes.
    private static let abandonedMinuteCountMax = 60

    /// Called with every tick of a follower. The request is repeated, because the leader may not have applied the hand-outs yet.
    func withdrawStrandedOffers() {
        guard offered.count > 0, group.isSlow, group.leader != .none, now >= nextWithdrawalAt else { return }
        nextWithdrawalAt = now + .milliseconds(Self.withdrawalIntervalMilliseconds)
        let requestIDs = offered.requestIDs
        for requestID in requestIDs {
            guard let poller = offered.takeWaiting(requestID) else { continue }
            reached("a former leader withdraws an offer that it cannot apply")
            abandonOffer(requestID)
            poller.end().respond([])
        }
        returns.askLeader(toRequeue: requestIDs)
    }

    /// Called with every tick of a follower.
    func repeatStrandedCompletions() {
        guard !completions.isEmpty, group.isSlow, group.leader != .none, let router = returns.router else { return }
        completions.repeatOverdue(at: group.leader, by: router, now: now)
    }

    /// The offer's command may still be applied. Its task then goes back to its queue.
    func abandonOffer(_ requestID: String, minute: Int = 1) {
        offered[requestID] = .released
        _ = node.clock.schedule(after: .seconds(60)) { [weak weakTarget] in
            weakTarget?.object.reviewAbandonedOffer(requestID, minute: minute)
        }
    }

    private func reviewAbandonedOffer(_ requestID: String, minute: Int) {
        guard case .released? = offered[requestID] else { return }
        if group.isSlow || group.leader == .none, minute < Self.abandonedMinuteCountMax {
            abandonOffer(requestID, minute: minute + 1)
        } else {
            offered[requestID] = nil
        }
    }
}
