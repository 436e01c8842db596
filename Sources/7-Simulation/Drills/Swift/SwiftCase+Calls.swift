import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralSimulator
import RaftoralTemporalMessages

extension SwiftCase {
    static let ofCalls: [SwiftCase] = [
        calls("versions") { run in
            for (version, result) in [(UInt32(0), "x in version 2"), (1, "x"), (2, "x in version 2")] {
                try await run.start("x", version: version)
                try await run.expectEnd(.completed, text(result), failure: "")
            }
            try await run.client.expectRefusal(of: run.request("x", version: 3), with: .notFound)
            try await run.client.expectRefusal(of: run.request("x", type: "unknown"), with: .notFound)
            try await run.client.expectRefusal(of: run.request("x", type: ""), with: .invalidArgument)
            var unfit = run.request("x")
            (unfit.workflowID, unfit.input) = ("", json(1))
            let started = try await run.client.send(unfit)
            try await run[started.workflowID].cancel()
            try await run[started.workflowID].expectEnd(.cancelled)
            try run.check("the repeated start", await run.client.send(unfit), is: started)
        },
        calls("reuse") { run in
            try await run.start("decline", RunOptions(idReuse: .reject))
            try await run.expectEnd(.failed, Declined.payload, failure: "declined 7")
            try await run.client.expectRefusal(of: run.request("x", RunOptions(idReuse: .reject)), with: .alreadyExists)
            try await run.start("x", RunOptions(idReuse: .unlessCompleted))
            try await run.expectEnd(.completed, text("x"))
            try await run.client.expectRefusal(
                of: run.request("x", RunOptions(idReuse: .unlessCompleted)), with: .alreadyExists)
            try await run.start("fail", RunOptions(priorityKey: 1))
            try await run.expectEnd(.failed, failure: "outage")
            try run.check("a late termination", await run.terminate().status, is: .failed)
        },
        calls("conflicts") { run in
            let (client, id, namespace) = (run.client, run.id, run.namespace)
            let first = try await run.start("wait")
            for options in [nil, RunOptions(priorityKey: 1)] {
                try await client.expectRefusal(of: run.request("x", options), with: .alreadyExists)
            }
            try run.check("the existing run", await run.start("x", RunOptions(idConflict: .useExisting)), is: first)
            let second = try await run.start("wait", RunOptions(idConflict: .terminateExisting))
            try await run.expectEnd(.terminated, run: first.runUUID.uppercased())
            for (name, uuid) in [(id, second.runUUID), ("other", "")] {
                try await client.expectRefusal(
                    of: DescribeWorkflowRequest(
                        workflowID: name, runID: first.runID, namespace: namespace, runUUID: uuid), with: .notFound)
            }
            // No call for the first run touches the second.
            try await run.cancel(run: first.runUUID)
            try run.check(
                "the termination", await run.terminate(run: first.runUUID),
                is: .init(runID: first.runID, status: .terminated, runUUID: first.runUUID))
            try await client.expectRefusal(
                of: SignalWorkflowRequest(workflowID: id, runID: first.runID, name: "number", namespace: namespace),
                with: .notFound)
            let delete = DeleteWorkflowRequest(workflowID: id, runID: first.runID, namespace: namespace)
            try await client.send(delete)
            try await client.expectRefusal(of: delete, with: .notFound)
            try await run.signal("number", 4)
            try await run.expectEnd(.completed, text("got 4"))
        },
        calls("refusals") { run in
            let (client, id, namespace) = (run.client, run.id, run.namespace)
            let key = String(repeating: "k", count: 64)
            for options in [
                RunOptions(priorityKey: -1), RunOptions(fairnessKey: key + "k"), RunOptions(fairnessWeight: -1),
            ] {
                try await client.expectRefusal(of: run.request("x", options), with: .invalidArgument)
            }
            try await run.start("wait", RunOptions(fairnessKey: key))
            try await client.expectRefusal(
                of: SignalWorkflowRequest(workflowID: id, namespace: namespace), with: .invalidArgument)
            try await client.expectRefusal(
                of: UpdateWorkflowRequest(workflowID: id, namespace: namespace), with: .invalidArgument)
            try await client.expectRefusal(
                of: QueryWorkflowRequest(workflowID: id, namespace: namespace), with: .invalidArgument)
            try await client.expectRefusal(of: DescribeWorkflowRequest(namespace: namespace), with: .invalidArgument)
            try await client.expectRefusal(of: DescribeWorkflowRequest(workflowID: id), with: .notFound)
            try await client.expectRefusal(
                of: Temporal.UnpauseWorkflowExecutionRequest(namespace: namespace, workflowID: id),
                with: .failedPrecondition)
        },
        calls("endsOfChains") { run in
            let options = RunOptions(
                timeoutMilliseconds: 90_000, runTimeoutMilliseconds: 70_000, priorityKey: 2, fairnessKey: "key",
                fairnessWeight: 3)
            for status in [WorkflowStatus.cancelled, .terminated] {
                let first = try await run.start("continue", options).runUUID
                try await run.awaitPending("number")
                let found = try await run.client.describe(run.id)
                let timeouts = [
                    found?.executionConfig?.workflowExecutionTimeout, found?.executionConfig?.workflowRunTimeout,
                ]
                try run.check("the timeouts", timeouts.map(\.milliseconds), is: [90_000, 70_000])
                try run.check(
                    "the priority", found?.workflowExecutionInfo?.priority,
                    is: Temporal.Priority(priorityKey: 2, fairnessKey: "key", fairnessWeight: 3).encoded())
                if status == .cancelled {
                    try await run.cancel(run: first)
                } else {
                    try await run.terminate(run: first)
                }
                try await run.expectEnd(status, failure: SwiftHandle.reason)
            }
        },
        lasting("delay", "x", RunOptions(delayMilliseconds: 900), .completed),
        lasting("timeout", "wait", RunOptions(timeoutMilliseconds: 900), .timedOut),
        lasting("runTimeout", "wait", RunOptions(runTimeoutMilliseconds: 400, delayMilliseconds: 500), .timedOut),
    ]

    /// The run ends after 900 ms.
    private static func lasting(_ name: String, _ input: String, _ options: RunOptions, _ status: WorkflowStatus)
        -> SwiftCase
    {
        calls(name) { run in
            try await run.start(input, options)
            let summary = try await run.expectEnd(status, status == .completed ? text(input) : nil).summary
            let time = summary.endedMilliseconds - summary.startedMilliseconds
            try run.client.require((900...1_500).contains(time), "\(name): the run takes \(time) ms")
        }
    }
}
