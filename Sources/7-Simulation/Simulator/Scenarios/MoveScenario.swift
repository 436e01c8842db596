import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A parent with an activity, a timer and two children is exported from `default`, and imported into a namespace of its own.
/// Between the first read and the hold it gets a signal. One child ends after that, so the parent's history lacks its end.
final class MoveScenario {
    static let rule = "a moved run loses nothing, repeats nothing, and rests while it is held"

    private unowned let script: Script
    private let name: String
    private let source = defaultNamespace
    private var saved: [TransferredRun] = []
    private var fenced: [TransferredRun] = []
    private var record = ImportRecord()
    private var mayRun = false

    private var query: String { "WorkflowType = '\(name)'" }

    private init(_ script: Script) { (self.script, name) = (script, script.name) }

    static func write(_ script: Script) {
        let move = MoveScenario(script)
        move.leave()
        move.undo(in: move.name + "-undone")
        move.arrive()
        move.finish()
    }

    // MARK: - The story

    private func leave() {
        var start = script.client.startRequest(name)
        (start.namespace, start.workflowType, script.namespace) = (source, .init(name: name), source)
        script.call(start)
        script.serveWorkflows(decide)
        for suffix in ["-early", "-late"] { script.wait(for: name + suffix, toBe: .running) }
        export(as: .saved) { self.saved = $0 }
        script.call(self.signal("before", to: self.name))
        hold(name)
        script.call(self.signal("go", to: self.name + "-early"))
        script.wait(for: name + "-early", toBe: .completed)
        hold(name + "-late")
        export(as: .fenced) { self.fenced = $0 }
        // A cluster has each run id once, so the originals have to go first.
        script.call(
            ResolveHeldRunsRequest(namespace: self.source, runs: [self.held(""), self.held("-late")], deletes: true))
        let early = { Temporal.WorkflowExecution(workflowID: self.name + "-early", runID: self.held("-early").runID) }
        script.call(
            Temporal.DeleteWorkflowExecutionRequest(namespace: self.source, workflowExecution: early()),
            repeated: .notFound)
        // The child stays until it has tried once more to report its end.
        script.wait(for: "the deletion of the ended child") { [self] report in
            let request = Temporal.DescribeWorkflowExecutionRequest(namespace: self.source, execution: early())
            script.client.send(request, tolerating: .notFound) { report($0 == nil) }
        }
    }

    private func undo(in namespace: String) {
        begin(in: namespace)
        step { ImportRunsRequest(namespace: namespace, epoch: $0, runs: self.saved) }
        enter(.undoing)
        enter(.discarding, until: .undone)
    }

    private func arrive() {
        begin(in: name)
        script.serveWorkflows { [self] task in
            script.require(mayRun, "a held run has a workflow task")
            return decide(task)
        }
        script.serveActivities(on: name) { [self] task in
            script.require(mayRun, "a held run has an attempt")
            let end = Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: name)
            script.client.send(end, tolerating: .notFound)
        }
        var start = script.client.startRequest("stranger", queue: "nobody")
        start.namespace = name
        script.expectRefusal(of: start, with: .unavailable)
        for isFinal in [false, true, false] {
            step { [self] in
                ImportRunsRequest(namespace: name, epoch: $0, runs: isFinal ? fenced.reversed() : saved)
            } then: { [self] in
                for result in $0.results { script.require(result.outcome != .refused, result.problem) }
            }
        }
        script.expectRefusal(of: self.signal("refused", to: self.name), with: .unavailable)
        step { MarkRunsRequest(namespace: self.name, epoch: $0, runs: [self.held("-late", stage: .failed)]) }
        script.run { self.mayRun = true }
        enter(.releasing, until: .released)
    }

    private func finish() {
        script.call(GetImportRequest(namespace: self.name)) { [self] in
            let counts = [$0.endedCount, $0.heldCount, $0.releasedCount]
            script.require(counts == [1, 1, 1], "the journal counts \(counts) ended, held and released runs")
        }
        script.call(ResolveHeldRunsRequest(namespace: self.name, runs: [self.held("-late")]))
        script.wait(for: name, toBe: .completed)
        script.readHistory(of: name) { [self] events in
            var counts = Self.counted.map { events.count(of: $0) }
            counts.append(events.count { $0.signalName == "before" })
            script.require(counts == [1, 1, 2, 2, 1], "attempts, timers, ends, starts and signals: \(counts)")
        }
        enter(.done)
    }

    private static let counted: [Temporal.EventType] = [
        .activityTaskCompleted, .timerFired, .childWorkflowExecutionCompleted, .childWorkflowExecutionStarted,
    ]

    /// No worker of the source takes the activity. After its end the parent signals the late child, which may still be held.
    private func decide(_ task: ScenarioWorker.WorkflowTask) -> [Temporal.Command.Attributes] {
        let (events, end) = (
            task.events, Temporal.Command.Attributes.completeWorkflowExecutionCommandAttributes(.init())
        )
        guard task.workflowExecution?.workflowID == name else {
            return events.has(.workflowExecutionSignaled) ? [end] : []
        }
        guard events.has(.timerStarted) else {
            let children: [Temporal.Command.Attributes] = ["-early", "-late"].map {
                .startChildWorkflowExecutionCommandAttributes(
                    .init(
                        workflowID: name + $0, workflowType: .init(name: name),
                        workflowTaskTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds)))
            }
            return children + [
                .scheduleActivityTaskCommandAttributes(.init(retried: "a", queue: name)),
                .startTimerCommandAttributes(.init(timerID: "t", startToFireTimeout: .init(milliseconds: 1_000))),
            ]
        }
        if events.has(.activityTaskCompleted), !events.has(.signalExternalWorkflowExecutionInitiated) {
            return [
                .signalExternalWorkflowExecutionCommandAttributes(
                    .init(execution: .init(workflowID: name + "-late"), signalName: "go", childWorkflowOnly: true))
            ]
        }
        return events.has(.timerFired) && events.count(of: .childWorkflowExecutionCompleted) >= 2 ? [end] : []
    }

    // MARK: - Steps

    private func signal(_ text: String, to id: String) -> Temporal.SignalWorkflowExecutionRequest {
        .init(namespace: script.namespace, workflowExecution: .init(workflowID: id), signalName: text, requestID: text)
    }

    private func held(_ suffix: String, stage: HoldStage = .unspecified) -> HeldRun {
        HeldRun(
            workflowID: name + suffix, runID: saved.first { $0.workflowID == name + suffix }?.runID ?? "", stage: stage)
    }

    /// A hold waits for the answers of other shards, and after a recovery for the operator's release.
    private func hold(_ id: String) {
        let request = HoldRunRequest(namespace: source, query: query, workflowID: id, isForced: true)
        script.wait(for: "the hold of \(id)") { [self] report in
            script.client.call(
                HoldRunRequest.methodPath, request, HoldRunRequest.Answer.self,
                expects: { $0.code == .failedPrecondition || $0.message.contains("'raftoral release'") },
                completion: { report((try? $0.get()) != nil) })
        }
    }

    private func export(as stage: HoldStage, _ take: @escaping ([TransferredRun]) -> Void) {
        var (request, runs) = (ExportRunsRequest(namespace: source, query: query), [TransferredRun]())
        script.wait(for: "the export", asking: request) { page in
            for var run in page.runs {
                run.stage = stage
                runs.append(run)
            }
            take(runs)
            request.pageToken = page.nextPageToken
            return page.nextPageToken.isEmpty
        }
    }

    private func register(_ namespace: String) {
        script.call(
            Temporal.RegisterNamespaceRequest(
                namespace: namespace, workflowExecutionRetentionPeriod: Script.forever,
                data: self.script.client.placement),
            repeated: .alreadyExists)
    }

    private func begin(in namespace: String) {
        register(namespace)
        script.call(BeginImportRequest(namespace: namespace, source: self.source, closesNamespace: true)) { [self] in
            (record, script.namespace) = ($0, namespace)
        }
    }

    private func enter(_ phase: ImportPhase, until reached: ImportPhase? = nil) {
        step { UpdateImportRequest(namespace: self.script.namespace, epoch: $0, phase: phase) }
        guard let reached else { return }
        script.wait(for: "the phase \(reached)", asking: GetImportRequest(namespace: self.script.namespace)) {
            $0.phase == reached || $0.id != self.record.id
        }
    }

    /// A late copy of `BeginImport` raises the epoch, or begins another import after this one has ended.
    private func step<Request: MethodRequest>(
        _ request: @escaping (Epoch) -> Request, then check: @escaping (Request.Answer) -> Void = { _ in }
    ) {
        script.wait(for: "the answer to \(Request.methodPath)") { [self] report in
            script.client.send(request(record.epoch), tolerating: .failedPrecondition) { [self] answer in
                answer.map(check)
                guard answer == nil else { return report(true) }
                script.client.send(GetImportRequest(namespace: script.namespace)) { [self] current in
                    record.epoch = current?.epoch ?? record.epoch
                    report(current?.id != record.id)
                }
            }
        }
    }
}
