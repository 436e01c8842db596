import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The activities of a workflow end by each report, with and without a request to cancel them.
struct ActivityReportDrill {
    let bench: ActivityBench
    private var client: Exercise { bench.client }

    func play() async throws {
        try await bench.start("owner")
        for report: HandPlayedWorker.Report in [.completed, .failed, .canceled] {
            let cancelsByID = client.pick(true, false)
            for byID in [true, false] {
                try await end(by: report, byID: byID, cancels: report == .canceled || byID == cancelsByID)
            }
        }
        try await endUnstarted()
        try await failWhilePaused()
        try await holdDeadlines()
    }

    /// All have one id, which is free again after each end.
    private func schedule(_ change: (inout Temporal.ScheduleActivityTaskCommandAttributes) -> Void = { _ in })
        async throws -> Int64
    {
        var command = ActivityForecast("a", type: "work", number: 1).command
        change(&command)
        return try await bench.decide("owner", [.scheduleActivityTaskCommandAttributes(command)])
    }

    private func cancel(_ id: Int64) async throws -> Int64 {
        try await bench.decide(
            "owner", [.requestCancelActivityTaskCommandAttributes(.init(scheduledEventID: id))], wakes: true)
    }

    private func expectEnd(_ predicted: (_ startedID: Int64) -> Temporal.HistoryEvent.Attributes) async throws {
        let events = try await bench.news(of: "owner")
        let startedID = events.first { $0.eventType == .activityTaskStarted }?.eventID ?? 0
        try client.expect("the end", events.last?.attributes, is: predicted(startedID))
    }

    private func end(by report: HandPlayedWorker.Report, byID: Bool, cancels: Bool) async throws {
        let id = try await schedule()
        let task = try await bench.worker.activityTask(from: "queue-1")
        if report == .canceled {
            try await bench.reporter.report(.canceled, task, [], byID: byID, gets: .invalidArgument)
        }
        let cancelID = cancels ? try await cancel(id) : 0
        try client.expect(
            "the answer to a heartbeat", await bench.worker.beat(task, [], byID: byID),
            is: .init(cancelRequested: cancels))
        try client.expect(
            "the state", await client.describe("owner")?.pendingActivities.map(\.state),
            is: [cancels ? .cancelRequested : .started])
        let content = report == .failed ? bench.failure(cancels ? "Planned" : "Final1") : bench.payloads()
        try await bench.reporter.report(report, task, content, byID: byID)
        try await bench.reporter.report(report, task, content, byID: byID, gets: .notFound)
        try await expectEnd { started in
            switch report {
            case .completed:
                .activityTaskCompleted(
                    result: content, scheduledEventID: id, startedEventID: started, identity: "reporter")
            case .failed:
                .activityTaskFailed(
                    failure: content, scheduledEventID: id, startedEventID: started, identity: "reporter",
                    retryState: cancels ? .cancelRequested : .nonRetryableFailure)
            case .canceled:
                .activityTaskCanceled(
                    details: content, latestCancelRequestedEventID: cancelID, scheduledEventID: id,
                    startedEventID: started, identity: "reporter")
            }
        }
    }

    /// Between attempts, only a result by id and a cancellation count.
    private func endUnstarted() async throws {
        var id = try await schedule()
        let (task, result) = (try await bench.worker.activityTask(from: "queue-1"), bench.payloads())
        try await bench.reporter.report(.failed, task, bench.failure())
        try await bench.reporter.report(.failed, task, bench.failure(), byID: true, gets: .notFound)
        try await bench.reporter.report(.completed, task, result, gets: .notFound)
        try await bench.reporter.report(.completed, task, result, byID: true)
        try await expectEnd {
            .activityTaskCompleted(result: result, scheduledEventID: id, startedEventID: $0, identity: "reporter")
        }
        id = try await schedule()
        let cancelID = try await cancel(id)
        let details = Temporal.Payloads(payloads: [bench.json("\"ACTIVITY_ID_NOT_STARTED\"")]).encoded()
        try await expectEnd { _ in
            .activityTaskCanceled(details: details, latestCancelRequestedEventID: cancelID, scheduledEventID: id)
        }
    }

    private func pause() async throws {
        try await client.send(
            Temporal.PauseActivityExecutionRequest(namespace: client.namespace, workflowID: "owner", activityID: "a"))
    }

    /// A pause repeats neither a single attempt nor a final failure.
    private func failWhilePaused() async throws {
        for isFinal in [true, false] {
            let id = try await schedule { $0.retryPolicy?.maximumAttempts = isFinal ? 5 : 1 }
            let (task, failure) = (
                try await bench.worker.activityTask(from: "queue-1"), bench.failure(isFinal: isFinal)
            )
            try await pause()
            try await bench.reporter.report(.failed, task, failure)
            try await expectEnd {
                .activityTaskFailed(
                    failure: failure, scheduledEventID: id, startedEventID: $0, identity: "reporter",
                    retryState: isFinal ? .nonRetryableFailure : .maximumAttemptsReached)
            }
        }
    }

    /// A paused activity times out only when its pause ends, unless it is a standalone one.
    private func holdDeadlines() async throws {
        _ = try await schedule { $0.scheduleToCloseTimeout = .init(seconds: 1) }
        try await pause()
        var start = ActivityForecast("a", type: "work", number: 1).start(in: client.namespace)
        start.scheduleToCloseTimeout = .init(seconds: 1)
        try await client.send(start)
        try await client.send(Temporal.PauseActivityExecutionRequest(namespace: client.namespace, activityID: "a"))
        let outcome = try await bench.worker.poll(
            Temporal.PollActivityExecutionRequest(namespace: client.namespace, activityID: "a")
        ) { $0.outcome != nil }.outcome
        try client.expect("the retry state", outcome?.retryState, is: .timeout)
        try client.expect("the status", await client.describeActivity("a")?.status, is: .timedOut)
        try await client.send(
            Temporal.UnpauseActivityExecutionRequest(namespace: client.namespace, workflowID: "owner", activityID: "a"))
        try client.expect("the events", await bench.news(of: "owner").map(\.eventType), is: [.activityTaskTimedOut])
    }
}
