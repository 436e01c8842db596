import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

// A story brings a workflow into a state, by moves such as "begin a b, complete a, fail b, raise b". Each workflow and each
// activity has its own task queue, so a poll gets the task that its move means.
extension OperatorDrill {
    /// Returns the run id.
    @discardableResult
    func start(
        _ id: String, type: String = "Order", _ story: String = "",
        change: (inout Temporal.StartWorkflowExecutionRequest) -> Void = { _ in }
    ) async throws -> String {
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: namespace, workflowID: id, workflowType: .init(name: type), taskQueue: .init(name: id),
            workflowTaskTimeout: .init(seconds: 120), requestID: "\(client.random.next())")
        change(&request)
        let runID = try await client.send(request).runID
        try await tell(id, story)
        return runID
    }

    func tell(_ id: String, _ story: String) async throws {
        for move in story.split(separator: ",") {
            let words = move.split(separator: " ").map(String.init)
            try await make(words[0], Array(words.dropFirst()), in: id)
        }
    }

    /// The task of a move is due at once, so the first poll has to bring it.
    var worker: HandPlayedWorker { HandPlayedWorker(client: client, identity: "worker", retriesErrors: false) }

    func attempt(_ id: String, _ step: String) async throws -> Exercise.ActivityTask {
        try await worker.activityTask(from: "\(id)/\(step)")
    }

    func failure(of step: String, _ info: Temporal.ApplicationFailureInfo = .init(type: "Down")) -> [UInt8] {
        Temporal.Failure(message: "\(step) has no answer", failureInfo: .applicationFailureInfo(info)).encoded()
    }

    private func make(_ move: String, _ names: [String], in id: String) async throws {
        let name = names.first ?? "code"
        func fail(_ info: Temporal.ApplicationFailureInfo) async throws {
            try await worker.report(
                .failed, attempt(id, name), failure(of: name, info), details: Temporal.payloads(text: "progress"))
        }
        func failTask(_ cause: Temporal.WorkflowTaskFailedCause, _ failure: [UInt8]) async throws {
            try await worker.fail(worker.workflowTask(from: id), cause, failure)
        }
        switch move {
        case "child": try await make(name, Array(names.dropFirst()), in: id + "-child")
        // The workflow's code.
        case "begin": try await worker.decide(id, names.map { command(beginning: $0, in: id) })
        case "build": try await worker.decide(id) { $0.workerVersionStamp = .init(buildID: name) }
        case "return":
            try await worker.decide(
                id, [.completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: name)))])
        case "raise":
            try await worker.decide(id, [.failWorkflowExecutionCommandAttributes(.init(failure: failure(of: name)))])
        case "decline":
            try await worker.decide(
                id,
                [.failWorkflowExecutionCommandAttributes(.init(failure: failure(of: name, .init(nonRetryable: true))))])
        case "continue": try await worker.decide(id, [.continueAsNewWorkflowExecutionCommandAttributes(.init())])
        case "cancelFirst":
            try await worker.decide(id, [.requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: 5))])
        case "hang": _ = try await worker.workflowTask(from: id)
        case "crash": try await failTask(.workflowWorkerUnhandledFailure, failure(of: name, .init(type: "Bug")))
        case "overflow": try await failTask(.grpcMessageTooLarge, [])
        case "diverge":
            try await failTask(
                .nonDeterministicError,
                Temporal.Failure(message: "[TMPRL1100] type of scheduled event '\(name)'").encoded())
        // An attempt of an activity. Without a delay of its own, a failure ends the activity.
        case "take": _ = try await attempt(id, name)
        case "complete": try await worker.report(.completed, attempt(id, name))
        case "fail": try await fail(.init(type: "Down"))
        case "refuse": try await fail(.init(type: "Declined", nonRetryable: true))
        case "retry": try await fail(.init(type: "Down", nextRetryDelay: .init(milliseconds: 1)))
        case "retryLater": try await fail(.init(type: "Down", nextRetryDelay: .init(seconds: 900)))
        case "pollLater": try await fail(.init(type: "Down", nextRetryDelay: .init(seconds: 900), category: 1))
        // Clients and operators.
        case "signal": try await client.signal(id, name)
        case "terminate": try await client.terminate(id)
        case "cancel":
            try await client.send(
                Temporal.RequestCancelWorkflowExecutionRequest(
                    namespace: namespace, workflowExecution: .init(workflowID: id)))
        case "pause" where names.isEmpty:
            try await client.send(Temporal.PauseWorkflowExecutionRequest(namespace: namespace, workflowID: id))
        case "pause":
            try await client.send(
                Temporal.PauseActivityExecutionRequest(namespace: namespace, workflowID: id, activityID: "id-\(name)"))
        case "dismiss": try await client.send(DismissFailureRequest(namespace: namespace, workflowID: id, reason: name))
        default: preconditionFailure("a story has the unknown move '\(move)'")
        }
    }

    /// `hour`, `day` and `moment` are timers. The activities `once`, `oncePausing` and `onceFailing` have a single attempt,
    /// `pausing` chooses to pause, `read` only reads, and `undo` compensates for `a`.
    private func command(beginning name: String, in id: String) -> Temporal.Command.Attributes {
        let timerSeconds: [String: Int64] = ["moment": 2, "hour": 3_600, "day": 86_400]
        if let seconds = timerSeconds[name] {
            return .startTimerCommandAttributes(.init(timerID: name, startToFireTimeout: .init(seconds: seconds)))
        }
        if name == "child" || name == "abandonedChild" {
            return .startChildWorkflowExecutionCommandAttributes(
                .init(
                    workflowID: id + "-child", workflowType: .init(name: "Part"), taskQueue: .init(name: id + "-child"),
                    parentClosePolicy: name == "child" ? .terminate : .abandon)
            )
        }
        var step = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "id-\(name)", activityType: .init(name: name), taskQueue: .init(name: "\(id)/\(name)"),
            input: Temporal.payloads(text: name),
            scheduleToCloseTimeout: .init(seconds: 3_600), startToCloseTimeout: .init(seconds: 600),
            retryPolicy: .init(initialInterval: .init(seconds: 7_200), maximumAttempts: name.hasPrefix("once") ? 1 : 9))
        let choices: [String: OnMaxAttempts] = ["pausing": .pause, "oncePausing": .pause, "onceFailing": .fail]
        if let choice = choices[name] { step.retryPolicy?.nonRetryableErrorTypes = [choice.errorType] }
        if name == "read" { step.retryPolicy?.nonRetryableErrorTypes = [SDKName.readOnlyEntry] }
        if name == "undo" {
            step.activityID = "undo a#1"
            step.input = Temporal.Payloads(payloads: [.init(metadata: ["undoes": Array("id-a".utf8)])]).encoded()
        }
        return .scheduleActivityTaskCommandAttributes(step)
    }
}
