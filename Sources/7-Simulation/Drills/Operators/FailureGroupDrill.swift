import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Failed runs form groups by type, step, cause and message, and leave them by a dismissal, a repair or a new start.
struct FailureGroupDrill: OperatorDrill {
    let client: Exercise

    private struct Run {
        let id: String
        var type = "Order", step = "charge", cause = "Down", message = "no card 1 of 'Ann Lee'"
        var isExhausted = true
    }

    private static let runs = [
        Run(id: "same-1"), Run(id: "same-2", message: "no card b@c of \"Bo\""), Run(id: "same-3"),
        Run(id: "type", type: "Refund"), Run(id: "step", step: "ship", isExhausted: false),
        Run(id: "cause", cause: "Closed"), Run(id: "message", message: "no bank"),
    ]

    func play() async throws {
        try await start("completed", "return")
        try await start("terminated", "terminate")
        try await start("expired", type: "Slow") { $0.workflowRunTimeout = .init(milliseconds: 100) }
        try await client.sleep(milliseconds: 1_500)
        var failures: [RunFailure] = []
        for run in Self.runs {
            failures.append(try await fail(run))
            // The fifth failure of a type makes a jump.
            guard run.id == "step" || run.id == "cause" else { continue }
            let found = try await overview(with: "the failed runs", failures.count + 1) { Int($0.failedCount) }
            try client.expect(
                "the findings", found.findings, is: run.id == "step" ? [] : [WaitCount(reason: .runsFail, count: 5)])
        }
        let found = try await expectGroups([
            ["message"], ["cause"], ["step"], ["type"], ["same-1", "same-2", "same-3"], ["expired"],
        ])
        let same = found.failures[4]
        try client.expect(
            "the types", found.failures.map(\.type), is: ["Order", "Order", "Order", "Refund", "Order", "Slow"])
        try client.expect("the cause", found.failures[5].newest.cause, is: "timeout")
        try client.expect("the first failure", same.firstMilliseconds, is: await info("same-1").closeTime?.milliseconds)
        try client.expect("the last failure", same.lastMilliseconds, is: await info("same-3").closeTime?.milliseconds)
        try client.expect(
            "the messages", same.messages.map { "\($0.count) \($0.text)" },
            is: ["2 \(Self.runs[0].message)", "1 \(Self.runs[1].message)"])
        try await expect(same.messages[0].query, finds: ["same-1", "same-3"])
        let counts: [[UInt64]] = found.types.map {
            [$0.completedCount, $0.failedCount, $0.endedCounts.reduce(0, +), $0.failedCounts.reduce(0, +)]
        }
        try client.expect("the ends of the types", counts, is: [[1, 6, 8, 6], [0, 1, 1, 1], [0, 1, 1, 1]])

        try await tell("same-3", "dismiss first, dismiss second")
        failures[2].dismissal = "first"
        failures[3].resetRunID = try await client.send(RepairRunRequest(namespace: namespace, workflowID: "type")).runID
        try await start("step")
        for id in ["completed", "step"] {
            try await client.expectRefusal(
                of: DismissFailureRequest(namespace: namespace, workflowID: id, reason: "no"), with: .failedPrecondition
            )
        }
        try await expectGroups([["message"], ["cause"], ["same-1", "same-2"], ["expired"]])
        failures.shuffle(using: &client.random)
        let request = GetFailuresRequest(
            namespace: namespace, runIDs: [try await info("completed").firstRunID] + failures.map(\.runID))
        try await client.wait(for: "the failures", toBe: failures) {
            var found = try await client.send(request).failures
            for place in found.indices { (found[place].summary, found[place].query) = ("", "") }
            return found
        }
        try await checkSearch()
    }

    private func fail(_ run: Run) async throws -> RunFailure {
        let runID = try await start(run.id, type: run.type)
        let cause = Temporal.Failure(
            message: run.message + "\nin \(run.id)", failureInfo: .applicationFailureInfo(.init(type: run.cause)))
        let state: Temporal.RetryState = run.isExhausted ? .maximumAttemptsReached : .timeout
        // Field 11 is an `ActivityFailureInfo`, with the type in field 4 and the retry state in field 6.
        let step: [UInt8] = field(4, field(1, Array(run.step.utf8))) + [6 << 3, UInt8(state.rawValue)]
        let failure = Temporal.Failure(message: "wrapper", cause: cause.encoded()).encoded() + field(11, step)
        // Groups are ordered by time.
        try await client.sleep(milliseconds: 20)
        try await worker.decide(run.id, [.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
        return RunFailure(
            runID: runID, workflowID: run.id, step: run.step, cause: run.cause, failureMessage: run.message,
            hasUsedUpAttempts: run.isExhausted)
    }

    @discardableResult
    private func expectGroups(_ groups: [[String]]) async throws -> GetOverviewResponse {
        let found = try await overview(with: "the sizes of the groups", groups.map(\.count)) {
            $0.failures.map { Int($0.count) }
        }
        try client.expect("the failed runs", Int(found.failedCount), is: groups.joined().count)
        for (group, ids) in zip(found.failures, groups) {
            try client.expect("the newest failure", group.newest.workflowID, is: ids.last)
            try client.require(!group.isEstimate && group.newest.query == group.query, "\(group) is not exact")
            try await expect(group.query, finds: ids)
        }
        return found
    }

    private func checkSearch() async throws {
        let found = try await client.send(SearchWorkflowsRequest(namespace: namespace, text: "RE"))
        try client.expect("the found ids", found.workflowIDs, is: ["expired"])
        try await expect(found.query, finds: ["expired"])
        try await expect(present("the suggested type", found.otherQueries.first), finds: ["type", "type"])
        let check = CheckFilterRequest(namespace: namespace, query: "WorkflowId = 'a' AND PayedAt = 1")
        try client.expect("the unknown names", await client.send(check).unknownNames, is: ["PayedAt"])
    }
}
