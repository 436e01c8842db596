import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// A parent with an activity, a timer and two children is exported from `default`, and imported into a namespace of its own.
/// Between the first read and the hold it gets a signal. One child ends after that, so the parent's history lacks its end.
final class MoveExercise {
    private let source: Exercise
    private let name: String
    private var saved: [TransferredRun] = []
    private var mayRun = false

    private var query: String { "WorkflowType = '\(name)'" }

    init(_ client: Exercise) {
        source = client
        name = client.name
    }

    func play() async throws {
        let fenced = try await leave()
        try await undo(Import(into: source.addPartner(name + "-undone")))
        let arrival = try await Import(into: source.addPartner(name))
        try await arrive(fenced, by: arrival)
        try await finish(arrival)
    }

    /// Returns the runs as they are after their holds.
    private func leave() async throws -> [TransferredRun] {
        try await source.send(source.startRequest(name))
        source.serveWorkflows { [self] _, task in task.completion(decide(task)) }
        for suffix in ["-early", "-late"] { try await source.wait(forWorkflow: name + suffix, toBe: .running) }
        saved = try await export(as: .saved)
        try await source.signal(name, "before")
        try await hold(name)
        try await source.signal(name + "-early", "go")
        try await source.wait(forWorkflow: name + "-early", toBe: .completed)
        try await hold(name + "-late")
        let fenced = try await export(as: .fenced)
        // A cluster has each run id once, so the originals have to go first.
        try await source.send(
            ResolveHeldRunsRequest(namespace: source.namespace, runs: [held(""), held("-late")], deletes: true))
        let early = Temporal.WorkflowExecution(workflowID: name + "-early", runID: held("-early").runID)
        try await source.send(
            Temporal.DeleteWorkflowExecutionRequest(namespace: source.namespace, workflowExecution: early),
            unless: .notFound)
        // The child stays until it has tried once more to report its end.
        try await source.wait(for: "the deletion of the ended child") {
            try await source.describe(early.workflowID, runID: early.runID) == nil
        }
        return fenced
    }

    private func undo(_ undone: Import) async throws {
        try await undone.add(saved)
        try await undone.enter(.undoing)
        try await undone.enter(.discarding, until: .undone)
    }

    private func arrive(_ fenced: [TransferredRun], by arrival: Import) async throws {
        let target = arrival.client
        target.serveWorkflows { [self] _, task in
            try target.require(mayRun, "a held run has a workflow task")
            return task.completion(decide(task))
        }
        target.serveActivities { [self] task in
            try target.require(mayRun, "a held run has an attempt")
            try await target.complete(task)
        }
        var start = target.startRequest("stranger")
        start.taskQueue = .init(name: "nobody")
        try await target.expectRefusal(of: start, with: .unavailable)
        for runs in [saved, fenced.reversed(), saved] {
            for result in try await arrival.add(runs)?.results ?? [] {
                try target.require(result.outcome != .refused, result.problem)
            }
        }
        let signal = Temporal.SignalWorkflowExecutionRequest(
            namespace: name, workflowExecution: .init(workflowID: name), signalName: "refused", requestID: "refused")
        try await target.expectRefusal(of: signal, with: .unavailable)
        try await arrival.send { MarkRunsRequest(namespace: name, epoch: $0, runs: [held("-late", stage: .failed)]) }
        mayRun = true
        try await arrival.enter(.releasing, until: .released)
    }

    private func finish(_ arrival: Import) async throws {
        let target = arrival.client
        let journal = try await target.send(GetImportRequest(namespace: name))
        try target.expect(
            "the ended, held and released runs of the journal",
            [journal.endedCount, journal.heldCount, journal.releasedCount], is: [1, 1, 1])
        try await target.send(ResolveHeldRunsRequest(namespace: name, runs: [held("-late")]))
        try await target.wait(forWorkflow: name, toBe: .completed)
        let events = try await target.readHistory(of: name)
        let counts = Self.counted.map { events.count(of: $0) } + [events.count { $0.signalName == "before" }]
        try target.expect("the attempts, timers, ends, starts and signals", counts, is: [1, 1, 2, 2, 1])
        try await arrival.enter(.done)
    }

    private static let counted: [Temporal.EventType] = [
        .activityTaskCompleted, .timerFired, .childWorkflowExecutionCompleted, .childWorkflowExecutionStarted,
    ]

    /// No worker of the source takes the activity. After its end the parent signals the late child, which may still be held.
    private func decide(_ task: Exercise.WorkflowTask) -> [Temporal.Command.Attributes] {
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
                        workflowTaskTimeout: Exercise.taskTimeout))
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

    private func held(_ suffix: String, stage: HoldStage = .unspecified) -> HeldRun {
        HeldRun(
            workflowID: name + suffix, runID: saved.first { $0.workflowID == name + suffix }?.runID ?? "", stage: stage)
    }

    /// A hold waits for the answers of other shards, and after a recovery for the operator's release.
    private func hold(_ id: String) async throws {
        let request = HoldRunRequest(namespace: source.namespace, query: query, workflowID: id, isForced: true)
        try await source.wait(for: "the hold of \(id)") {
            let result = try await source.call(request) {
                $0.code == .failedPrecondition || $0.message.contains("'raftoral release'")
            }
            return (try? result.get()) != nil
        }
    }

    private func export(as stage: HoldStage) async throws -> [TransferredRun] {
        var request = ExportRunsRequest(namespace: source.namespace, query: query)
        var runs: [TransferredRun] = []
        try await source.wait(for: "the export") {
            guard let page = try await source.send(request, unless: .notFound) else { return false }
            runs += page.runs
            request.pageToken = page.nextPageToken
            return page.nextPageToken.isEmpty
        }
        for index in runs.indices { runs[index].stage = stage }
        return runs
    }
}

/// An import into a new namespace, which stays closed until the import releases its runs.
private final class Import {
    let client: Exercise
    private var record: ImportRecord

    init(into client: Exercise) async throws {
        self.client = client
        try await client.createNamespace()
        record = try await client.send(
            BeginImportRequest(namespace: client.namespace, source: defaultNamespace, closesNamespace: true))
    }

    @discardableResult
    func add(_ runs: [TransferredRun]) async throws -> ImportRunsRequest.Answer? {
        try await send { ImportRunsRequest(namespace: client.namespace, epoch: $0, runs: runs) }
    }

    func enter(_ phase: ImportPhase, until reached: ImportPhase? = nil) async throws {
        try await send { UpdateImportRequest(namespace: client.namespace, epoch: $0, phase: phase) }
        guard let reached else { return }
        try await client.wait(for: "the phase \(reached)") {
            let current = try await client.send(GetImportRequest(namespace: client.namespace), unless: .notFound)
            return current.map { $0.phase == reached || $0.id != record.id } ?? false
        }
    }

    /// A late copy of `BeginImport` raises the epoch, or begins another import after this one has ended. In that case, the result is nil.
    @discardableResult
    func send<Request: MethodRequest>(_ request: (Epoch) -> Request) async throws -> Request.Answer? {
        var response: Request.Answer?
        try await client.wait(for: "the answer to \(Request.methodPath)") {
            response = try await client.send(request(record.epoch), unless: .failedPrecondition)
            guard response == nil else { return true }
            let current = try await client.send(GetImportRequest(namespace: client.namespace))
            record.epoch = current.epoch
            return current.id != record.id
        }
        return response
    }
}
