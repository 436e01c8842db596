import RaftoralTelemetry

/// Bounds the time that the loop spends on wrong signatures. Right ones are free, because only the provider can make them.
///
/// The addresses of strangers are spread over a fixed number of token buckets, so one sender delays few others.
struct SignatureBudget {
    /// Wrong signatures of JWTs that a node checks for each budget: 16 groups of addresses, each known address, and the provider.
    static let wrongSignaturesPerSecondMax: Int64 = 10
    /// Wrong signatures of JWTs that a node checks at once for one budget.
    static let wrongSignatureBurstMax: Int64 = 32
    /// Addresses that send wrong signatures after a genuine token, and have a budget of their own. Further ones share one.
    static let knownHostCountMax = 16
    private static let groupCount = 16
    private static let cost = 1_000 / wrongSignaturesPerSecondMax

    enum Sender {
        case stranger(host: String)
        /// A connection that has shown a genuine token before. Strangers cannot use up its bucket.
        case known(host: String)
        /// The token is the provider's answer to a sign-in.
        case provider
    }

    private enum Bucket: Hashable { case group(Int), known(String), otherKnown, provider }

    /// The milliseconds that each bucket needs to be full again. A full bucket has no entry.
    private var debts: [Bucket: Int64] = [:]
    private var refillMilliseconds: Int64 = 0

    mutating func allows(_ sender: Sender, at now: Int64) -> Bool {
        refill(at: now)
        return debts[bucket(of: sender), default: 0] <= (Self.wrongSignatureBurstMax - 1) * Self.cost
    }

    mutating func charge(_ count: Int, to sender: Sender, at now: Int64) {
        guard count > 0 else { return }
        refill(at: now)
        debts[bucket(of: sender), default: 0] += Int64(count) * Self.cost
    }

    private mutating func refill(at now: Int64) {
        let elapsed = now - refillMilliseconds
        refillMilliseconds = now
        // The time of day may go back.
        if elapsed > 0 { debts = debts.compactMapValues { $0 > elapsed ? $0 - elapsed : nil } }
    }

    private func bucket(of sender: Sender) -> Bucket {
        switch sender {
        case .provider: return .provider
        case .stranger(let host): return .group(host.utf8.reduce(0) { (31 * $0 + Int($1)) % Self.groupCount })
        case .known(let host):
            let knownCount = debts.keys.count { if case .known = $0 { true } else { false } }
            return knownCount < Self.knownHostCountMax || debts[.known(host)] != nil ? .known(host) : .otherKnown
        }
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
