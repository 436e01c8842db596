import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Runs end in a namespace with a short retention.
package struct RetentionExercise {
    let client: Exercise

    package static let retentionMillisecondsMin = 2_000

    /// Ended runs go, but not early, and their ids are free again. Open runs stay.
    func playExpiry() async throws {
        let retention = Temporal.Duration(
            milliseconds: Int64(Self.retentionMillisecondsMin + client.pick(0, 1_000, 2_000)))
        let isShortened = client.pick(true, false)
        try await client.createNamespace(retention: isShortened ? .forever : retention)
        let runs = try await start(5)
        // The retention counts from the end, not from the start.
        try await client.sleep(milliseconds: client.pick(1, 1_500))
        for run in runs.prefix(3) { try await client.terminate(run.workflowID, runID: run.runID) }
        let end = try await client.describe("run-0", runID: runs[0].runID)?.workflowExecutionInfo?.closeTime
        try client.require(end != nil || !isShortened && !client.isCalm, "a run is gone just after its end")
        if isShortened { try await set(retention) }
        try await client.wait(for: "the listed ended runs", toBe: [], calmSeconds: UInt64(retention.seconds) + 8) {
            try await client.list("ExecutionStatus = 'Terminated'")
        }
        // The request id is forgotten, too. Both runs have the clock of one shard.
        try client.require(await start(1)[0] != runs[0], "the id of an expired run is not free")
        let begin = try await client.describe("run-0")?.workflowExecutionInfo?.startTime
        let kept = (begin?.milliseconds ?? 0) - (end?.milliseconds ?? 0)
        try client.require(kept >= 1_000 * retention.seconds, "a run was kept for \(kept) ms of \(retention.seconds) s")
        try await set(.forever)
        try client.require(await client.describe("run-1", runID: runs[1].runID) == nil, "an expired run is found")
        try client.expect("the runs that stay", await client.list("WorkflowId >= 'run-3'"), is: ["run-3", "run-4"])
        let count = Temporal.CountWorkflowExecutionsRequest(
            namespace: client.name, query: "ExecutionStatus = 'Terminated'")
        try client.expect("the count of expired runs", await client.send(count).count, is: 0)
    }

    /// Cold storage refuses one file at first. The runs leave the nodes, and are found all the time.
    func playExport() async throws {
        let bucket = client.cluster.coldBucket
        var refused: [String] = []
        bucket.mishaps = .init(failedPerMille: 100, unansweredPerMille: 100, delayedPerMille: 50)
        bucket.isRough = { [weak client] in client?.cluster.isRough == true && client?.isCalm == false }
        bucket.refuses = {
            guard $0.kind == .create, $0.name.hasPrefix("runs/"), refused.count < 4, refused.first ?? $0.name == $0.name
            else { return false }
            refused.append($0.name)
            return true
        }
        try await client.createNamespace(exports: true)
        let runs = try await start(3)
        for run in runs { try await client.terminate(run.workflowID, runID: run.runID) }
        try await set(.init(milliseconds: Int64(Self.retentionMillisecondsMin)))
        for run in runs {
            let request = Temporal.GetWorkflowExecutionHistoryRequest(namespace: client.name, execution: run)
            // The exercises of a plan share the bucket and its refusals.
            try await client.wait(
                for: "\(run.workflowID) to come from cold storage",
                calmSeconds: client.cluster.options.plan == nil ? 8 : 120
            ) {
                let page = try await client.send(request)
                try client.expect(
                    "the events of \(run.workflowID)", Temporal.events(of: page.history).map(\.eventType),
                    is: [.workflowExecutionStarted, .workflowTaskScheduled, .workflowExecutionTerminated])
                return page.archived
            }
        }
        try client.require(await client.describe("run-0") != nil, "an exported run is not found by its workflow id")
        try client.expect("the listed ended runs", await client.list("ExecutionStatus = 'Terminated'"), is: [])
    }

    private func start(_ count: Int) async throws -> [Temporal.WorkflowExecution] {
        var runs: [Temporal.WorkflowExecution] = []
        for number in 0..<count {
            var request = client.startRequest("run-\(number)")
            request.workflowIDReusePolicy = .rejectDuplicate
            runs.append(.init(workflowID: request.workflowID, runID: try await client.send(request).runID))
        }
        return runs
    }

    private func set(_ retention: Temporal.Duration) async throws {
        try await client.send(
            Temporal.UpdateNamespaceRequest(
                namespace: client.name, config: .init(workflowExecutionRetentionTtl: retention)))
    }
}
