import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Runs in many states are held, exported, deleted and imported. They are then described as before, and continue.
struct MovedRunDrill {
    private static let query = "WorkflowId IN ('parent', 'delayed', 'retried', 'busy')"

    let client: Exercise

    private var runs: PortableRuns { PortableRuns(client: client) }

    func play() async throws {
        try await makeFamily()
        try await makeOthers()
        let moved = try await hold()
        try await runs.resolve(runs.held(), deletes: true, .resolved)
        try await runs.delete(moved)
        let epoch = try await client.send(BeginImportRequest(namespace: client.name, source: "file")).epoch
        for var run in moved.shuffled(using: &client.random) {
            let isOpen = run.stage == .exported
            if isOpen { run.stage = .fenced }
            let answer = try await client.send(ImportRunsRequest(namespace: client.name, epoch: epoch, runs: [run]))
            try client.expect(
                "the import of \(run.workflowID)", answer.results, is: [ImportResult(outcome: isOpen ? .held : .ended)])
        }
        let copies = try await runs.export()
        for run in moved {
            let copy = copies.first { $0.runID == run.runID } ?? TransferredRun()
            try client.expect(
                "the history of \(run.workflowID)", Temporal.events(of: copy.history),
                is: Temporal.events(of: run.history))
            try client.expect("the description of \(run.workflowID)", description(of: copy), is: description(of: run))
        }
        try await client.send(UpdateImportRequest(namespace: client.name, epoch: epoch, phase: .releasing))
        try await client.wait(for: "the held runs", toBe: []) { try await runs.held() }
        try await continueFamily()
        try await continueRetries()
    }

    /// An import is a transition of its own. A retry that is due returns to its queue only at the release.
    private func description(of run: TransferredRun) throws -> Temporal.DescribeWorkflowExecutionResponse {
        var description = try Temporal.DescribeWorkflowExecutionResponse(decoding: run.description)
        description.workflowExecutionInfo?.stateTransitionCount = 0
        // The task is derived from its own event, which does not tell of the revoked one.
        description.pendingWorkflowTask?.originalScheduledTime = nil
        if let index = description.pendingActivities.firstIndex(where: { $0.activityID == "again" }) {
            description.pendingActivities[index].nextAttemptScheduleTime = nil
        }
        return description
    }

    private func activity(_ id: String) -> Temporal.Command.Attributes {
        let hours = PortableRuns.hours
        let policy = Temporal.RetryPolicy(
            initialInterval: id == "waiting" ? hours(1) : .init(milliseconds: 1), backoffCoefficient: 3,
            maximumInterval: hours(2), maximumAttempts: 7, nonRetryableErrorTypes: ["Fatal"])
        return .scheduleActivityTaskCommandAttributes(
            .init(
                activityID: id, activityType: .init(name: "do-\(id)"), taskQueue: .init(name: id),
                input: Temporal.payloads(text: id),
                scheduleToCloseTimeout: hours(9), scheduleToStartTimeout: hours(8), startToCloseTimeout: hours(7),
                heartbeatTimeout: hours(6), retryPolicy: policy))
    }

    private func attempt(_ id: String) async throws -> Exercise.ActivityTask {
        try await runs.worker.named("at-\(id)").activityTask(from: id)
    }

    private func makeFamily() async throws {
        let parent = try await runs.start("parent")
        let others: [Temporal.Command.Attributes] = [
            .startTimerCommandAttributes(.init(timerID: "long", startToFireTimeout: PortableRuns.hours(5))),
            .modifyWorkflowPropertiesCommandAttributes(.init(upsertedMemo: PortableRuns.memo("second"))),
            .startChildWorkflowExecutionCommandAttributes(
                .init(
                    workflowID: "child", workflowType: .init(name: "small"), taskQueue: .init(name: "child"),
                    parentClosePolicy: .requestCancel)),
        ]
        try await runs.worker.decide(
            "parent", ["queued", "waiting", "again", "started", "paused"].map(activity) + others)
        try await runs.worker.decide("child", [])
        for id in ["waiting", "again", "started"] {
            let task = try await attempt(id)
            _ = try await client.heartbeat(task)
            try await client.fail(task)
        }
        let task = try await attempt("started")
        try await client.sleep(milliseconds: 400)
        _ = try await client.heartbeat(task)
        try await client.send(
            Temporal.PauseActivityRequest(
                namespace: client.name, execution: parent, identity: "operator", reason: "why", activity: .id("paused"))
        )
        try await client.send(
            Temporal.RequestCancelWorkflowExecutionRequest(namespace: client.name, workflowExecution: parent))
    }

    private func makeOthers() async throws {
        try await runs.start("bystander")
        try await runs.start("delayed") { $0.workflowStartDelay = PortableRuns.hours(3) }
        try await runs.start("retried") {
            $0.retryPolicy = .init(initialInterval: .init(milliseconds: 1), maximumAttempts: 3)
        }
        try await failRun()
        try await runs.worker.decide("retried", [])
        try await runs.start("busy")
        _ = try await runs.worker.workflowTask(from: "busy")
        try await client.signal("busy", "buffered")
    }

    private func failRun() async throws {
        let failure = Temporal.Failure(message: "planned", failureInfo: .applicationFailureInfo(.init()))
        try await runs.worker.decide(
            "retried", [.failWorkflowExecutionCommandAttributes(.init(failure: failure.encoded()))])
    }

    private func hold() async throws -> [TransferredRun] {
        func holding(_ id: String, isForced: Bool = false) -> HoldRunRequest {
            HoldRunRequest(namespace: client.name, query: Self.query, workflowID: id, isForced: isForced)
        }
        func expect(_ scope: ExportScope, _ ids: [String]) async throws {
            try client.expect("the scope \(scope)", await runs.export(Self.query, scope).map(\.workflowID), is: ids)
        }
        try await expect(.unspecified, ["parent", "delayed", "retried", "retried", "busy"])
        let buffered = try await runs.export().flatMap { Temporal.events(of: $0.bufferedEvents) }
        try client.expect("the buffered events", buffered.map(\.signalName), is: ["buffered"])
        for id in ["child", "parent", "busy"] {
            try await client.expectRefusal(of: holding(id), with: .failedPrecondition)
        }
        for id in ["parent", "busy", "busy"] { try await client.send(holding(id, isForced: true)) }
        try await expect(.held, ["parent", "busy"])
        try await expect(.unheld, ["child", "delayed", "retried"])
        for id in ["child", "delayed", "retried"] { try await client.send(holding(id)) }
        try await client.expectRefusal(
            of: HoldRunRequest(namespace: client.name, workflowID: "busy"), with: .invalidArgument)
        try await client.expectRefusal(
            of: Temporal.TerminateWorkflowExecutionRequest(
                namespace: client.name, workflowExecution: .init(workflowID: "busy")), with: .unavailable)
        let moved = try await runs.export(Self.query, .families)
        try client.expect(
            "the stages", moved.map(\.stage), is: [.exported, .exported, .exported, .unspecified, .exported, .exported])
        var child = HeldRun(
            workflowID: "child", runID: moved[1].runID, stage: .exported, parentWorkflowID: "parent",
            parentRunID: moved[0].runID, eventCount: 4, heldMilliseconds: moved[1].heldMilliseconds)
        try client.expect("the held child", await runs.held(id: "child"), is: [child])
        child.heldMilliseconds -= 1
        for deletes in [false, true] { try await runs.resolve([child], deletes: deletes, .refused) }
        return moved
    }

    private func continueFamily() async throws {
        for (id, predicted) in [("queued", "queued 1 "), ("again", "again 2 beat")] {
            let task = try await attempt(id)
            try client.expect(
                "a task",
                "\(Temporal.text(of: task.input)) \(task.attempt) \(Temporal.text(of: task.heartbeatDetails))",
                is: predicted)
            try await client.complete(task)
        }
        for id in ["waiting", "started", "paused", "delayed"] {
            let request = Temporal.DescribeTaskQueueRequest(
                namespace: client.name, taskQueue: .init(name: id, kind: .normal),
                taskQueueType: id == "delayed" ? .workflow : .activity, reportStats: true)
            try client.expect(
                "the backlog of \(id)", await client.send(request).stats?.approximateBacklogCount ?? 0, is: 0)
        }
        try await client.send(
            Temporal.RespondActivityTaskCompletedByIdRequest(
                namespace: client.name, workflowID: "parent", activityID: "started"))
        try await runs.worker.decide("parent", [.cancelTimerCommandAttributes(.init(timerID: "long"))])
        try await client.terminate("child")
        try await runs.worker.decide("parent", [])
        let news = try await client.events(of: "parent").map(\.eventType)
        try client.require(news.contains(.childWorkflowExecutionTerminated), "the parent has the events \(news)")
        try await runs.worker.decide("busy", [])
        let signals = try await client.events(of: "busy").compactMap(\.signalName)
        try client.expect("the signals", signals, is: ["buffered"])
    }

    /// The third attempt begins as the second did, and is the last.
    private func continueRetries() async throws {
        func start() async throws -> Temporal.WorkflowExecutionStartedEventAttributes {
            let first = try await client.events(of: "retried").first
            guard case .workflowExecutionStartedEventAttributes(let start)? = first?.attributes else { return .init() }
            return start
        }
        var predicted = try await start()
        try await client.signal("retried", "wake")
        for _ in 0..<2 { try await failRun() }
        let found = try await start()
        (predicted.attempt, predicted.continuedExecutionRunID) = (3, predicted.originalExecutionRunID)
        predicted.originalExecutionRunID = found.originalExecutionRunID
        predicted.firstWorkflowTaskBackoff = .init(milliseconds: 2)
        try client.expect("the start of the last attempt", found, is: predicted)
    }
}
