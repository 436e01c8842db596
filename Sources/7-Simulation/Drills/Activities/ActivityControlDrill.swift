import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Uses each flag, option and selector of the controls in a state in which it makes a difference.
struct ActivityControlDrill {
    private let client: Exercise
    private let activities: ControlledActivities

    init(_ client: Exercise, _ form: ControlledActivities.Form) {
        self.client = client
        activities = ControlledActivities(client, form)
    }

    func play() async throws {
        try await activities.start()
        let parts = [
            useFlags, changeOptions, interruptAttempts, repeatRequests,
            activities.form == .bySelector ? select : refuse,
        ]
        for part in parts.shuffled(using: &client.random) { try await part() }
        try await take()
    }

    /// Ends any wait first.
    private func take() async throws {
        if activities.all[0].due != nil { try await activities.pause() }
        if activities.all[0].pause != nil { try await activities.unpause() }
        try await activities.take()
    }

    private func failAttempt() async throws {
        try await take()
        try await activities.fail()
    }

    private func useFlags() async throws {
        try await failAttempt()
        try await activities.update(["task_queue.name", "heartbeat_timeout"])
        for flag: ActivityForecast.Flag in activities.form == .bySelector
            ? [.jitter, .attempts, .heartbeat] : [.jitter]
        {
            try await activities.pause()
            try await activities.unpause(flag)
            try await failAttempt()
        }
        for flag: ActivityForecast.Flag in [.keepPaused, .heartbeat, .jitter, .restore] {
            try await activities.pause()
            try await activities.reset(flag)
            try await failAttempt()
        }
    }

    private func changeOptions() async throws {
        try await failAttempt()
        let paths = ActivityForecast.Options.paths + ["retry_policy", "priority"]
        // Both spellings are tried in workflows.
        for path in paths.shuffled(using: &client.random).prefix(activities.form == .standalone ? 3 : paths.count) {
            try await activities.update([path])
        }
        try await activities.reset(.keepPaused)
        try await activities.update(["task_queue.name"])
        try await failAttempt()
        let optional = [
            "schedule_to_close_timeout", "heartbeat_timeout", "priority", "retry_policy.maximum_attempts",
            "retry_policy.non_retryable_error_types",
        ]
        try await activities.update(optional, unsets: true)
        try await activities.update([])
    }

    private func interruptAttempts() async throws {
        try await take()
        try await activities.pause()
        try await activities.beat()
        try await activities.unpause()
        try await activities.beat()
        try await activities.pause()
        try await activities.fail(withDetails: false)
        for flag: ActivityForecast.Flag in [.heartbeat, .keepPaused] {
            try await take()
            try await activities.reset(flag)
            try await activities.beat()
            try await activities.fail(withDetails: false)
        }
    }

    /// Other calls come between a request and its repetition.
    private func repeatRequests() async throws {
        for round in 1...2 {
            try await failAttempt()
            activities.requestID = "same"
            try await activities.update(["start_to_close_timeout"])
            try await activities.reset()
            try await activities.pause()
            activities.requestID = nil
            if round == 2 || activities.form != .standalone { try await activities.pause() }
            activities.requestID = "same"
            try await activities.unpause()
            activities.requestID = nil
        }
    }

    private func select() async throws {
        try await failAttempt()
        try await activities.unpause(.attempts, .heartbeat)
        for selector: ControlledActivities.Selector in [.all, .type, .id] {
            activities.selector = .type
            try await activities.pause()
            activities.selector = .all
            try await activities.update(["heartbeat_timeout"])
            activities.selector = selector
            try await activities.update(["start_to_close_timeout"])
            try await activities.unpause()
            try await activities.reset(.restore)
        }
        let (namespace, run) = (client.namespace, Temporal.WorkflowExecution(workflowID: "owner"))
        try await client.expectRefusal(
            of: Temporal.UnpauseActivityRequest(namespace: namespace, execution: run, activity: .type("ab")),
            with: .notFound)
        try await client.expectRefusal(
            of: Temporal.ResetActivityRequest(namespace: namespace, execution: run, activity: .matchAll(false)),
            with: .notFound)
    }

    private func refuse() async throws {
        try await failAttempt()
        let (namespace, owner) = (client.namespace, activities.form == .standalone ? "" : "owner")
        for paths in [
            ["heartbeat_timeout", "color"], ["task_queue.name"],
            ["schedule_to_close_timeout", "start_to_close_timeout"],
        ] {
            let update = Temporal.UpdateActivityExecutionOptionsRequest(
                namespace: namespace, workflowID: owner, activityID: "a", activityOptions: .init(),
                updateMask: .init(paths: paths))
            try await client.expectRefusal(of: update, with: .invalidArgument)
        }
        try await client.expectRefusal(
            of: Temporal.PauseActivityExecutionRequest(namespace: namespace, workflowID: owner, activityID: "absent"),
            with: .notFound)
        guard owner.isEmpty else { return try await activities.unpause() }
        try await client.expectRefusal(
            of: Temporal.UnpauseActivityExecutionRequest(namespace: namespace, activityID: "a"),
            with: .failedPrecondition)
        try await activities.pause()
        try await client.expectRefusal(
            of: Temporal.PauseActivityExecutionRequest(namespace: namespace, activityID: "a"), with: .failedPrecondition
        )
    }
}
