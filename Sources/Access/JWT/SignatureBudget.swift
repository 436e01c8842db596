import RaftoralTelemetry

/// Bounds the time that the loop spends on wrong signatures. Right ones are free, because only the provider can make them.
///
/// The addresses of senders are spread over a fixed number of token buckets, so one sender delays few others.
struct SignatureBudget {
    /// Wrong signatures of JWTs that a node checks for each of 16 groups of addresses.
    static let wrongSignaturesPerSecondMax: Int64 = 10
    /// Wrong signatures of JWTs that a node checks at once for one group of addresses.
    static let wrongSignatureBurstMax: Int64 = 32
    private static let groupCount = 16
    private static let cost = 1_000 / wrongSignaturesPerSecondMax

    enum Sender {
        case host(String)
        /// A connection that has shown a genuine token before, or the provider itself. Strangers cannot use up its bucket.
        case known
    }

    /// For each bucket, the milliseconds that it needs to be full again, and the time of that figure.
    private var buckets = [(debt: Int64, time: Int64)](repeating: (0, 0), count: groupCount + 1)

    mutating func allows(_ sender: Sender, at now: Int64) -> Bool {
        charge(0, to: sender, at: now)
        return buckets[index(of: sender)].debt <= (Self.wrongSignatureBurstMax - 1) * Self.cost
    }

    mutating func charge(_ count: Int, to sender: Sender, at now: Int64) {
        let index = index(of: sender)
        // The time of day may go back.
        let debt = max(0, buckets[index].debt - max(0, now - buckets[index].time))
        buckets[index] = (debt + Int64(count) * Self.cost, now)
    }

    private func index(of sender: Sender) -> Int {
        guard case .host(let host) = sender else { return Self.groupCount }
        return host.utf8.reduce(0) { (31 * $0 + Int($1)) % Self.groupCount }
    }
}

/// The checks of signatures, by their results.
struct JWTCounts {
    let valid: MetricCounter
    let invalid: MetricCounter
    let postponed: MetricCounter

    init(_ metrics: MetricsRegistry) {
        func counter(_ result: String) -> MetricCounter {
            metrics.counter(
                "raftoral_jwt_signatures_total", help: "Checks of the signatures of JWTs.", labels: [("result", result)]
            )
        }
        (valid, invalid, postponed) = (counter("valid"), counter("invalid"), counter("postponed"))
    }
}
