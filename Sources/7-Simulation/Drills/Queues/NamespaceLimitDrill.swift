import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The quotas and limits of a namespace: their ranges, what they refuse, and what they allow.
struct NamespaceLimitDrill: QueueDrill {
    let client: Exercise

    private static let ranges: [(name: String, standard: Int64?, least: Int64, most: Int64)] = [
        ("running", nil, 1, 1_000_000_000), ("stored_bytes", nil, 1_024, 1 << 50),
        ("calls_per_second", nil, 1, 1_000_000),
        ("payload_bytes", 2_097_152, 16_384, 3_145_728), ("history_events", 51_200, 100, 204_800),
        ("history_bytes", 52_428_800, 65_536, 104_857_600), ("signals", 10_000, 1, 40_000),
        ("updates", 2_000, 1, 4_000),
        ("open_updates", 10, 1, 100), ("key_backlog", 10_000, 1, 1_000_000),
        ("call_retention_seconds", 86_400, 1, 315_360_000),
    ]

    func playLimits() async throws {
        var model: [String: Int64] = [:]
        for range in Self.ranges { model[range.name] = range.standard }
        let standard = model
        for (name, _, least, most) in shuffled(Self.ranges) {
            let request = SetNamespaceLimitsRequest(namespace: namespace, limits: [name: most])
            let below: Int64 = least == 1 ? -1 : least - 1
            try await client.expectRefusals(of: request, [{ $0.limits[name] = most + 1 }, { $0.limits[name] = below }])
            try await client.send(request)
            model[name] = most
            try client.expect("the limits", await usage().limits, is: model)
        }
        try await client.wait(for: "the limits for workers", toBe: [204_800, 104_857_600, 3_145_728] as [Int64]) {
            let found = try await client.send(GetWorkerLimitsRequest(namespace: namespace))
            return [found.historyEvents, found.historyBytes, found.payloadBytes]
        }
        try client.expect(
            "the described limits",
            await client.send(Temporal.DescribeNamespaceRequest(namespace: namespace)).namespaceInfo?.limits,
            is: .init(blobSizeLimitError: 3_145_728, memoSizeLimitError: 2_097_152))
        try await client.send(SetNamespaceLimitsRequest(namespace: namespace, limits: model.mapValues { _ in 0 }))
        try client.expect("the restored limits", await usage().limits, is: standard)
        try await lowerAndRaise()
    }

    /// A lower limit applies to new runs, and a higher one at once.
    private func lowerAndRaise() async throws {
        try await start("old", queue: "old")
        try await client.setLimits([.signals: 1, .historyEvents: 100, .payloadBytes: 16_384])
        try await start("new", queue: "new")
        try await expectSignals(to: "old", [true, true])
        try await expectSignals(to: "new", [true, false])
        try await client.setLimits([.signals: 3])
        try await expectSignals(to: "new", [true])
        try await client.setLimits([.signals: 1])
        try await expectSignals(to: "new", [true, false])
        try await expectSignals(to: "old", [false], byteCount: 16_385)
        let markers = [Temporal.Command.Attributes](
            repeating: .recordMarkerCommandAttributes(.init(markerName: "m")), count: 100)
        for id in ["old", "new"] {
            let task = try await take(id, queue: id)
            try await client.send(client.completion(of: task, markers), unless: .invalidArgument)
            try client.expect("the long run \(id)", await info(of: id).status, is: id == "old" ? .running : .terminated)
        }
        try await wake("old")
        try await finish(take("old", queue: "old"), [continuation()])
        try await expectSignals(to: "old", [true, false])
    }

    private func expectSignals(to id: String, _ successes: [Bool], byteCount: Int = 1) async throws {
        for succeeds in successes {
            let signal = Temporal.SignalWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: .init(workflowID: id), signalName: "go",
                input: Temporal.payloads(text: String(repeating: "x", count: byteCount)), requestID: "\(client.now)")
            let answer = try await client.send(signal, unless: .invalidArgument)
            try client.expect("a signal to \(id), of \(successes)", answer != nil, is: succeeds)
        }
    }

    /// Quotas refuse only new work.
    func playQuotas() async throws {
        try await client.setLimits([.running: 2])
        try await client.send(client.activityRequest("job"))
        try await start("run")
        try await client.expectRefusal(of: startRequest("late"), with: .resourceExhausted)
        try await start("run") { ($0.requestID, $0.workflowIDConflictPolicy) = ("join", .useExisting) }
        try await start("run") { ($0.requestID, $0.workflowIDConflictPolicy) = ("replace", .terminateExisting) }
        try await finish(take("run"), [continuation()])
        try await finish(take("run"), [child("child", queue: "child")])
        let task = try await take("child", queue: "child")
        try client.expect("the running runs", await usage().runningCount, is: 3)
        try await client.setLimits([.running: 0])
        try await start("late", queue: "late") {
            $0.input = Temporal.payloads(text: String(repeating: "x", count: 1_024))
        }
        try await client.setLimits([.storedBytes: 1_024])
        try await client.expectRefusal(of: startRequest("later"), with: .resourceExhausted)
        try await client.setLimits([.storedBytes: 0])
        try await start("later")
        try await client.sleep(milliseconds: 1_300)
        try client.expect("the runs that ended a second ago", await usage(retentionSeconds: 1).expiringCount, is: 2)
        try client.expect("the runs that ended a minute ago", await usage(retentionSeconds: 60).expiringCount, is: 0)
        // Neither workers nor calls that end something count. A refused call would be repeated, and leave a doubt.
        try await client.setLimits([.callsPerSecond: 1])
        let doubtCount = client.doubtCount
        try await finish(task, [success])
        try await finish(take("late", queue: "late"))
        for id in ["run", "late", "later"] { try await client.terminate(id) }
        try await client.setLimits([.callsPerSecond: 0])
        try client.expect("the refused calls", client.doubtCount, is: doubtCount)
        try client.expect("the running runs", await usage().runningCount, is: 1)
    }

    private func usage(retentionSeconds: Int64 = 0) async throws -> GetNamespaceUsageResponse {
        try await client.send(GetNamespaceUsageRequest(namespace: namespace, retentionSeconds: retentionSeconds))
    }
}
