import RaftoralBase

/// Bounds the frames of one peer that cost work and bring none: RST_STREAM, PING, SETTINGS, PRIORITY, empty DATA and
/// what breaks the protocol.
///
/// A token bucket that is kept in time: each frame takes some, and it returns by itself, a second each second, and with
/// each call that is served. What official gRPC clients do by themselves never empties it: they send a PING whenever
/// data comes (gRFC A8), and RST_STREAM with CANCEL when a deadline has passed.
struct FloodGuard {
    /// What a frame takes that nothing excuses.
    let frameCost: Nanoseconds
    private let budget: Nanoseconds
    /// When the bucket was or will be full (GCRA).
    private var fullTime: Nanoseconds = 0
    private var isPingExpected = false
    /// Served calls whose RST_STREAM may still come.
    private var lateResetCount: UInt32 = 0

    init(burst: UInt64, perSecond: UInt64) {
        frameCost = .seconds(1) / max(1, perSecond)
        budget = max(1, burst) * frameCost
    }

    /// False when there is not so much left. Nil `cost`: that of a frame that nothing excuses.
    mutating func admit(at now: Nanoseconds, cost: Nanoseconds? = nil) -> Bool {
        let next = max(fullTime, now) + (cost ?? frameCost)
        guard next - now <= budget else { return false }
        fullTime = next
        return true
    }

    /// A PING costs nothing when HEADERS or DATA went out after the one before it.
    mutating func admitPing(at now: Nanoseconds) -> Bool {
        if isPingExpected {
            isPingExpected = false
            return true
        }
        return admit(at: now)
    }

    mutating func didSendPayload() { isPingExpected = true }

    /// A call came to its end in order: it pays for one frame.
    mutating func didServeCall() { fullTime -= min(fullTime, frameCost) }

    /// An answer is out. Its caller may have cancelled the call meanwhile, and so many others at once.
    mutating func expectLateReset(countMax: UInt32) { if lateResetCount < countMax { lateResetCount += 1 } }

    /// What RST_STREAM for a stream that is over costs.
    mutating func lateResetCost() -> Nanoseconds {
        guard lateResetCount > 0 else { return frameCost }
        lateResetCount -= 1
        return 0
    }
}

/// What a call costs that its caller gives up.
///
/// Callers who wait are bounded by the number of concurrent streams, as they are when they get answers. Who resets calls at
/// once is not (CVE-2023-44487). A stall can make the two look alike: request and reset are read together. The
/// deadline that the request names tells them apart: so many streams at once, each kept until its deadline, end no
/// more often than this cost allows.
struct AbandonedCallCost {
    let frameCost: Nanoseconds
    let limits: WireLimits

    /// Open calls with short deadlines that a client is assumed to have at most. With more, any deadline would excuse a
    /// flood of resets.
    private static let hurriedCallCountMax: UInt32 = 1024

    /// `timeout`: from the request's `grpc-timeout`; nil without one. `lifetime`: since the request came.
    func cost(timeout: Nanoseconds?, lifetime: Nanoseconds) -> Nanoseconds {
        let least = min(frameCost, 1_000 * limits.abandonedCallMicroseconds)
        if lifetime >= .milliseconds(limits.patienceMilliseconds) { return least }
        guard let timeout else { return frameCost }
        let callCount = min(Self.hurriedCallCountMax, max(1, limits.concurrentStreamCountMax))
        return min(frameCost, max(least, timeout / UInt64(callCount)))
    }
}
