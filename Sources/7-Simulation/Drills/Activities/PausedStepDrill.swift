import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Steps use up their attempts, and get each answer. A step has a queue of its own, which is named like it.
struct PausedStepDrill {
    private struct Step {
        let owner: String
        let runID: String
        let eventID: Int64
        var paused: PausedStep
        var task = Exercise.ActivityTask()
        var failure: [UInt8] = []
    }

    let bench: ActivityBench
    private var client: Exercise { bench.client }
    private var namespace: String { client.namespace }

    func play() async throws {
        for part in [retry, answerSingleAttempts, choose, reportLate, answerInJobs].shuffled(using: &client.random) {
            try await part()
        }
    }

    private func schedule(
        attempts: Int32 = 1, choice: String? = "pause", type: String = "charge", seconds: Int64 = 900,
        leaseMilliseconds: Int64 = 0
    ) async throws -> Step {
        let (owner, id) = (bench.unique("owner"), bench.unique("step"))
        let policy = Temporal.RetryPolicy(
            initialInterval: .init(milliseconds: 1), maximumAttempts: attempts,
            nonRetryableErrorTypes: choice.map { ["RaftoralOnMaxAttempts:\($0)"] } ?? [])
        let command = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: id, activityType: .init(name: type), taskQueue: .init(name: id),
            scheduleToCloseTimeout: .init(seconds: seconds),
            heartbeatTimeout: .init(milliseconds: leaseMilliseconds), retryPolicy: policy)
        let runID = try await bench.start(owner)
        let eventID = try await bench.decide(owner, [.scheduleActivityTaskCommandAttributes(command)])
        return Step(
            owner: owner, runID: runID, eventID: eventID,
            paused: .init(activityID: id, activityType: type, isSingleAttempt: attempts == 1))
    }

    private func read(_ step: Step) async throws -> GetPausedStepsResponse {
        try await client.send(
            GetPausedStepsRequest(namespace: namespace, workflowID: step.owner, runUUID: client.pick("", step.runID)))
    }

    private func exhaust(_ step: inout Step, cause: String = "Outage", pauses: Bool = true) async throws {
        bench.forgetTime()
        for _ in 1...(step.paused.isSingleAttempt ? 1 : 2) {
            step.task = try await bench.worker.activityTask(from: step.paused.activityID)
            try bench.stamp("a hand-out", step.task.startedTime)
            step.paused.attemptCount += 1
            try client.expect("the attempt", step.task.attempt, is: step.paused.attemptCount)
            step.paused.failureMessage = bench.unique("failure")
            step.failure = bench.failure(cause, message: step.paused.failureMessage, isFinal: cause == "Final")
            try await bench.reporter.report(.failed, step.task, step.failure)
        }
        guard pauses else { return try await expectEnd(of: step, as: .activityTaskFailed) }
        let found = try await read(step)
        let first = found.steps.first ?? .init()
        try client.require(first.pauseID != step.paused.pauseID, "\(step.paused) has no new pause")
        step.paused.pauseID = first.pauseID
        step.paused.pausedMilliseconds = try bench.stamp("a pause", .init(milliseconds: first.pausedMilliseconds))
            .milliseconds
        step.paused.cause = cause
        step.paused.isOutcomeUnknown = cause == "Aborted"
        step.paused.deadlineMilliseconds =
            (step.task.scheduledTime?.milliseconds ?? 0) + step.task.scheduleToCloseTimeout.milliseconds
        try client.expect("the paused steps", found, is: .init(runUUID: step.runID, steps: [step.paused]))
    }

    private func answer(_ step: Step, _ word: String, _ result: StepResult? = nil) -> AnswerStepRequest {
        .init(
            namespace: namespace, workflowID: step.owner, runUUID: step.runID, activityID: step.paused.activityID,
            pauseID: step.paused.pauseID, answer: word, result: result, identity: "ada")
    }

    private func expectEnd(of step: Step, as type: Temporal.EventType) async throws {
        try client.expect("the end of \(step.paused)", await bench.news(of: step.owner).last?.eventType, is: type)
    }

    /// Without a result, the answer was `fail`.
    private func expectAnswer(to step: Step, _ result: Temporal.Payload?) async throws {
        let events = try await bench.news(of: step.owner)
        var end = Temporal.HistoryEvent.Attributes.activityTaskFailed(
            failure: step.failure, scheduledEventID: step.eventID, startedEventID: events[0].eventID, identity: "ada",
            retryState: .nonRetryableFailure)
        if let result {
            end = .activityTaskCompleted(
                result: Temporal.Payloads(payloads: [result]).encoded(), scheduledEventID: step.eventID,
                startedEventID: events[0].eventID, identity: "ada")
        }
        try client.expect("the answered step", events.last?.attributes, is: end)
    }

    private func retry() async throws {
        var step = try await schedule(attempts: 2)
        let id = step.paused.activityID
        // The choice outlives the policy that had it.
        try await client.send(
            Temporal.UpdateActivityExecutionOptionsRequest(
                namespace: namespace, workflowID: step.owner, activityID: id,
                activityOptions: .init(retryPolicy: .init(initialInterval: .init(milliseconds: 2), maximumAttempts: 2)),
                updateMask: .init(paths: ["retry_policy"])))
        try await exhaust(&step)
        let first = step
        for bad in [answer(step, "skip"), answer(step, "retry", .init(data: [49]))] {
            try await client.expectRefusal(of: bad, with: .invalidArgument)
        }
        try await client.send(answer(step, "retry"))
        try client.expect(
            "the last attempt", await client.describe(step.owner)?.pendingActivities.first?.maximumAttempts, is: 4)
        try await exhaust(&step, cause: "Aborted")
        try await client.send(answer(first, "retry"))
        try await client.expectRefusal(of: answer(first, "fail"), with: .notFound)
        try client.expect("the pause after old answers", await read(step).steps, is: [step.paused])
        try await client.send(
            Temporal.UnpauseActivityExecutionRequest(namespace: namespace, workflowID: step.owner, activityID: id))
        try await exhaust(&step)
        try await client.send(
            Temporal.ResetActivityExecutionRequest(namespace: namespace, workflowID: step.owner, activityID: id))
        step.paused.attemptCount = 0
        try await exhaust(&step)
        try await client.send(answer(step, "fail"))
        try await client.send(answer(first, "retry"))
        try await expectAnswer(to: step, nil)
    }

    private func answerSingleAttempts() async throws {
        var step = try await schedule()
        try await exhaust(&step)
        let id = step.paused.activityID
        try await client.expectRefusal(
            of: Temporal.UnpauseActivityExecutionRequest(namespace: namespace, workflowID: step.owner, activityID: id),
            with: .failedPrecondition)
        try await client.expectRefusal(
            of: Temporal.ResetActivityExecutionRequest(namespace: namespace, workflowID: step.owner, activityID: id),
            with: .failedPrecondition)
        let result = StepResult(metadata: ["encoding": Array("binary/sealed".utf8)], data: [1, 2])
        for _ in 1...2 { try await client.send(answer(step, "complete", result)) }
        try await client.expectRefusal(of: answer(step, "complete"), with: .notFound)
        try await expectAnswer(to: step, .init(metadata: result.metadata, data: result.data))
    }

    /// The step's choice comes first. That of the namespace is read when the attempts run out.
    private func choose() async throws {
        let cases: [(own: String?, shared: String, cause: String, pauses: Bool)] = [
            (nil, "pause", "Outage", true), ("fail", "pause", "Outage", false), ("pause", "pause", "Final", false),
            (nil, "fail", "Outage", false), ("pause", "fail", "Outage", true),
        ]
        for (own, shared, cause, pauses) in cases {
            var step = try await schedule(choice: own)
            try await client.send(
                Temporal.UpdateNamespaceRequest(
                    namespace: namespace, updateInfo: .init(data: [namespaceOnMaxAttemptsKey: shared])))
            try await exhaust(&step, cause: cause, pauses: pauses)
            guard pauses else { continue }
            try await bench.decide(
                step.owner, [.requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: step.eventID))],
                wakes: true)
            try await expectEnd(of: step, as: .activityTaskCanceled)
        }
    }

    /// A late result ends a pause, and so does the overall deadline.
    private func reportLate() async throws {
        var expiring = try await schedule(seconds: 1)
        try await exhaust(&expiring)
        let step = try await schedule(leaseMilliseconds: 500)
        let task = try await bench.worker.activityTask(from: step.paused.activityID)
        try await client.sleep(milliseconds: 1_000)
        try await client.wait(for: "the pause after a timeout") {
            try await read(step).steps.contains { $0.isOutcomeUnknown && $0.cause.hasSuffix("timeout") }
        }
        try await bench.reporter.report(.completed, task, bench.payloads())
        try await expectEnd(of: step, as: .activityTaskCompleted)
        try await expectEnd(of: expiring, as: .activityTaskTimedOut)
    }

    private func answerInJobs() async throws {
        var steps = [
            try await schedule(attempts: 2), try await schedule(), try await schedule(attempts: 2, type: "ship"),
        ]
        for index in steps.indices { try await exhaust(&steps[index]) }
        try client.expect("the runs in doubt", await client.list("WaitReason = 'StepInDoubt'"), is: [steps[1].owner])
        try client.expect(
            "the runs that wait to ship",
            await client.list("WaitReason = 'StepPaused' AND WaitActivity = 'ship' AND WaitCause = 'Outage'"),
            is: [steps[2].owner])
        let query = "WaitReason IN ('StepPaused', 'StepInDoubt')"
        var job = StartBatchAnswerRequest(
            namespace: namespace, query: query, answer: "complete", result: .init(data: Array("7".utf8)),
            jobID: "first", reason: "drill", identity: "ada")
        try await client.expectRefusal(of: job, with: .invalidArgument)
        job.activityType = "charge"
        try await client.send(job)
        try await client.wait(for: "the end of the job") {
            try await client.send(Temporal.DescribeBatchOperationRequest(namespace: namespace, jobID: "first")).state
                != .running
        }
        try await expectAnswer(to: steps[0], bench.json("7"))
        try await client.send(
            StartBatchAnswerRequest(
                namespace: namespace, query: query, answer: "fail", evenIfActed: true, jobID: "second", reason: "drill",
                identity: "ada"))
        for step in steps.dropFirst() { try await expectAnswer(to: step, nil) }
    }
}
