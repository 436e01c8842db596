import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralSimulator
import RaftoralTemporalMessages

/// The calls of Raftoral's own API for one workflow id.
class SwiftHandle {
    let id: String
    let client: Exercise
    private var startCount = 0
    /// Of each cancellation and termination.
    static let reason = "no longer needed"

    init(_ id: String, _ client: Exercise) { (self.id, self.client) = (id, client) }

    var namespace: String { client.namespace }
    subscript(other: String) -> SwiftHandle { SwiftHandle(other, client) }

    func check<Value: Equatable>(_ subject: String, _ found: Value, is predicted: Value) throws {
        try client.expect("\(id): \(subject)", found, is: predicted)
    }

    /// The stage ends a wait that takes too long.
    func until(_ isReached: () async throws -> Bool) async throws {
        var pause: UInt64 = 20
        while try await !isReached() {
            try await client.sleep(milliseconds: pause)
            pause = min(2 * pause, 200)
        }
    }

    func request(
        _ input: String, type: String = SwiftHelper.workflowType, version: UInt32 = 1, _ options: RunOptions? = nil
    )
        -> StartWorkflowRequest
    {
        startCount += 1
        // Each further start is meant as another run.
        var options = options
        if startCount > 1, (options?.idReuse ?? .unspecified) == .unspecified {
            options = options ?? RunOptions()
            options?.idReuse = .allow
        }
        return StartWorkflowRequest(
            workflowID: id, type: type, version: version, input: SwiftCase.text(input),
            requestID: "\(id)-\(startCount)",
            namespace: namespace, options: options)
    }

    @discardableResult
    func start(
        _ input: String, type: String = SwiftHelper.workflowType, version: UInt32 = 1, _ options: RunOptions? = nil
    )
        async throws -> StartWorkflowResponse
    {
        try await client.send(request(input, type: type, version: version, options))
    }

    /// Equal signals have the same request id, as equal updates have.
    func signal(_ name: String, _ value: some CustomStringConvertible, run: String = "") async throws {
        try await client.send(
            SignalWorkflowRequest(
                workflowID: id, name: name, value: SwiftCase.json(value), requestID: "\(name)-\(value)",
                namespace: namespace,
                runUUID: run), unless: .notFound)
    }

    func update(_ value: some CustomStringConvertible) async throws -> UpdateWorkflowResponse {
        try await client.send(
            UpdateWorkflowRequest(
                workflowID: id, name: "double", input: SwiftCase.json(value), requestID: "\(value)",
                namespace: namespace))
    }

    func query(_ name: String, run: String = "") async throws -> Payload? {
        try await client.send(QueryWorkflowRequest(workflowID: id, name: name, namespace: namespace, runUUID: run))
            .value
    }

    func cancel(run: String = "", reason: String = SwiftHandle.reason) async throws {
        try await client.send(CancelWorkflowRequest(workflowID: id, reason: reason, namespace: namespace, runUUID: run))
    }

    @discardableResult
    func terminate(run: String = "") async throws -> TerminateWorkflowResponse {
        try await client.send(
            TerminateWorkflowRequest(workflowID: id, reason: Self.reason, namespace: namespace, runUUID: run))
    }

    /// Calls with the same number are repetitions.
    func pause(_ number: Int = 1) async throws {
        try await client.send(
            Temporal.PauseWorkflowExecutionRequest(namespace: namespace, workflowID: id, requestID: "pause-\(number)"))
    }

    func unpause(_ number: Int = 1) async throws {
        try await client.send(
            Temporal.UnpauseWorkflowExecutionRequest(
                namespace: namespace, workflowID: id, requestID: "unpause-\(number)"))
    }

    func expectListed(by filter: String) async throws {
        let request = ListWorkflowsRequest(namespace: namespace, query: "WorkflowId = '\(id)' AND \(filter)")
        try check("the runs with \(filter)", await client.send(request).workflows.count, is: 1)
    }

    func describe(run: String = "") async throws -> DescribeWorkflowResponse {
        try await client.send(DescribeWorkflowRequest(workflowID: id, namespace: namespace, runUUID: run))
    }

    func result(run: String = "") async throws -> GetWorkflowResultResponse {
        try await client.send(GetWorkflowResultRequest(workflowID: id, namespace: namespace, runUUID: run))
    }

    /// Returns when the run exists, and waits for something of this name.
    func awaitPending(_ key: String) async throws {
        try await until {
            let run = try await client.send(
                DescribeWorkflowRequest(workflowID: id, namespace: namespace), unless: .notFound)
            return run?.checkpoints.contains { $0.isPending && $0.key == key } == true
        }
    }

    /// - Parameter failure: nil if the words are the server's.
    @discardableResult
    func expectEnd(_ status: WorkflowStatus, _ value: Payload? = nil, failure: String? = nil, run: String = "")
        async throws
        -> DescribeWorkflowResponse
    {
        let (end, found) = (try await result(run: run), try await describe(run: run))
        try check("the end", end, is: .init(status: status, result: value, failure: failure ?? end.failure))
        try check(
            "the described end", .init(status: found.summary.status, result: found.result, failure: found.failure),
            is: end)
        return found
    }

    /// Waits for the pause of a step, and answers it. The result of a completion is 42.
    func answer(_ name: String, after attemptCount: Int32, cause: String? = "Outage", with answer: String) async throws
    {
        let paused = try await awaitPausedSteps()
        let step = paused.steps[0]
        var predicted = step
        (predicted.activityType, predicted.attemptCount, predicted.isSingleAttempt) = (
            name, attemptCount, attemptCount == 1
        )
        if let cause { (predicted.cause, predicted.isOutcomeUnknown) = (cause, cause == "timeout") }
        if cause == "Outage" {
            (predicted.failureMessage, predicted.deadlineMilliseconds) = ("outage", 0)
            let run = try await describe()
            try check(
                "the open steps", run.openSteps.map { "\($0.key) \($0.attempt) \($0.failure)" },
                is: ["\(name) \(attemptCount) outage"])
            try check("the next key", run.nextIdempotencyKey, is: run.openSteps[0].idempotencyKey)
        }
        try check("the paused steps", paused.steps, is: [predicted])
        try await client.send(
            AnswerStepRequest(
                namespace: namespace, workflowID: id, runUUID: paused.runUUID, activityID: step.activityID,
                pauseID: step.pauseID,
                answer: answer, result: answer == "complete" ? StepResult(data: Array("42".utf8)) : nil))
    }

    func awaitPausedSteps() async throws -> GetPausedStepsResponse {
        var paused = GetPausedStepsResponse()
        try await until {
            paused = try await client.send(GetPausedStepsRequest(namespace: namespace, workflowID: id))
            return !paused.steps.isEmpty
        }
        return paused
    }

    func resume(after cause: StallCause, _ fix: () -> Void) async throws {
        try await until { try await !describe().summary.stalled.isEmpty }
        try check("the cause of the stall", StallCause(reason: await describe().summary.stalled), is: cause)
        fix()
        try await client.send(
            Temporal.UnpauseWorkflowExecutionRequest(namespace: namespace, workflowID: id, requestID: "resume"))
        try check("the stall after its fix", await describe().summary.stalled, is: "")
    }

    /// The queue has the name of the workflow.
    /// The stage ends a wait that takes too long, so the worker polls without a limit.
    var worker: HandPlayedWorker { HandPlayedWorker(client: client, pollCountMax: .max) }

    func takeActivity() async throws -> Exercise.ActivityTask { try await worker.activityTask(from: id) }
}
