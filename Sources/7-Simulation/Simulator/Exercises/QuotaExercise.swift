import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

/// More starts than a quota allows come through several nodes at once. Then signals fill the namespace, and a deletion frees it.
struct QuotaExercise {
    private enum Outcome: Equatable {
        case started(runID: String)
        case tooMany, full
    }

    let client: Exercise

    private static let byteCount = 6 << 10

    func play() async throws {
        let quota = client.pick(1, 2, 3)
        let signalCount = client.pick(1, 2, 3)
        try await client.createNamespace()
        try await client.setLimits([.running: quota, .storedBytes: Self.byteCount, .signals: signalCount])
        client.declareLimit(quota, of: .quota(namespace: client.name))
        var started: [Temporal.WorkflowExecution] = []
        var answerCount = 0
        for line in 1...quota + 2 {
            client.spawn {
                if case .started(let runID) = try await start("run-\(line)", line: line) {
                    started.append(.init(workflowID: "run-\(line)", runID: runID))
                }
                answerCount += 1
            }
        }
        try await client.wait(for: "the answers to the starts") { answerCount == quota + 2 }
        // Without a retention, a node that knows no leader answers from its own state.
        let usage = try await client.send(GetNamespaceUsageRequest(namespace: client.name, retentionSeconds: 1))
        try client.expect(
            "the started and the running runs", [started.count, Int(usage.runningCount)], is: [quota, quota])
        try client.expect("a repeated start", await start(started[0].workflowID), is: .started(runID: started[0].runID))
        let activity = try await client.call(client.activityRequest("activity"), isExpected: Self.isOfQuota)
        try client.require((try? activity.get()) == nil, "an activity starts beyond the quota")
        try await fillAndFree(started[0], signalCount: signalCount)
        if client.isCalm { try await exceedCallRate() }
    }

    private func fillAndFree(_ run: Temporal.WorkflowExecution, signalCount: Int) async throws {
        for number in 0...signalCount {
            let signal = Temporal.SignalWorkflowExecutionRequest(
                namespace: client.name, workflowExecution: run, signalName: "fill",
                input: Temporal.payloads(text: String(repeating: "x", count: Self.byteCount / signalCount)),
                requestID: "\(number)")
            try client.expect(
                "the success of signal \(number)", await client.send(signal, unless: .invalidArgument) != nil,
                is: number < signalCount)
        }
        try await client.wait(for: "a start", toBe: .full) { try await start("late") }
        try await client.send(
            Temporal.DeleteWorkflowExecutionRequest(namespace: client.name, workflowExecution: run), unless: .notFound)
        // A late copy of an earlier start may take the place of the deleted run.
        try await client.wait(for: "room for a start") {
            let outcome = try await start("late")
            return outcome != .full && (outcome != .tooMany || client.doubtCount > 0)
        }
    }

    private func exceedCallRate() async throws {
        try await client.setLimits([.callsPerSecond: 1])
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: client.name, execution: .init(workflowID: "late"))
        for isRefused in [true, false] {
            try await client.wait(for: "a call to be \(isRefused ? "refused" : "admitted") by the rate") {
                let result = try await client.call(request) { $0.code == .resourceExhausted || $0.code == .notFound }
                return ((try? result.get()) == nil) == isRefused || !client.isCalm
            }
        }
    }

    /// An overloaded node refuses with the same code, so only the message tells a quota.
    private static func isOfQuota(_ status: GRPCStatus) -> Bool {
        status.code == .resourceExhausted && status.message.contains("its quota")
    }

    private func start(_ id: String, line: Int = 0) async throws -> Outcome {
        switch try await client.call(client.startRequest(id), line: line, isExpected: Self.isOfQuota) {
        case .success(let response): .started(runID: response.runID)
        case .failure(let status): status.message.contains("stored") ? .full : .tooMany
        }
    }
}

extension Exercise {
    package func setLimits(_ limits: [NamespaceLimit: Int]) async throws {
        let values = Dictionary(uniqueKeysWithValues: limits.map { ($0.rawValue, Int64($1)) })
        try await send(SetNamespaceLimitsRequest(namespace: namespace, limits: values))
    }
}
