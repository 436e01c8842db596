import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport

// Each of these steps runs one short workflow with random options. `Predictions` derives what they must cause.
extension Action {
    static let ofSamples: [Action] = [
        client("sample", .options, weight: 2, [.word(SampleKind.weighted.map(\.rawValue))]) { clients, step in
            try? await SampleKind(rawValue: step[0])?.play(SampleClient(clients, step))
        }
    ]
}

enum SampleKind: String, CaseIterable {
    case attempts, chain, family, reuse, dialogue, rewind, calendar, tasks, mistakes

    static let weighted = allCases + [.attempts, .attempts, .chain, .chain, .family]

    func play(_ client: SampleClient) async throws {
        switch self {
        case .attempts: try await client.runActivities()
        case .chain: try await client.runChain()
        case .family: try await client.runChildren()
        case .reuse: try await client.reuseID()
        case .dialogue: try await client.exchangeMessages()
        case .rewind: try await client.reset()
        case .calendar: try await client.startLater()
        case .tasks: try await client.runTasks()
        case .mistakes: try await client.makeMistakes()
        }
    }
}

extension SampleClient {
    fileprivate func runActivities() async throws {
        var start = start("sample activities,finish" + (draw.chance(40) ? ",sample timers" : ""))
        start.workflowRunTimeout = draw.span(1_500...5_000, percent: 10)
        start.workflowExecutionTimeout = draw.span(1_500...5_000, percent: 10)
        let runID = try await begin(start)
        if draw.chance(30) {
            await pause(upTo: 700)
            try await signal("withdraw", mayHaveEnded: true)
        }
        try await read(runID)
    }

    fileprivate func runChain() async throws {
        var start = draw.chain(id, tag: tag())
        if start.cronSchedule.isEmpty { start.workflowStartDelay = draw.span(100...2_000, percent: 30) }
        let runID = try await begin(start)
        await pause(upTo: 1_000)
        if draw.chance(15) {
            let request = cancellation()
            try await send(request, note(.cancellation, request.reason, mustAct: false))
        } else if draw.chance(30) {
            try await signal("idle", mayHaveEnded: true)
        }
        try await describe()
        try await read(runID)
    }

    fileprivate func runChildren() async throws {
        let runID = try await begin(start("sample child,sample child"))
        for _ in 0..<draw.number(1...3) {
            await pause(upTo: 1_000)
            try await describe()
            try await signal("sample " + draw.one(of: ["child", "child", "downward", "cancellation"]))
        }
        await pause(upTo: 3_000)
        try await end(runID)
    }

    /// The first event shows when the run would begin, so nobody has to wait for that.
    fileprivate func startLater() async throws {
        var start = start("idle")
        let low = draw.number(0...11)
        let terms = ["*", "\(low)", "*/\(low + 2)", "\(low)-\(low + 9)", "\(low)-23/4", "\(low),\(low + 7)"]
        let fields = "\(draw.one(of: terms)) \(draw.one(of: terms)) * * \(draw.one(of: ["*", "\(low % 7)", "2-4"]))"
        start.cronSchedule = draw.chance(80) ? fields : draw.one(of: ["@hourly", "@daily", "@weekly"])
        try await begin(start)
        try await describe()
        let request = termination()
        try await send(request, note(.termination, request.reason))
    }

    /// The first task fails, times out, or goes to the client that starts the run, which responds with wrong commands.
    fileprivate func runTasks() async throws {
        guard draw.chance(60) else { return try await read(try await begin(start("complete,sample stumble"))) }
        var start = start("complete,sample stumble")
        start.requestEagerExecution = true
        // No task is eager while a more urgent one waits.
        start.priority = Temporal.Priority(priorityKey: 1).encoded()
        let task = try await send(start, note(.start, start.requestID)).eagerWorkflowTask
        if isCalm {
            expect(.responsesFollowState, "the eager start").equal(
                "number of events", Temporal.events(of: task?.history ?? []).count, 3)
        }
        guard let task else { return }
        var request = Temporal.RespondWorkflowTaskCompletedRequest(
            taskToken: task.taskToken, namespace: defaultNamespace)
        let expect = expect(.responsesFollowState, "the completion of the eager task")
        if draw.chance(50) {
            // An SDK extends its task in this way during a local activity.
            request.returnNewWorkflowTask = true
            request.forceCreateNewWorkflowTask = true
            let next = try await attempt(request).get().workflowTask
            if isCalm { expect.equal("next task", next?.startedEventID, task.startedEventID + 3) }
            guard let next else { return }
            request = .init(taskToken: next.taskToken, namespace: defaultNamespace)
        }
        let (mistake, commands) = draw.one(of: wrongCommands())
        request.commands = commands.map { .init(attributes: $0) }
        if case .success = try await attempt(request) { expect.that(false, else: "is accepted with \(mistake)") }
    }

    private func wrongCommands() -> [(String, [WorkflowCode.Command])] {
        let timer = WorkflowCode.Command.startTimerCommandAttributes(
            .init(timerID: "t", startToFireTimeout: .init(seconds: 1)))
        let activity = WorkflowCode.Command.scheduleActivityTaskCommandAttributes(draw.activity(id: tag()))
        return [
            ("two timers of one id", [timer, timer]), ("two activities of one id", [activity, activity]),
            (
                "an activity without timeouts",
                [.scheduleActivityTaskCommandAttributes(.init(activityID: "a", activityType: .init(name: "plain")))]
            ),
            ("an unknown timer", [.cancelTimerCommandAttributes(.init(timerID: "t"))]),
            ("an unknown activity", [.requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: 2))]),
            ("a child without a type", [.startChildWorkflowExecutionCommandAttributes(.init(workflowID: tag()))]),
        ]
    }

    fileprivate func reuseID() async throws {
        var runIDs = [try await begin(start("idle"))]
        var status = Temporal.WorkflowExecutionStatus.running
        for _ in 0..<4 {
            if status == .running, draw.chance(50) { status = try await end(runIDs[runIDs.count - 1]) }
            guard let runID = try await startAgain(after: runIDs[runIDs.count - 1], status) else { continue }
            runIDs.append(runID)
            status = .running
        }
        if runIDs.count > 1 {
            try await send(signalRequest("idle", to: runIDs[0]), refusedWith: .notFound, because: "its run has ended")
        }
        var list = Temporal.ListWorkflowExecutionsRequest(
            namespace: defaultNamespace, pageSize: 1, query: "WorkflowId = '\(id)'")
        let first = try await send(list)
        // Ended runs have an order only while the clock advances.
        if isCalm || status == .running {
            expect(.listsFollowFilter, "the first listed run").equal("status", first.executions.first?.status, status)
        }
        // The order stays that of the first page.
        if status == .running { try await end(runIDs[runIDs.count - 1]) }
        (list.pageSize, list.nextPageToken) = (10, first.nextPageToken)
        let rest = first.nextPageToken.isEmpty ? [] : try await attempt(list).get().executions
        let listed = (first.executions + rest).compactMap(\.execution?.runID)
        expect(.listsFollowFilter, "the list").equal("runs", listed.sorted(), runIDs.sorted())
    }

    /// Returns the id of the new run, if the policies allow one.
    private func startAgain(after last: String, _ status: Temporal.WorkflowExecutionStatus) async throws -> String? {
        let signals = draw.chance(30)
        let reuse: Temporal.WorkflowIdReusePolicy = draw.one(of: [
            .unspecified, .allowDuplicate, .allowDuplicateFailedOnly, .allowDuplicateFailedOnly, .rejectDuplicate,
            .terminateIfRunning,
        ])
        var conflict: Temporal.WorkflowIdConflictPolicy = draw.one(of: [
            .unspecified, signals ? .useExisting : .fail, .useExisting, .terminateExisting,
        ])
        if reuse == .terminateIfRunning || reuse == .rejectDuplicate && conflict == .terminateExisting {
            conflict = .unspecified
        }
        var start = start("idle")
        start.workflowIDReusePolicy = reuse
        start.workflowIDConflictPolicy = conflict
        let starts =
            status == .running
            ? reuse == .terminateIfRunning || conflict == .terminateExisting : reuse.allowsStart(after: status)
        let joins = status == .running && (signals || conflict == .useExisting)
        let call = note(.start, start.requestID, mustAct: starts)
        let result =
            signals
            ? try await attempt(withSignal(start), [call, note(.signal, start.requestID)]).map {
                ($0.runID, $0.started)
            }
            : try await attempt(start, [call]).map { ($0.runID, $0.started) }
        let expect = expect(
            .idsFollowPolicy, "with \(reuse) and \(conflict), after a run that is \(status), start \(start.requestID)")
        switch result {
        case .failure(let refusal):
            expect.that(!starts && !joins && refusal.code == .alreadyExists, else: "is refused: \(refusal)")
            return nil
        case .success(let (runID, isNew)):
            expect.that(starts || joins, else: "is not refused")
            expect.equal("flags for a new run", [runID != last, isNew], [starts, starts])
            return starts ? runID : nil
        }
    }

    fileprivate func makeMistakes() async throws {
        let mistakes: [(String, (inout Temporal.StartWorkflowExecutionRequest) -> Void)] = [
            ("it has no type", { $0.workflowType = nil }), ("it has no queue", { $0.taskQueue = nil }),
            ("its type is too long", { $0.workflowType?.name = String(repeating: "x", count: 1_001) }),
            ("a timeout is negative", { $0.workflowRunTimeout = .init(seconds: -1) }),
            ("its attempts are negative", { $0.retryPolicy = .init(maximumAttempts: -1) }),
            ("its backoff shrinks", { $0.retryPolicy = .init(backoffCoefficient: 0.5) }),
            (
                "its intervals cross",
                { $0.retryPolicy = .init(initialInterval: .init(seconds: 2), maximumInterval: .init(seconds: 1)) }
            ),
            ("no hour has its minute", { $0.cronSchedule = "60 * * * *" }),
            ("it delays a cron schedule", { ($0.cronSchedule, $0.workflowStartDelay) = ("@daily", .init(seconds: 1)) }),
            (
                "its policies conflict",
                { ($0.workflowIDReusePolicy, $0.workflowIDConflictPolicy) = (.rejectDuplicate, .terminateExisting) }
            ),
        ]
        for _ in 0..<3 {
            let (reason, spoil) = draw.one(of: mistakes)
            var start = start("idle")
            spoil(&start)
            try await send(start, refusedWith: .invalidArgument, because: reason)
        }
        try await send(signalRequest("idle"), refusedWith: .notFound, because: "no run exists")
        try await send(cancellation(), refusedWith: .notFound, because: "no run exists")
    }
}
