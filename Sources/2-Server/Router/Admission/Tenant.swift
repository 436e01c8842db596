import RaftoralBase
import RaftoralTelemetry
import RaftoralTransport

/// The calls of one namespace on this node: what they have in flight, and those that wait.
final class Tenant {
    struct WaitingCall {
        let call: any ServiceCall
        let byteCount: Int
        let arrival: Nanoseconds
        let expiry: Nanoseconds
        let proceed: () -> Void
    }

    /// The calls of one kind, in the order of their arrival.
    final class Lane {
        let kind: LoadKind
        var flyingByteCount = 0
        var waiting: Deque<WaitingCall> = []

        init(_ kind: LoadKind) { self.kind = kind }
    }

    let name: String
    let counts: TenantCounts
    let (reports, polls, requests, starts) = (Lane(.report), Lane(.poll), Lane(.request), Lane(.start))
    private lazy var pollsFirst = [reports, polls, requests, starts]
    private lazy var requestsFirst = [reports, requests, polls, starts]
    var flyingByteCount = 0
    var waitingByteCount = 0
    var isInLine = false
    /// Up to this time its line of starts is kept short, because a long one has not helped.
    var shedsUntil: Nanoseconds = 0
    /// The quota has paid for the calls up to this time.
    private var paidUntil: Nanoseconds = 0

    /// An overloaded node sends this often, so it is made once.
    private(set) lazy var overload = StatusDetails.overloaded.prepare(
        GRPCStatus(.resourceExhausted, "namespace \(name) overloads the node: try again later"))

    init(_ name: String, _ counts: TenantCounts) { (self.name, self.counts) = (name, counts) }

    @inline(__always)
    func lane(_ kind: LoadKind) -> Lane {
        switch kind {
        case .report: reports
        case .poll: polls
        case .request: requests
        case .start: starts
        }
    }

    /// The most urgent lane comes first. Polls and requests are equals, so the older call decides between them.
    var lanes: [Lane] {
        polls.waiting.first?.arrival ?? .max <= requests.waiting.first?.arrival ?? .max ? pollsFirst : requestsFirst
    }

    /// Takes one call from the quota, which saves up for one second. False: it is used up.
    func spend(callsPerSecond: Double, now: Nanoseconds) -> Bool {
        let end = max(paidUntil, now) + Nanoseconds(min(1e9 / callsPerSecond, 1e15))
        // The share of a shard may be less than one call a second.
        guard end <= now + .seconds(1) || paidUntil <= now else { return false }
        paidUntil = end
        return true
    }
}

/// The metrics of one namespace, or of all that exceed the limit of labels.
final class TenantCounts {
    var callCount: UInt64 = 0
    var overQuotaCount: UInt64 = 0
    var overloadCount: UInt64 = 0
    var waitingCount = 0
    var waitedTime: Nanoseconds = 0

    func collect(_ name: String, into exposition: inout Exposition) {
        let labels = [("namespace", name)]
        exposition.counter(
            "raftoral_namespace_calls_total", "Calls that count for the quota of calls a second.", callCount, labels)
        for (reason, count) in [("quota", overQuotaCount), ("overload", overloadCount)] {
            exposition.counter(
                "raftoral_namespace_refused_calls_total", "Calls that were refused for the quota, or for overload.",
                count,
                labels + [("reason", reason)])
        }
        exposition.gauge(
            "raftoral_namespace_waiting_calls", "Calls that wait for the share of their namespace.", waitingCount,
            labels)
        exposition.counter(
            "raftoral_namespace_wait_seconds_total", "The time that such calls have waited.", Double(waitedTime) / 1e9,
            labels)
    }
}
