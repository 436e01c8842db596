import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Resets one run again and again, with each choice of what is applied again.
struct RunResetDrill: RunDrilling {
    private typealias Reset = Temporal.ResetWorkflowExecutionRequest

    let client: Exercise

    func play() async throws {
        try await reapply()
        try await resume()
        try await notePoints()
        let busy = try await started("busy")
        try await busy.poll()
        try await busy.signal()
        let run = try await reset(busy, request(busy, to: busy.completedID), keeping: 0)
        run.predicted += busy.predicted
        try await client.expectRefusal(of: busy.completion(), with: .notFound)
        try await run.checkAll(.running)
    }

    private func request(_ base: DrilledRun, to eventID: Int64) -> Reset {
        .init(
            namespace: namespace, workflowExecution: base.execution, reason: draw.word(),
            workflowTaskFinishEventID: eventID, requestID: draw.word())
    }

    /// - Parameter count: of the predicted events before the reset point.
    private func reset(_ base: DrilledRun, _ request: Reset, keeping count: Int) async throws -> DrilledRun {
        let (run, point) = (DrilledRun(base.id, client), request.workflowTaskFinishEventID)
        (run.request, run.firstRunID) = (base.request, base.firstRunID)
        run.runID = try await client.send(request).runID
        run.predicted = Array(base.predicted.prefix(count))
        let failure = Temporal.Failure(message: request.reason, failureInfo: .resetWorkflowFailureInfo([]))
        run.note(
            .workflowTaskFailed(
                scheduledEventID: point - 2, startedEventID: point - 1, cause: .resetWorkflow,
                failure: failure.encoded(),
                identity: server, baseRunID: base.runID, newRunID: run.runID))
        return run
    }

    private func reapply() async throws {
        let base = try await started("base")
        try await base.upsert()
        let early = try await base.signal()
        let options = base.request
        try await base.upsert()
        let point = base.completedID
        var later: [(isSignal: Bool, event: Temporal.HistoryEvent)] = []
        func feed(_ run: DrilledRun) async throws -> Temporal.SignalWorkflowExecutionRequest {
            let update = try await run.admit(draw.word())
            try await run.handle(update)
            let admission = EventAttributes.workflowExecutionUpdateAdmitted(
                request: update.request?.encoded() ?? [], origin: .reapply)
            let signal = try await run.signal()
            later += [(false, .init(attributes: admission)), (true, run.predicted.last ?? .init())]
            return signal
        }
        let late = try await feed(base)
        var newest = base
        for _ in 1...2 {
            try await newest.end(as: .continuedAsNew)
            newest = try await newest.successor()
            _ = try await feed(newest)
        }
        let cases: [(Temporal.ResetReapplyType, [Temporal.ResetReapplyExcludeType], signals: Bool, updates: Bool)] = [
            (.unspecified, [], true, true), (.allEligible, [.nexus], true, true), (.signal, [], true, false),
            (.none, [], false, false), (.unspecified, [.signal], false, true), (.allEligible, [.update], true, false),
        ]
        for (type, excluded, signals, updates) in cases.shuffled(using: &client.random) {
            let request = changed(request(base, to: point)) {
                ($0.resetReapplyType, $0.resetReapplyExcludeTypes) = (type, excluded)
            }
            let run = try await reset(base, request, keeping: 3)
            try client.expect("a repeated reset", await client.send(request).runID, is: run.runID)
            run.request = options
            run.predicted += later.filter { $0.isSignal ? signals : updates }.map(\.event)
            try await client.send(signals ? late : early)
            try await run.checkAll(.running)
            try await newest.check(.workflowExecutionTerminated(identity: server))
            newest = run
        }
        try client.expect(
            "the run after the base", await base.describe().workflowExtendedInfo?.resetRunID, is: newest.runID)
        try await newest.poll(bringing: [])
        for eventID in [0, 1, 2, point + 1, 999] {
            try await client.expectRefusal(of: request(base, to: eventID), with: .invalidArgument)
        }
    }

    /// The new run has the timer and the waiting update, but not the later cancellation or pause. The operations follow in order.
    private func resume() async throws {
        let base = try await started("resumed")
        try await base.work([timer("open", milliseconds: 900_000)])
        base.note(
            .timerStarted(timerID: "open", startToFireTimeout: .init(seconds: 900), workflowTaskCompletedEventID: 4))
        try await base.signal()
        let cancel = RunCommand.cancelTimerCommandAttributes(.init(timerID: "open"))
        try await base.work([cancel])
        try await base.cancel()
        let update = try await base.admit("waiting")
        try await client.send(Temporal.PauseWorkflowExecutionRequest(namespace: namespace, workflowID: base.id))
        let signal = Temporal.PostResetOperation.SignalWorkflow(
            signalName: draw.word(), input: draw.payloads(), header: draw.header(), links: draw.links())
        let priority = Temporal.Priority(priorityKey: 4, fairnessKey: draw.word()).encoded()
        var request = request(base, to: base.completedID)
        request.identity = draw.word()
        request.postResetOperations = [
            .init(variant: .signalWorkflow(signal)),
            .init(
                variant: .updateWorkflowOptions(
                    .init(workflowExecutionOptions: .init(priority: priority), updateMask: .init(paths: ["priority"])))),
        ]
        let run = try await reset(base, request, keeping: 2)
        run.note(
            .workflowExecutionSignaled(
                signalName: signal.signalName, input: signal.input, identity: request.identity, header: signal.header),
            links: signal.links)
        run.note(.workflowExecutionOptionsUpdated(identity: request.identity, priority: priority))
        run.request.priority = priority
        try await run.poll(bringing: [update])
        try await run.complete([cancel])
        run.note(.timerCanceled(timerID: "open", startedEventID: 5, workflowTaskCompletedEventID: run.completedID))
        try await run.checkAll(.running)
    }

    /// The first task of each build is a reset point.
    private func notePoints() async throws {
        let run = try await started("builds")
        var points: [Temporal.ResetPointInfo] = []
        for build in ["old", "new", "old"] {
            try await run.poll()
            // Both are messages with one number: `lang_used_flags`, and the attempts of local activities.
            let (sdk, metering): ([UInt8], [UInt8]) = ([0x12, 1, 1], [0x68, 2])
            let checksum = build == "old" ? build : ""
            try await run.complete {
                ($0.binaryChecksum, $0.sdkMetadata, $0.meteringMetadata, $0.forceCreateNewWorkflowTask) = (
                    checksum, sdk, metering, true
                )
                if checksum.isEmpty { $0.workerVersionStamp = .init(buildID: build) }
            }
            let event = try await run.history().first { $0.eventID == run.completedID }
            let completed = EventAttributes.workflowTaskCompleted(
                scheduledEventID: run.completedID - 2, startedEventID: run.completedID - 1, identity: "worker",
                binaryChecksum: checksum, workerVersion: .init(buildID: build), sdkMetadata: sdk,
                meteringMetadata: metering)
            try client.expect("a completed task", event?.attributes, is: completed)
            if points.count < 2 {
                points.append(
                    .init(
                        runID: run.runID, firstWorkflowTaskCompletedID: run.completedID, createTime: event?.eventTime,
                        resettable: true, buildID: build))
            }
            let info = try await run.describe().workflowExecutionInfo
            try client.expect("the reset points", info?.autoResetPoints?.points, is: points)
            try client.expect("the last build", info?.mostRecentWorkerVersionStamp?.buildID, is: build)
        }
        let list = Temporal.ListWorkflowExecutionsRequest(namespace: namespace, query: "BuildIds = 'unversioned:new'")
        try client.expect(
            "the runs of a build", await client.send(list).executions.map(\.execution), is: [run.execution])
        try await run.end(as: .continuedAsNew)
        try client.expect(
            "the inherited points", await run.successor().describe().workflowExecutionInfo?.autoResetPoints?.points,
            is: points)
        let next = try await reset(run, request(run, to: 7), keeping: 0)
        try client.expect(
            "the points before a reset", await next.describe().workflowExecutionInfo?.autoResetPoints?.points,
            is: [points[0]])
    }
}
