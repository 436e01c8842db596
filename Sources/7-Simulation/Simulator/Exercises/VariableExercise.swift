import RaftoralBase
import RaftoralMessages
import RaftoralTransport

/// Three clients use one variable at once, and send each call once. One order of the calls has to explain all answers.
struct VariableExercise {
    let client: Exercise

    func play() async throws {
        var history: [RegisterOperation] = []
        var revision: UInt64 = 0
        let callCount = 8
        for line in 1...3 {
            client.spawn {
                for number in 0..<callCount {
                    let value = "\(client.name)-\(line)-\(number)"
                    let action: RegisterOperation.Action = client.pick(
                        .put(value), .get, .get, .delete, .compareAndSwap(expected: revision, value),
                        .compareAndSwap(expected: client.pick(0, revision + 1), value))
                    let begin = client.now
                    let outcome = try await perform(action, requestID: value, line: line)
                    history.append(
                        .init(
                            client: line, key: client.name, action: action, called: begin, returned: client.now,
                            outcome: outcome))
                    switch outcome {
                    case .written(let seen), .swapped(_, let seen), .read(_, let seen): revision = seen
                    default: break
                    }
                    try await client.sleep(milliseconds: client.random.drawLogarithmic(1...300))
                }
            }
        }
        try await client.wait(for: "its calls", calmSeconds: 60) { history.count == 3 * callCount }
        var checker = LinearizabilityChecker()
        checker.stepCountMax = 100_000
        if case .violated(_, let call) = checker.check(history) { try client.report("no order explains \(call)") }
    }

    /// Returns nil if the outcome is unknown.
    private func perform(_ action: RegisterOperation.Action, requestID: String, line: Int) async throws
        -> RegisterOperation.Outcome?
    {
        let key = client.name
        let result: Result<RegisterOperation.Outcome, GRPCStatus> =
            switch action {
            case .put(let value):
                try await client.attempt(
                    PutRequest(key: key, value: Array(value.utf8), requestID: requestID), line: line
                ).map { .written(revision: $0.revision) }
            case .compareAndSwap(let expected, let value):
                try await client.attempt(
                    CompareAndSwapRequest(
                        key: key, expectedRevision: expected, value: Array(value.utf8), requestID: requestID),
                    line: line
                )
                .map { .swapped($0.swapped, revision: $0.revision) }
            case .delete:
                try await client.attempt(DeleteRequest(key: key, requestID: requestID), line: line).map {
                    .deleted(existed: $0.existed)
                }
            case .get:
                try await client.attempt(GetRequest(key: key), line: line).map {
                    .read($0.found ? String(decoding: $0.value, as: UTF8.self) : nil, revision: $0.revision)
                }
            }
        return try? result.get()
    }
}
