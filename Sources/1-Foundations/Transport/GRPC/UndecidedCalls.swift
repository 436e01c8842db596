import RaftoralBase

/// Unary calls for which `GRPCServer.authorize` says `UNAVAILABLE`, because the key of their token is being fetched. They wait
/// and ask again, since SDKs do not repeat the call by which they connect. Beyond the limits they fail with that status.
final class UndecidedCalls {
    /// Calls that wait for the key of their JWT. Further ones get `UNAVAILABLE` at once.
    static let undecidedCallCountMax = 256
    /// The request of a call that waits for the key of its JWT.
    static let undecidedRequestByteCountMax = 64 << 10
    /// The time that a call waits for the key of its JWT.
    static let undecidedMillisecondsMax: UInt64 = 4_000

    private let authorize: (Caller) -> GRPCStatus?
    private let clock: any Clock
    private var count = 0

    init(clock: any Clock, authorize: @escaping (Caller) -> GRPCStatus?) {
        self.clock = clock
        self.authorize = authorize
    }

    func decide(_ call: UnaryCall, _ request: [UInt8], _ handler: @escaping (UnaryCall, UnsafeRawBufferPointer) -> Void)
    {
        guard !call.isAnswered else { return }
        guard let refusal = authorize(call.caller) else { return request.withUnsafeBytes { handler(call, $0) } }
        guard refusal.code == .unavailable, count < Self.undecidedCallCountMax,
            request.count <= Self.undecidedRequestByteCountMax,
            clock.now - call.startTime < .milliseconds(Self.undecidedMillisecondsMax)
        else { return call.conclude(refusal) }
        count += 1
        _ = clock.schedule(after: .milliseconds(50)) { [self] in
            count -= 1
            decide(call, request, handler)
        }
    }
}
