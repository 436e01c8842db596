import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// The request ids of eager attempts. They name the task whose completion has them in its response.
enum EagerRequestID {
    private static let repeatedPrefix = "repeated-"

    /// A restore uses indexes again, so the token's check counts, too. A history must not reveal that check.
    static func first(_ task: TaskToken) -> String {
        let digest = UInt32(truncatingIfNeeded: StableHash(seed: task.check).mixed)
        return String(task.startedIndex.rawValue, radix: 36) + "-" + String(digest, radix: 36)
    }

    static func repeated(_ task: TaskToken) -> String { repeatedPrefix + first(task) }

    static func isRepeated(_ requestID: String) -> Bool { requestID.hasPrefix(repeatedPrefix) }
}

// Only a worker knows that the response to its completion is lost. It sends the completion again, and gets the same eager attempts.
// Their tokens and deadlines stay, because the repetition may also be a delayed copy of a call that has been answered.
extension ActivityPart {
    /// The attempts that the call with this token has begun before, and that may still begin.
    func redeliver(after token: TaskToken, to identity: String) -> [TaskToken] {
        guard run.isRunning, !run.isPaused else { return [] }
        let (first, repeated) = (EagerRequestID.first(token), EagerRequestID.repeated(token))
        let own = open.filter {
            ($0.requestID == first || $0.requestID == repeated) && $0.identity.isExactly(identity)
        }
        var tokens: [TaskToken] = []
        for activity in own where activity.mayBeRedelivered {
            let token = run.token(of: activity)
            guard let index = activityIndex(of: token) else { continue }
            reached("a repeated completion gets its eager attempt again")
            modify(index) { $0.requestID = repeated }
            tokens.append(token)
        }
        return tokens
    }

    /// Then a node that could not deliver the attempt must not return it: another node may have delivered it.
    func isRedelivered(_ token: TaskToken) -> Bool {
        activityIndex(of: token).map { EagerRequestID.isRepeated(self[$0].requestID) } ?? false
    }
}

extension PendingActivity {
    /// A heartbeat shows that the worker has the attempt.
    fileprivate var mayBeRedelivered: Bool {
        heartbeatMilliseconds == startedMilliseconds && cancelRequestedEventID == 0 && pause == nil && !isInDoubt
    }
}
