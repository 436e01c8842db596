import RaftoralBase
import RaftoralRuntime
import RaftoralTransport

// A client's side of the store.
extension WorkflowClient {
    /// As `encode`, but a large value goes to the store.
    /// - Parameter mayBeForeign: a run of an SDK that cannot read references may get the value.
    func stored<Value>(_ value: Value, _ name: @autoclosure () -> String, mayBeForeign: Bool = false)
        async throws(WorkflowCallError) -> Payload
    {
        try await stored(encoded: try encode(value, name()), mayBeForeign: mayBeForeign)
    }

    /// The arguments of one request.
    func stored(json values: [Payload], _ name: @autoclosure () -> String, mayBeForeign: Bool)
        async throws(WorkflowCallError) -> [Payload]
    {
        var payloads: [Payload] = []
        for value in values {
            let encoded: Payload
            do { encoded = try codec?.stored(value) ?? value } catch { throw .unreadable("\(name()): \(error)") }
            payloads.append(try await stored(encoded: encoded, mayBeForeign: mayBeForeign))
        }
        return payloads
    }

    private func stored(encoded payload: Payload, mayBeForeign: Bool) async throws(WorkflowCallError) -> Payload {
        let limit = WorkflowLimits().payloadByteCountMax
        guard let store, PayloadReference.isNeeded(for: payload, limit: limit, mayBeForeign: mayBeForeign) else {
            return payload
        }
        return try await transfer { () throws(StoreFailure) in try await PayloadReference.upload(payload, to: store) }
    }

    /// The value that a reference stands for. Any other payload stays as it is.
    func loaded(_ payload: Payload?) async throws(WorkflowCallError) -> Payload? {
        guard let payload, payload.isReference else { return payload }
        return try await transfer { () throws(StoreFailure) in try await PayloadReference.download(payload, from: store)
        }
    }

    /// As `decode`, for a value that may be in the store.
    func read<Value>(_ type: Value.Type, _ payload: Payload?, _ name: @autoclosure () -> String)
        async throws(WorkflowCallError) -> Value
    {
        try decode(type, try await loaded(payload), name())
    }
}

private enum Transfers {
    /// How long a Swift client repeats a transfer to or from its store, after the first failure.
    static let storeRetrySecondsMax = 15
}

private func transfer(_ attempt: () async throws(StoreFailure) -> Payload) async throws(WorkflowCallError) -> Payload {
    var count: UInt32 = 0
    var end: ContinuousClock.Instant?
    while true {
        do { return try await attempt() } catch {
            guard !Task.isCancelled else { throw .call(GRPCStatus(.cancelled, "the task was cancelled")) }
            let deadline = end ?? .now + .seconds(Transfers.storeRetrySecondsMax)
            switch error.kind {
            case .dataLoss: throw .call(GRPCStatus(.dataLoss, error.description))
            case .refused: throw .call(GRPCStatus(.failedPrecondition, error.description))
            case .unavailable: if .now >= deadline { throw .call(GRPCStatus(.unavailable, error.description)) }
            }
            end = deadline
            count += 1
            try? await Task.sleep(until: min(deadline, .now + .nanoseconds(PayloadReference.backoff(after: count))))
        }
    }
}
