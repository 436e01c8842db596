import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Starts meet open and ended runs of their workflow id, with each policy and option.
struct RunStartDrill: RunDrilling {
    let client: Exercise

    func play() async throws {
        for status in [RunState.completed, .failed, .canceled, .terminated, .timedOut] {
            try await reuse(after: status)
        }
        try await replace(join())
        try await signalWithStart()
        try await startEagerly()
        try await fillDefaults()
        try await client.expectRefusals(
            of: DrilledRun("invalid", client).request,
            [
                { $0.workflowID = "" }, { $0.workflowType = nil }, { $0.taskQueue = nil },
                { $0.cronSchedule = "0 0 30 2 *" }, { $0.workflowRunTimeout = .init(seconds: -1) },
                { $0.retryPolicy = .init(backoffCoefficient: 0.5) }, { $0.retryPolicy = .init(maximumAttempts: -1) },
                { ($0.cronSchedule, $0.workflowStartDelay) = ("@daily", .init(seconds: 1)) },
                { ($0.workflowIDReusePolicy, $0.workflowIDConflictPolicy) = (.terminateIfRunning, .useExisting) },
                { ($0.workflowIDReusePolicy, $0.workflowIDConflictPolicy) = (.rejectDuplicate, .terminateExisting) },
                { $0.searchAttributes = .init(indexedFields: ["TemporalWorkerDeployment": json("\"a\"")]) },
                { $0.searchAttributes = .init(indexedFields: ["Amount": json("1.5", type: "Int")]) },
            ])
    }

    private func reuse(after status: RunState) async throws {
        let run = try await started("\(status)") {
            if status == .timedOut { $0.workflowRunTimeout = .init(milliseconds: 1) }
        }
        try await run.end(as: status)
        let again = try await client.send(run.request)
        try client.expect("a repeated start", again.runID, is: run.runID)
        let next = DrilledRun(run.id, client)
        next.request.workflowIDConflictPolicy = client.pick(.unspecified, .fail, .useExisting)
        next.request.workflowIDReusePolicy = .rejectDuplicate
        try await client.expectRefusal(of: next.request, with: .alreadyExists)
        next.request.workflowIDReusePolicy = .allowDuplicateFailedOnly
        if status == .completed {
            try await client.expectRefusal(of: next.request, with: .alreadyExists)
            next.request.workflowIDReusePolicy = client.pick(.unspecified, .allowDuplicate)
        }
        try await next.start()
        try await next.checkStart()
    }

    private func join() async throws -> DrilledRun {
        let run = try await started("joined")
        try await run.work()
        var rival = DrilledRun(run.id, client).request
        for policy in [Temporal.WorkflowIdConflictPolicy.unspecified, .fail] {
            rival.workflowIDConflictPolicy = policy
            try await client.expectRefusal(of: rival, with: .alreadyExists)
        }
        rival.workflowIDConflictPolicy = .useExisting
        try client.expect("a start that joins", await client.send(rival), is: run.startResponse(isNew: false))
        for (hasID, hasLinks) in [(true, false), (false, true), (true, true)].shuffled(using: &client.random) {
            rival.requestID = draw.word()
            rival.onConflictOptions = .init(attachRequestID: hasID, attachLinks: hasLinks)
            var response = run.startResponse(isNew: false)
            if hasID { response.link = run.link(.workflowExecutionOptionsUpdated, rival.requestID) }
            for _ in 0..<(hasID ? 2 : 1) {
                try client.expect("a start that attaches", await client.send(rival), is: response)
            }
            run.note(
                .workflowExecutionOptionsUpdated(attachedRequestID: hasID ? rival.requestID : ""),
                links: hasLinks ? rival.links : [])
        }
        try await run.checkAll(.running) { $0.pendingWorkflowTask = nil }
        return run
    }

    /// Calls that name the replaced run or its chain must spare the new one.
    private func replace(_ old: DrilledRun) async throws {
        let second = try await started(old.id) { $0.workflowIDConflictPolicy = .terminateExisting }
        let third = try await started(old.id) { $0.workflowIDReusePolicy = .terminateIfRunning }
        try client.expect(
            "a repeated replacement", await client.send(third.request), is: third.startResponse(isNew: true))
        for run in [old, second] {
            run.note(.workflowExecutionTerminated(identity: server))
            try await run.checkAll(.terminated)
        }
        var end = Temporal.TerminateWorkflowExecutionRequest(namespace: namespace, workflowExecution: old.execution)
        var cancel = Temporal.RequestCancelWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: old.execution)
        try await client.expectRefusal(of: end, with: .notFound)
        try await client.send(cancel)
        (end.firstExecutionRunID, cancel.firstExecutionRunID) = (old.runID, old.runID)
        try await client.expectRefusal(of: end, with: .notFound)
        try await client.expectRefusal(of: cancel, with: .notFound)
        try await client.expectRefusal(
            of: changed(old.update("late")) { $0.firstExecutionRunID = old.runID }, with: .notFound)
        try await client.expectRefusal(
            of: Temporal.SignalWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: old.execution, signalName: "late"), with: .notFound)
        for run in [old, third] {
            try await third.checkAll(.running)
            try await client.send(
                Temporal.DeleteWorkflowExecutionRequest(namespace: namespace, workflowExecution: run.execution))
            try await client.expectRefusal(of: run.historyRequest, with: .notFound)
        }
        try await second.check()
    }

    private func signalWithStart() async throws {
        let run = DrilledRun("signaled", client)
        run.request.workflowStartDelay = .init(seconds: 500)
        try await client.send(run.signalWithStart())
        try await run.checkStart(due: { $0 + 500_000 })
        let signal = try await run.signal()
        try await run.checkAll(.running) { $0.pendingWorkflowTask = nil }
        try await client.send(run.signalWithStart())
        try await client.send(signal)
        try await run.expectTask(true)
        let next = DrilledRun(run.id, client)
        next.request.workflowIDConflictPolicy = .terminateExisting
        var both = try await next.signalWithStart()
        try await run.check(.workflowExecutionTerminated(identity: server))
        let last = try await next.signal()
        try await next.terminate()
        try await client.send(last)
        try client.expect("a signal-with-start after its run", await client.send(both).runID, is: next.runID)
        try await next.checkAll(.terminated)
        (both.requestID, both.workflowIDConflictPolicy, both.workflowIDReusePolicy) = (
            "new", .unspecified, .rejectDuplicate
        )
        try await client.expectRefusal(of: both, with: .alreadyExists)
        try await client.expectRefusals(of: both, [{ $0.workflowIDConflictPolicy = .fail }, { $0.signalName = "" }])
    }

    private func startEagerly() async throws {
        let run = try await started("eager") { ($0.requestEagerExecution, $0.priority) = (true, []) }
        try await run.checkTask(of: run.request.identity)
        try await run.checkStart(amend: { $0.eagerExecutionAccepted = true })
        try client.expect(
            "a repeated eager start", await client.send(run.request).eagerWorkflowTask?.taskToken,
            is: run.task.taskToken)
        try await run.complete()
        let late = try await started("delayed") {
            ($0.requestEagerExecution, $0.priority, $0.workflowStartDelay) = (true, [], .init(seconds: 700))
        }
        try client.expect("the eager task of a delayed start", late.task, is: .init())
        try await late.checkStart(due: { $0 + 700_000 })
        try await late.cancel()
        let details = try await late.end(as: .canceled)
        late.note(.workflowExecutionCanceled(workflowTaskCompletedEventID: late.completedID, details: details))
        try await late.checkAll(.canceled)
    }

    private func fillDefaults() async throws {
        // The seconds of the execution, run and task timeouts.
        let cases: [(asked: [Int64], given: [Int64])] = [
            ([900, 0, 0], [900, 900, 10]), ([800, 900, 121], [800, 800, 120]), ([0, 70, 80], [0, 70, 70]),
        ]
        func set(_ seconds: [Int64], in start: inout RunRequest) {
            let spans: [Temporal.Duration?] = seconds.map { $0 == 0 ? nil : Temporal.Duration(seconds: $0) }
            (start.workflowExecutionTimeout, start.workflowRunTimeout, start.workflowTaskTimeout) = (
                spans[0], spans[1], spans[2]
            )
        }
        for (asked, given) in cases {
            let run = try await started("defaults-\(asked[0])") {
                set(asked, in: &$0)
                $0.retryPolicy = .init(maximumAttempts: 1)
            }
            set(given, in: &run.request)
            run.request.retryPolicy = .init(
                initialInterval: .init(seconds: 1), backoffCoefficient: 2, maximumInterval: .init(seconds: 100),
                maximumAttempts: 1)
            try await run.checkStart()
            try await run.checkAll(.running)
        }
    }
}
