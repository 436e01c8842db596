import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// An activity fails again and again. An operator pauses it, changes and resets it at random, and ends the pause.
final class ControlExercise {
    private let client: Exercise
    /// Empty for a standalone activity.
    private let workflowID: String
    private let original: ActivityModel.Options
    private var highestAttempt: Int32 = 0
    /// What the activity was at the end of its pause.
    private var released: ActivityModel?

    init(_ client: Exercise) {
        self.client = client
        workflowID = client.pick(client.name, "")
        original = .init(client.name, .forever, nil)
    }

    func play() async throws {
        let (namespace, name) = (client.namespace, client.name)
        if workflowID.isEmpty {
            try await client.send(client.activityRequest(name))
        } else {
            try await client.send(client.startRequest(name))
            client.serveWorkflows(scheduling: { _ in [.init(retried: name, queue: name)] })
        }
        for queue in [name, name + "-other"] {
            client.serveActivities(on: queue) { try await self.work($0, from: queue) }
        }
        try await client.wait(for: "its second attempt") { highestAttempt >= 2 }
        let pause = Temporal.PauseActivityExecutionRequest(
            namespace: namespace, workflowID: workflowID, activityID: name, requestID: "pause")
        try await client.send(pause)
        try await client.wait(for: "the pause") { try await read()?.isPaused == true }
        guard var model = try await read() else { return try client.report("the paused activity is gone") }
        try client.expect("the options", model.options, is: original)
        for number in 0..<4 {
            let control = try await change(&model, requestID: "change-\(number)")
            try await client.sleep(milliseconds: client.pick(1, 300))
            try client.expect("the activity after \(control)", await read(), is: model)
        }
        released = model
        // A repetition may come after the end of the activity.
        try await client.send(
            Temporal.UnpauseActivityExecutionRequest(
                namespace: namespace, workflowID: workflowID, activityID: name, requestID: "unpause"), unless: .notFound
        )
        try await client.send(pause, unless: .notFound)
        try await client.wait(for: "its completion") {
            if workflowID.isEmpty { return try await client.describeActivity(name)?.status == .completed }
            return try await client.describe(name)?.workflowExecutionInfo?.status == .completed
        }
    }

    private func work(_ task: Exercise.ActivityTask, from queue: String) async throws {
        highestAttempt = max(highestAttempt, task.attempt)
        guard let released else {
            try client.require(queue == client.name, "a worker gets the paused activity")
            _ = try await client.heartbeat(task)
            return try await client.fail(task)
        }
        // Under faults, the task may be from before the pause, or follow a lost one.
        if client.isCalm {
            try client.expect(
                "the options of the task", .init(queue, task.startToCloseTimeout, task.retryPolicy),
                is: released.options)
            try client.expect("the attempt", task.attempt, is: released.attempt)
            try client.expect("the heartbeat details", Temporal.text(of: task.heartbeatDetails), is: released.details)
        }
        if queue == released.options.queue { try await client.complete(task) }
    }

    /// Returns a description of the call.
    private func change(_ model: inout ActivityModel, requestID: String) async throws -> String {
        guard client.pick(true, true, false) else {
            let reset = Temporal.ResetActivityExecutionRequest(
                namespace: client.namespace, workflowID: workflowID, activityID: client.name, keepPaused: true,
                restoreOriginalOptions: client.pick(true, false, false), requestID: requestID,
                resetHeartbeat: client.pick(true, false))
            model.apply(reset, original: original)
            try await client.send(reset)
            return "\(reset)"
        }
        var update = Temporal.UpdateActivityExecutionOptionsRequest(
            namespace: client.namespace, workflowID: workflowID, activityID: client.name, requestID: requestID)
        let paths = ["task_queue.name", "start_to_close_timeout", "retry_policy.maximum_attempts"].filter { _ in
            client.pick(true, false)
        }
        update.restoreOriginal = paths.isEmpty
        if !paths.isEmpty {
            update.updateMask = .init(paths: paths)
            update.activityOptions = .init(
                taskQueue: .init(name: client.name + "-other"),
                startToCloseTimeout: .init(seconds: client.pick(7, 8, 9) * 86_400),
                retryPolicy: .init(maximumAttempts: client.pick(7_000, 8_000, 9_000)))
        }
        model.apply(update, original: original)
        try await client.send(update)
        return "an update of \(paths)"
    }

    private func read() async throws -> ActivityModel? {
        if workflowID.isEmpty { return try await client.describeActivity(client.name).map(ActivityModel.init) }
        return try await client.describe(workflowID)?.pendingActivities.first.map(ActivityModel.init)
    }
}
