import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages

/// A batch job selects all runs but one, by a list or by a filter. It acts once on each of them, and counts that.
struct JobExercise {
    private typealias Operation = Temporal.StartBatchOperationRequest.Operation
    private typealias Description = Temporal.DescribeWorkflowExecutionResponse

    private let client: Exercise
    private let chosen: [String]
    private let spared: String

    init(_ client: Exercise) {
        self.client = client
        chosen = (0..<client.pick(2, 3, 5)).map { "\(client.name)-\($0)" }
        spared = client.name
    }

    private var ids: [String] { chosen + [spared] }

    func playChange() async throws {
        let priority = Temporal.Priority(priorityKey: 2).encoded()
        let isUnpaused = { (run: Description) in run.pendingActivities.first?.paused == false }
        let jobs: [(Operation, hasActed: (Description) -> Bool)] = [
            (.cancellationOperation(.init()), { $0.workflowExtendedInfo?.cancelRequested == true }),
            (
                .resetOperation(.init(options: .init(target: .firstWorkflowTask([])))),
                { $0.workflowExecutionInfo?.execution?.runID != $0.workflowExecutionInfo?.firstRunID }
            ),
            (
                .updateWorkflowOptionsOperation(
                    .init(workflowExecutionOptions: .init(priority: priority), updateMask: .init(paths: ["priority"]))),
                { $0.workflowExecutionInfo?.priority == priority }
            ),
            (.unpauseActivitiesOperation(.init(activity: .matchAll(true))), isUnpaused),
            (.resetActivitiesOperation(.init(activity: .type("work"))), isUnpaused),
            (
                .updateActivityOptionsOperation(
                    .init(
                        activity: .matchAll(true), activityOptions: .init(taskQueue: .init(name: "moved")),
                        updateMask: .init(paths: ["task_queue.name"]))),
                { $0.pendingActivities.first?.activityOptions?.taskQueue?.name == "moved" }
            ),
        ]
        guard let (operation, hasActed) = client.random.pick(jobs) else { return }
        client.serveWorkflows(scheduling: { _ in [.init(retried: "work", queue: client.name)] })
        for id in ids { try await client.send(client.startRequest(id)) }
        for id in ids {
            try await client.wait(for: "the activity of \(id)") {
                try await client.describe(id).map(isUnpaused) == true
            }
            try await client.send(
                Temporal.PauseActivityExecutionRequest(
                    namespace: client.namespace, workflowID: id, activityID: "work", requestID: "pause"))
        }
        try await run(request(operation))
        for id in ids {
            try client.expect(
                "the effect of \(operation) on \(id)", await client.describe(id).map(hasActed), is: id != spared)
        }
        try await client.discard(ids)
    }

    /// Each signal has the name of the job's caller.
    func playSignal() async throws {
        client.principal = "shop"
        for id in ids { try await client.send(client.startRequest(id)) }
        client.principal = "operator"
        let input = Temporal.payloads(text: "news")
        try await run(request(.signalOperation(.init(signal: "batch", input: input))))
        for id in ids {
            let page = try await client.send(
                Temporal.GetWorkflowExecutionHistoryRequest(
                    namespace: client.namespace, execution: .init(workflowID: id)))
            let events = Temporal.events(of: page.history)
            try client.expect(
                "the signals of \(id)", events.compactMap(\.signalName), is: id == spared ? [] : ["batch"])
            for (event, name) in zip(events, ["shop", "shop", "operator"]) {
                try client.require(
                    RaftoralEngine.EventLog(page.history)?.event(event.eventID)?.principal
                        == Principals.encode(type: "token", name: name),
                    "event \(event.eventID) of \(id) is not by \(name)")
                guard case .workflowExecutionSignaledEventAttributes(let signal) = event.attributes else { continue }
                try client.expect("the input of the signal", signal.input, is: input)
            }
        }
        try await client.discard(ids)
    }

    /// The job follows workflows that time out and are retried meanwhile.
    func playEnd() async throws {
        for id in ids {
            var start = client.startRequest(id)
            start.workflowRunTimeout = id == spared ? nil : .init(seconds: 1)
            start.retryPolicy = .init(initialInterval: .init(milliseconds: 100))
            try await client.send(start)
        }
        // A late copy of a start would bring a deleted workflow back.
        let deletes = client.doubtCount == 0 && client.pick(true, false)
        try await run(request(deletes ? .deletionOperation(.init()) : .terminationOperation(.init())))
        try client.expect("the open runs", await client.list("ExecutionStatus = 'Running'"), is: [spared])
        try await client.wait(for: "the terminated runs", toBe: deletes ? [] : chosen) {
            try await client.list("ExecutionStatus = 'Terminated'")
        }
        try await client.discard([spared])
    }

    func playActivities() async throws {
        let (operation, status): (Operation, Temporal.ActivityExecutionStatus?) = client.pick(
            (.cancelActivitiesOperation(.init()), .canceled), (.terminateActivitiesOperation(.init()), .terminated),
            (.deleteActivitiesOperation(.init()), nil))
        var runIDs: [String] = []
        for id in ids { runIDs.append(try await client.send(client.activityRequest(id)).runID) }
        var job = request(operation, idName: "ActivityId")
        job.targetExecutions = job.executions.map { .init(type: .activity, businessID: $0.workflowID) }
        job.executions = []
        try await run(job)
        for (id, runID) in zip(ids, runIDs) {
            try client.expect(
                id, await client.describeActivity(id, runID: runID)?.status, is: id == spared ? .running : status)
        }
        try await client.send(
            Temporal.TerminateActivityExecutionRequest(
                namespace: client.namespace, activityID: spared, requestID: "end"))
    }

    /// A stopped job has failed, and has changed only the runs that it counts.
    func playStop() async throws {
        for id in ids { try await client.send(client.startRequest(id)) }
        var request = request(.cancellationOperation(.init()))
        request.maxOperationsPerSecond = 2
        try await client.send(request)
        try await client.sleep(milliseconds: client.random.draw(1...700))
        let stop = Temporal.StopBatchOperationRequest(
            namespace: client.namespace, jobID: client.name, reason: "mistake")
        let isStopped = try await client.send(stop, unless: .notFound) != nil
        let job = try await describe()
        try client.require(isStopped ? job.state == .failed : job.state != .running, "the stopped job is \(job.state)")
        try await client.sleep(milliseconds: 1_000)
        var count: Int64 = 0
        for id in ids where try await client.describe(id)?.workflowExtendedInfo?.cancelRequested == true { count += 1 }
        try client.expect("the count of the stopped job", job.completeOperationCount, is: count)
        try await client.discard(ids)
    }

    private func request(_ operation: Operation, idName: String = "WorkflowId") -> Temporal.StartBatchOperationRequest {
        let isListed = client.pick(true, false)
        return .init(
            namespace: client.namespace,
            visibilityQuery: isListed ? "" : "\(idName) STARTS_WITH '\(client.name)-' AND ExecutionStatus = 'Running'",
            jobID: client.name, reason: "exercise", executions: isListed ? chosen.map { .init(workflowID: $0) } : [],
            maxOperationsPerSecond: client.pick(0, 2, 3), operation: operation)
    }

    private func describe() async throws -> Temporal.DescribeBatchOperationResponse {
        try await client.send(Temporal.DescribeBatchOperationRequest(namespace: client.namespace, jobID: client.name))
    }

    private func run(_ request: Temporal.StartBatchOperationRequest) async throws {
        let begin = client.now
        try await client.send(request)
        var job = Temporal.DescribeBatchOperationResponse()
        try await client.wait(for: "the end of the job", calmSeconds: 15) {
            job = try await describe()
            return job.state != .running
        }
        let count = Int64(chosen.count)
        try client.expect("the job", "\(job.state) \(job.reason)", is: "completed \(request.reason)")
        try client.expect(
            "all, done and failed runs",
            [job.totalOperationCount, job.completeOperationCount, job.failureOperationCount], is: [count, count, 0])
        // The runs of the first second may go at once.
        let rate = request.maxOperationsPerSecond
        let allowed = rate * (1 + Float(client.now - begin) / 900_000_000)
        try client.require(
            rate == 0 || !client.isCalm || client.isSpread || Float(count) <= allowed,
            "the job exceeds its rate of \(rate)")
    }
}
