import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Cold storage answers for a run as the nodes did.
struct ColdRunDrill {
    let client: Exercise

    private var runs: PortableRuns { PortableRuns(client: client) }

    func play() async throws {
        try await configure(.init(historyArchivalState: .enabled))
        try await runs.start("open")
        let ends: [Temporal.Command.Attributes] = [
            .completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: "result"))),
            .failWorkflowExecutionCommandAttributes(.init(failure: Temporal.Failure(message: "planned").encoded())),
        ]
        var ended:
            [(
                run: Temporal.WorkflowExecution, events: [Temporal.HistoryEvent],
                description: Temporal.DescribeWorkflowExecutionResponse?
            )] = []
        for (number, id) in ["a/b", "a", "a", "a"].enumerated() {
            let run = try await runs.start(id)
            try await runs.worker.decide(
                id,
                [
                    .modifyWorkflowPropertiesCommandAttributes(.init(upsertedMemo: PortableRuns.memo("\(number)"))),
                    ends[number % 2],
                ])
            ended.append(
                (run, try await client.events(of: run.workflowID, runID: run.runID), try await client.describe(id)))
            try await client.sleep(milliseconds: 20)
        }
        var newest = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: client.name, execution: ended[3].run, historyEventFilterType: .closeEvent)
        try client.expect("the mark of a run on the nodes", await client.send(newest).archived, is: false)
        try await configure(
            .init(workflowExecutionRetentionTtl: .init(milliseconds: Int64(RetentionExercise.retentionMillisecondsMin)))
        )
        try await client.wait(for: "the export", calmSeconds: 60) { try await client.send(newest).archived }
        for (run, events, description) in ended.shuffled(using: &client.random) {
            try client.expect(
                "a cold history",
                await client.events(of: run.workflowID, runID: run.runID, pageSize: client.pick(2, 3, 5)), is: events)
            try client.expect(
                "a cold description", await client.describe(run.workflowID, runID: run.runID), is: description)
        }
        try client.expect("the newest cold run", await client.describe("a"), is: ended[3].description)
        try client.expect(
            "its end", Temporal.events(of: await client.send(newest).history), is: Array(ended[3].events.suffix(1)))
        try client.require(await client.describe("a/") == nil, "a part of an id finds a cold run")
        try client.require(
            await client.describe("a", runID: ended[0].run.runID) == nil, "another workflow's run is found")
        try client.expect("the runs on the nodes", await runs.export().map(\.workflowID), is: ["open"])
        try await configure(.init(historyArchivalState: .disabled))
        try await client.expectRefusal(of: newest, with: .notFound)
        try await configure(.init(historyArchivalState: .enabled))
        let again = try await runs.start("a") { $0.workflowIDReusePolicy = .rejectDuplicate }
        try client.expect("the newest run", await client.describe("a")?.workflowExecutionInfo?.execution, is: again)
        try await client.send(newest)
        newest.skipArchival = true
        try await client.expectRefusal(of: newest, with: .notFound)
    }

    private func configure(_ config: Temporal.NamespaceConfig) async throws {
        try await client.send(Temporal.UpdateNamespaceRequest(namespace: client.name, config: config))
    }
}
