import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// The group's own absence never counts against a worker. The entry that would time a task out says since when the group has served,
// and how slowly, and first moves the deadlines that this excuses. Schedule-to-close and run timeouts are the user's, and stay.

extension Presence {
    /// The longest lease that begins anew after an absence. Frequent elections would keep a longer one from ever ending.
    static let leaseGraceMillisecondsMax: Int64 = 600_000
    /// The time to report after an absence, for an attempt without a lease whose start-to-close timeout is over.
    static let reportGraceMilliseconds: Int64 = 10_000

    /// The new time of a deadline. It is 0 if the worker has had its time.
    fileprivate func extend(_ deadline: Int64, grace: Int64, now: Int64) -> Int64 {
        let afterAbsence = grace > 0 ? min(sinceMilliseconds, now) + min(grace, Self.leaseGraceMillisecondsMax) : 0
        let end = max(deadline, afterAbsence) + min(max(0, slackMilliseconds), Self.leaseGraceMillisecondsMax)
        // The entry itself may have waited through an absence. Then the next one decides.
        return end > min(untilMilliseconds, now) ? max(end, now + 1) : 0
    }
}

extension PendingActivity {
    fileprivate func leaseEnd(_ presence: Presence, now: Int64) -> Int64 {
        let lease = attributes.heartbeatTimeout.milliseconds
        return lease > 0 ? presence.extend(heartbeatMilliseconds + lease, grace: lease, now: now) : 0
    }

    fileprivate func timeoutEnd(_ presence: Presence, now: Int64) -> Int64 {
        let timeout = attemptMillisecondsMax
        let grace = min(timeout, max(attributes.heartbeatTimeout.milliseconds, Presence.reportGraceMilliseconds))
        return timeout > 0 ? presence.extend(startedMilliseconds + timeout, grace: grace, now: now) : 0
    }
}

extension ActivityPart {
    func excuse(_ presence: Presence, now: Int64) {
        guard deadline ?? .max <= now else { return }
        for activity in open.filter({ $0.isStarted && $0.dueMilliseconds ?? .max <= now }) {
            guard let index = open.index(ofEvent: activity.scheduledEventID) else { continue }
            modify(index) {
                // A deadline that is not due stays open to changes of the options.
                if $0.heartbeatMilliseconds + $0.attributes.heartbeatTimeout.milliseconds <= now {
                    $0.leaseEndMilliseconds = max($0.leaseEndMilliseconds, activity.leaseEnd(presence, now: now))
                }
                if $0.startedMilliseconds + $0.attemptMillisecondsMax <= now {
                    $0.timeoutEndMilliseconds = max($0.timeoutEndMilliseconds, activity.timeoutEnd(presence, now: now))
                }
            }
        }
    }

    /// Whether a heartbeat without details would be taken, change nothing but a lease, and bring its worker no news.
    package func onlyRenewsLease(of token: TaskToken, _ presence: Presence) -> Bool {
        guard let activity = activityIndex(of: token).map({ self[$0] }) else { return false }
        return activity.heartbeatDetails.isEmpty && activity.cancelRequestedEventID == 0 && activity.pause == nil
            && !activity.isReset
            && activity.attributes.heartbeatTimeout.milliseconds <= Presence.leaseGraceMillisecondsMax
            && activity.leaseEnd(presence, now: presence.untilMilliseconds) > 0
    }
}

extension Presence {
    /// The timeout of a workflow task costs nothing but time. So an absence does not extend it, and only slow commits do.
    func extend(workflowTask deadline: Int64, now: Int64) -> Int64 { extend(deadline, grace: 0, now: now) }
}
