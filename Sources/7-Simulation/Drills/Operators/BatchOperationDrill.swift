import RaftoralAuditor
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Each field of an operation on workflows arrives in the history of the selected one.
struct BatchOperationDrill: OperatorDrill {
    let client: Exercise
    private let options = Temporal.WorkflowExecutionOptions(priority: Temporal.Priority(priorityKey: 4).encoded())

    func playMessages() async throws {
        for id in ["chosen", "spared"] { try await start(id) }
        let (input, trace) = (Temporal.payloads(text: "\(client.random.next())"), header("job"))
        let jobs: [(JobOperation, Temporal.BatchOperationType, Temporal.HistoryEvent.Attributes)] = [
            (
                .signalOperation(.init(signal: "news", input: input, header: trace, identity: "operator")),
                .signalWorkflow,
                .workflowExecutionSignaledEventAttributes(
                    .init(signalName: "news", input: input, identity: "operator", header: trace))
            ),
            (
                .updateWorkflowOptionsOperation(
                    .init(
                        identity: "operator", workflowExecutionOptions: options, updateMask: .init(paths: ["priority"]))
                ),
                .updateWorkflowExecutionOptions,
                .workflowExecutionOptionsUpdatedEventAttributes(.init(identity: "operator", priority: options.priority))
            ),
            (
                .cancellationOperation(.init(identity: "operator")), .cancelWorkflow,
                .workflowExecutionCancelRequestedEventAttributes(.init(cause: "for 2", identity: "operator"))
            ),
            (
                .terminationOperation(.init(details: input, identity: "operator")), .terminateWorkflow,
                .workflowExecutionTerminatedEventAttributes(
                    .init(reason: "for 3", details: input, identity: "operator"))
            ),
        ]
        for (number, job) in jobs.enumerated() { try await runJob("\(number)", job.0, job.1, on: "chosen") }
        try client.expect(
            "the events", await client.events(of: "chosen").dropFirst(2).compactMap(\.attributes), is: jobs.map(\.2))
        try client.expect("the events of the bystander", await client.events(of: "spared").count, is: 2)

        // Failures do not stop a job. Neither a repeated entry of its list nor a repeated call acts twice.
        var request = jobRequest("mixed", jobs[0].0, on: ["chosen", "unknown", "spared", "spared"])
        for _ in 1...2 {
            try await client.send(request)
            try await awaitJob("mixed", .signalWorkflow, done: 1, failed: 2)
        }
        request.reason = "another"
        try await client.expectRefusal(of: request, with: .alreadyExists)
        try client.expect("the signals", await client.events(of: "spared").compactMap(\.signalName), is: ["news"])

        let ended = try present("the run", await info("chosen").execution)
        try await start("chosen")
        request = jobRequest("old", .deletionOperation(.init(identity: "operator")))
        request.targetExecutions = [.init(type: .workflow, businessID: "chosen", runID: ended.runID)]
        try await client.send(request)
        try await awaitJob("old", .deleteWorkflow)
        try await expect("ExecutionStatus = 'Running'", finds: ["chosen", "spared"])
        try await expect("ExecutionStatus != 'Running'", finds: [])
    }

    func playResets() async throws {
        let change = Temporal.PostResetOperation(
            variant: .updateWorkflowOptions(
                .init(workflowExecutionOptions: options, updateMask: .init(paths: ["priority"]))))
        // The tasks end with the events 4, 8 and 12.
        let rows: [(reset: Temporal.BatchOperationReset, point: Int64, signals: [String])] = [
            (.init(resetType: .firstWorkflowTask, resetReapplyType: .none), 4, []),
            (.init(resetType: .lastWorkflowTask, postResetOperations: [change]), 12, ["x", "y"]),
            (.init(options: .init(target: .firstWorkflowTask([]))), 4, ["x", "y"]),
            (.init(options: .init(target: .workflowTaskID(8), resetReapplyExcludeTypes: [.signal])), 8, ["x"]),
            (.init(options: .init(target: .buildID("two"), resetReapplyType: .none, currentRunOnly: true)), 8, ["x"]),
        ]
        for (number, row) in rows.enumerated() {
            let id = "run-\(number)"
            var reset = row.reset
            reset.identity = "operator"
            let runID = try await start(
                id, "build one, signal x, build two, signal y, " + client.pick("build two", "return"))
            try await runJob(id, .resetOperation(reset), .resetWorkflow, on: id)
            let events = try await client.events(of: id)
            try client.expect("the reset of \(id)", resets(in: events), is: ["\(row.point) \(runID) for \(id)"])
            try client.expect("the signals of \(id)", events.compactMap(\.signalName), is: row.signals)
            try client.expect(
                "the changes of options in \(id)", events.count { $0.eventType == .workflowExecutionOptionsUpdated },
                is: reset.postResetOperations.count)
        }
    }
}
