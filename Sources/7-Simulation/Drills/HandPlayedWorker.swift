import RaftoralBase
import RaftoralProtobuf
import RaftoralSimulator
import RaftoralTemporalMessages
import RaftoralTransport

/// The worker of all drills. It makes one call at a time, when the drill says so. A missing task or a refused response is a finding.
struct HandPlayedWorker {
    typealias Completion = Temporal.RespondWorkflowTaskCompletedRequest

    enum Report { case completed, failed, canceled }

    let client: Exercise
    var identity = ""
    /// The encoded deployment options, which are empty for a worker without a version.
    var deployment: [UInt8] = []
    /// One of so many polls has to bring the task.
    var pollCountMax = 1
    /// False if even a transient error of a poll is a finding.
    var retriesErrors = true

    func named(_ identity: String) -> HandPlayedWorker {
        var other = self
        other.identity = identity
        return other
    }

    func poll<Request: MethodRequest>(_ request: Request, until isFull: (Request.Answer) -> Bool) async throws
        -> Request.Answer
    {
        for _ in 0..<pollCountMax {
            let response = try await client.call(request, isPoll: true) { _ in !retriesErrors }.get()
            if isFull(response) { return response }
        }
        try client.report("nothing answers \(request)")
        throw Exercise.Over()
    }

    // MARK: - Workflow tasks

    func workflowTask(from queue: String) async throws -> Exercise.WorkflowTask {
        try await poll(client.workflowPoll(queue, by: identity, deployment: deployment)) { !$0.taskToken.isEmpty }
    }

    @discardableResult
    func complete(
        _ task: Exercise.WorkflowTask, _ commands: [Temporal.Command.Attributes] = [],
        _ amend: (inout Completion) -> Void = { _ in }
    ) async throws -> Completion.Answer {
        var completion = client.completion(of: task, commands, by: identity)
        amend(&completion)
        return try await client.send(completion)
    }

    /// Takes the next workflow task of the queue, completes it, and returns it.
    @discardableResult
    func decide(
        _ queue: String, _ commands: [Temporal.Command.Attributes] = [],
        _ amend: (inout Completion) -> Void = { _ in }
    ) async throws -> Exercise.WorkflowTask {
        let task = try await workflowTask(from: queue)
        try await complete(task, commands, amend)
        return task
    }

    func fail(_ task: Exercise.WorkflowTask, _ cause: Temporal.WorkflowTaskFailedCause, _ failure: [UInt8]) async throws
    {
        try await client.send(
            Temporal.RespondWorkflowTaskFailedRequest(
                taskToken: task.taskToken, cause: cause, failure: failure, identity: identity,
                namespace: client.namespace))
    }

    // MARK: - Activity tasks

    func activityTask(from queue: String, rate: Double? = nil) async throws -> Exercise.ActivityTask {
        let request = client.activityPoll(queue, by: identity, rate: rate, deployment: deployment)
        return try await poll(request) { !$0.taskToken.isEmpty }
    }

    func beat(_ task: Exercise.ActivityTask, _ details: [UInt8], byID: Bool) async throws
        -> Temporal.RecordActivityTaskHeartbeatResponse
    {
        guard byID else {
            return try await client.send(
                Temporal.RecordActivityTaskHeartbeatRequest(
                    taskToken: task.taskToken, details: details, namespace: client.namespace))
        }
        let run = names(task)
        let answer = try await client.send(
            Temporal.RecordActivityTaskHeartbeatByIdRequest(
                namespace: client.namespace, workflowID: run.workflowID, runID: run.runID, activityID: task.activityID,
                details: details))
        return .init(
            cancelRequested: answer.cancelRequested, activityPaused: answer.activityPaused,
            activityReset: answer.activityReset)
    }

    /// Ends an attempt, and predicts the code of the response.
    /// - Parameter content: the result, the failure, or the details of the cancellation.
    func report(
        _ report: Report, _ task: Exercise.ActivityTask, _ content: [UInt8] = [], details: [UInt8] = [],
        byID: Bool = false, gets code: GRPCCode = .ok
    ) async throws {
        func send(_ request: some MethodRequest) async throws {
            guard code == .ok else { return try await client.expectRefusal(of: request, with: code) }
            try await client.send(request)
        }
        let (namespace, token, run, id) = (client.namespace, task.taskToken, names(task), task.activityID)
        switch (report, byID) {
        case (.completed, false):
            try await send(
                Temporal.RespondActivityTaskCompletedRequest(
                    taskToken: token, result: content, identity: identity, namespace: namespace))
        case (.failed, false):
            try await send(
                Temporal.RespondActivityTaskFailedRequest(
                    taskToken: token, failure: content, identity: identity, namespace: namespace,
                    lastHeartbeatDetails: details))
        case (.canceled, false):
            try await send(
                Temporal.RespondActivityTaskCanceledRequest(
                    taskToken: token, details: content, identity: identity, namespace: namespace))
        case (.completed, true):
            try await send(
                Temporal.RespondActivityTaskCompletedByIdRequest(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, activityID: id, result: content,
                    identity: identity))
        case (.failed, true):
            try await send(
                Temporal.RespondActivityTaskFailedByIdRequest(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, activityID: id,
                    failure: content, identity: identity, lastHeartbeatDetails: details))
        case (.canceled, true):
            try await send(
                Temporal.RespondActivityTaskCanceledByIdRequest(
                    namespace: namespace, workflowID: run.workflowID, runID: run.runID, activityID: id,
                    details: content, identity: identity))
        }
    }

    private func names(_ task: Exercise.ActivityTask) -> Temporal.WorkflowExecution {
        var run = task.workflowExecution ?? .init()
        run.runID = client.pick("", run.runID + task.activityRunID)
        return run
    }
}
