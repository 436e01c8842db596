import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Jobs on activities: each flag acts alone, and only on the activities of the named type.
struct BatchActivityDrill: OperatorDrill {
    let client: Exercise

    /// The defaults are the state before the job.
    private struct State: Equatable {
        var isPaused = true
        var attempt: Int32 = 2
        var hasProgress = true
        var timeoutSeconds: Int64? = 77
    }

    func playControls() async throws {
        let rows: [(JobOperation, Temporal.BatchOperationType, State)] = [
            (
                .unpauseActivitiesOperation(.init(identity: "operator", activity: .type("a"), resetAttempts: true)),
                .unpauseActivity, State(isPaused: false, attempt: 1)
            ),
            (
                .unpauseActivitiesOperation(.init(identity: "operator", activity: .type("a"), resetHeartbeat: true)),
                .unpauseActivity, State(isPaused: false, hasProgress: false)
            ),
            (
                .resetActivitiesOperation(.init(identity: "operator", activity: .type("a"), resetHeartbeat: true)),
                .resetActivity, State(isPaused: false, attempt: 1, hasProgress: false)
            ),
            (
                .resetActivitiesOperation(.init(identity: "operator", activity: .type("a"), keepPaused: true)),
                .resetActivity, State(attempt: 1)
            ),
            (
                .resetActivitiesOperation(
                    .init(identity: "operator", activity: .type("a"), restoreOriginalOptions: true)), .resetActivity,
                State(isPaused: false, attempt: 1, timeoutSeconds: 600)
            ),
            (
                .updateActivityOptionsOperation(
                    .init(identity: "operator", activity: .type("a"), restoreOriginal: true)), .updateActivityOptions,
                State(timeoutSeconds: 600)
            ),
        ]
        for number in rows.indices { try await start("run-\(number)", "begin a b, retryLater a") }
        let (all, count) = ("WorkflowType = 'Order'", Int64(rows.count))
        for (id, type) in [("one", "b"), ("all", "")] {
            try await client.send(
                StartBatchPauseRequest(
                    namespace: namespace, query: all, activityType: type, jobID: id, reason: "for \(id)",
                    identity: "operator"))
            try await awaitJob(id, .updateActivityOptions, query: all, done: count)
            let found = try await activities("run-0")
            try client.expect("the pauses", found.map(\.paused), is: [type.isEmpty, true])
            try client.expect(
                "who has paused", found.first(where: \.paused)?.pauseInfo?.pausedBy,
                is: .manual(.init(identity: "operator", reason: "for \(id)")))
        }
        let change = Temporal.BatchOperationUpdateActivityOptions(
            identity: "operator", activity: .matchAll(true),
            activityOptions: .init(startToCloseTimeout: .init(seconds: 77)),
            updateMask: .init(paths: ["start_to_close_timeout"]))
        try await client.send(jobRequest("options", .updateActivityOptionsOperation(change), query: all))
        try await awaitJob("options", .updateActivityOptions, query: all, done: count)
        for (number, row) in rows.shuffled(using: &client.random).enumerated() {
            try await runJob("\(number)", row.0, row.1, on: "run-\(number)")
            let found = try await activities("run-\(number)").map {
                State(
                    isPaused: $0.paused, attempt: $0.attempt, hasProgress: !$0.heartbeatDetails.isEmpty,
                    timeoutSeconds: $0.activityOptions?.startToCloseTimeout?.seconds)
            }
            try client.expect(
                "the activities after \(row.0)", found, is: [row.2, State(attempt: 1, hasProgress: false)])
        }
        try await checkJitter()
    }

    /// One delay may be too short to see, but hardly both.
    private func checkJitter() async throws {
        let jitter = Temporal.Duration(seconds: 3_000)
        let rows: [(String, JobOperation, Temporal.BatchOperationType)] = [
            (
                "unpaused",
                .unpauseActivitiesOperation(.init(identity: "operator", activity: .matchAll(true), jitter: jitter)),
                .unpauseActivity
            ),
            (
                "reset",
                .resetActivitiesOperation(.init(identity: "operator", activity: .matchAll(true), jitter: jitter)),
                .resetActivity
            ),
        ]
        for (id, operation, type) in rows {
            let runs = [id + "-1", id + "-2"]
            for run in runs { try await start(run, "begin a, pause a") }
            try await client.send(jobRequest(id, operation, on: runs))
            try await awaitJob(id, type, done: 2)
            let end = try present("the end of the job", await job(id).closeTime).milliseconds
            var times: [Int64] = []
            for run in runs { times += try await activities(run).compactMap(\.nextAttemptScheduleTime?.milliseconds) }
            try client.require(times.contains { $0 > end }, "the jitter of \(id) delays nothing")
        }
    }

    /// The reason of the job stands in for a missing one of the operation.
    func playStandalone() async throws {
        let rows: [(JobOperation, Temporal.BatchOperationType, reason: String)] = [
            (.cancelActivitiesOperation(.init(identity: "operator")), .cancelActivity, "for 0"),
            (.terminateActivitiesOperation(.init(identity: "operator")), .terminateActivity, "for 1"),
            (.cancelActivitiesOperation(.init(identity: "operator", reason: "own")), .cancelActivity, "own"),
            (.terminateActivitiesOperation(.init(identity: "operator", reason: "own")), .terminateActivity, "own"),
        ]
        for (number, row) in rows.enumerated() {
            let (id, query) = ("\(number)", "ActivityId != 'none'")
            try await client.send(client.activityRequest(id))
            try await client.send(jobRequest(id, row.0, query: query))
            try await awaitJob(id, row.1, query: query)
            let found = try await client.send(
                Temporal.DescribeActivityExecutionRequest(namespace: namespace, activityID: id, includeOutcome: true))
            var reason = found.info?.canceledReason
            if row.1 == .terminateActivity, case .failure(let bytes)? = found.outcome?.value {
                reason = try Temporal.Failure(decoding: bytes).message
            }
            try client.expect(
                "the status after \(row.0)", found.info?.status, is: row.1 == .cancelActivity ? .canceled : .terminated)
            try client.expect("the reason after \(row.0)", reason, is: row.reason)
        }
        let query = "ActivityId != '0'"
        try await client.send(jobRequest("delete", .deleteActivitiesOperation(.init()), query: query))
        try await awaitJob("delete", .deleteActivity, query: query, done: 3)
        let left = try await client.send(
            SelectBatchRunsRequest(
                namespace: namespace, query: "ActivityId != 'none'", reach: .all, isOfActivities: true))
        try client.expect("the activities that are left", left.count, is: 1)
    }
}
