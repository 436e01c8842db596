import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// A heartbeat or an outcome that a worker has sent for the activity of a sample, by token or by id.
struct ActivityReport {
    enum Kind { case heartbeat, completed, failed, canceled }

    let kind: Kind
    /// The activity id and the number of the attempt.
    let identity: String
    var content: [UInt8] = []
    var details: [UInt8] = []
    let record: Traffic.Record

    var attempt: Int32 { identity.split(separator: " ").last.flatMap { Int32($0) } ?? 0 }
    var isAcknowledged: Bool { record.response != nil }
}

/// An attempt that a worker has received.
struct ActivityHandOut {
    let task: Temporal.PollActivityTaskQueueResponse
    /// Nil for an eager attempt.
    let poll: Temporal.PollActivityTaskQueueRequest?
    let receivedAt: Nanoseconds

    var dueTime: Int64 { task.currentAttemptScheduledTime?.inMilliseconds ?? 0 }
    var startTime: Int64 { task.startedTime?.inMilliseconds ?? 0 }
}

extension Traffic {
    /// By activity id, in the order in which they were sent. Refused reports are left out.
    var activityReports: [String: [ActivityReport]] {
        var reports: [ActivityReport] = []
        func add<Request: MethodRequest>(
            _ type: Request.Type, _ kind: ActivityReport.Kind, _ read: (Request) -> (String, [UInt8], [UInt8])
        ) {
            for call in all(type) where !call.record.isNotFound {
                let (identity, content, details) = read(call.request)
                reports.append(
                    .init(kind: kind, identity: identity, content: content, details: details, record: call.record))
            }
        }
        add(Temporal.RecordActivityTaskHeartbeatRequest.self, .heartbeat) { ($0.identity, [], $0.details) }
        add(Temporal.RecordActivityTaskHeartbeatByIdRequest.self, .heartbeat) { ($0.identity, [], $0.details) }
        add(Temporal.RespondActivityTaskCompletedRequest.self, .completed) { ($0.identity, $0.result, []) }
        add(Temporal.RespondActivityTaskCompletedByIdRequest.self, .completed) { ($0.identity, $0.result, []) }
        add(Temporal.RespondActivityTaskFailedRequest.self, .failed) {
            ($0.identity, $0.failure, $0.lastHeartbeatDetails)
        }
        add(Temporal.RespondActivityTaskFailedByIdRequest.self, .failed) {
            ($0.identity, $0.failure, $0.lastHeartbeatDetails)
        }
        add(Temporal.RespondActivityTaskCanceledRequest.self, .canceled) { ($0.identity, $0.details, []) }
        add(Temporal.RespondActivityTaskCanceledByIdRequest.self, .canceled) { ($0.identity, $0.details, []) }
        return Dictionary(grouping: reports.sorted { $0.record.sentAt < $1.record.sentAt }) {
            String($0.identity.prefix { $0 != " " })
        }
    }
}

extension [ActivityReport] {
    /// The heartbeat details that the server may have after these reports. One without a response may have acted at any time.
    var possibleDetails: [[UInt8]] {
        let carriers = filter { $0.kind == .heartbeat || !$0.details.isEmpty }
        return [carriers.last(where: \.isAcknowledged)?.details ?? []]
            + carriers.filter { !$0.isAcknowledged }.map(\.details)
    }

    /// Whether an attempt may have ended with this failure: by its worker's report, or else by a timeout.
    func explain(_ failure: [UInt8], ofAttempt attempt: Int32) -> Bool {
        guard attempt > 0 else { return failure.isEmpty }
        let sent = filter { $0.kind == .failed && $0.attempt == attempt }
        return sent.contains { $0.content == failure }
            || !sent.contains(where: \.isAcknowledged) && Temporal.TimeoutFailureInfo(in: failure) != nil
    }
}

extension Temporal.TimeoutFailureInfo {
    init?(in failure: [UInt8]) {
        guard case .timeoutFailureInfo(let info)? = (try? Temporal.Failure(decoding: failure))?.failureInfo else {
            return nil
        }
        self = info
    }
}
