import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Makes the calls of workers and operators, and compares all activities with their forecasts after each.
final class ControlledActivities {
    typealias Flag = ActivityForecast.Flag

    enum Form { case inWorkflow, bySelector, standalone }
    /// The raw value is the number of activities that it selects.
    enum Selector: Int { case id = 1, type, all }

    let form: Form
    var selector = Selector.id
    /// Nil gives each call its own.
    var requestID: String?
    private(set) var all: [ActivityForecast] = [
        .init("a", type: "twin", number: 1), .init("ab", type: "twin", number: 2), .init("twin", type: "a", number: 3),
    ]
    private let bench: ActivityBench
    private let client: Exercise
    private var run = Temporal.WorkflowExecution()
    private var seenRequests: Set<String> = []
    private var optionNumber: Int64 = 3

    /// So long that no drawn delay ends during the drill.
    private static let jitter = Temporal.Duration(seconds: 10_000_000)

    init(_ client: Exercise, _ form: Form) {
        self.client = client
        self.form = form
        bench = ActivityBench(client)
    }

    func start() async throws {
        if form == .standalone {
            all = [all[0]]
            run.runID = try await client.send(all[0].start(in: client.namespace)).runID
        } else {
            run = try await .init(workflowID: "owner", runID: bench.start("owner"))
            try await bench.decide("owner", all.map { .scheduleActivityTaskCommandAttributes($0.command) })
        }
        try await check("the start", count: all.count) { $0.scheduled = try bench.stamp("the start", $1.scheduledTime) }
    }

    // MARK: - Workers

    func take() async throws {
        let (model, worker, before) = (all[0], bench.unique("worker"), bench.milliseconds)
        let task = try await bench.worker.named(worker).activityTask(from: model.queue)
        let options = model.options.message
        var predicted = Exercise.ActivityTask(
            taskToken: task.taskToken, workflowNamespace: client.namespace, workflowType: .init(name: client.name),
            workflowExecution: run,
            activityType: .init(name: model.type), activityID: model.id, input: model.command.input,
            heartbeatDetails: model.details,
            scheduledTime: model.scheduled, currentAttemptScheduledTime: task.currentAttemptScheduledTime,
            startedTime: try bench.stamp("a hand-out", task.startedTime), attempt: model.attempt,
            scheduleToCloseTimeout: options.scheduleToCloseTimeout, startToCloseTimeout: options.startToCloseTimeout,
            heartbeatTimeout: options.heartbeatTimeout, retryPolicy: options.retryPolicy,
            priority: options.priority ?? [],
            pollerScalingDecision: task.pollerScalingDecision)
        if form == .standalone {
            predicted.workflowType = nil
            predicted.workflowExecution = .init()
            predicted.activityRunID = run.runID
        }
        try client.expect("the task", task, is: predicted)
        let earliest = (model.ended ?? model.scheduled)?.milliseconds ?? before
        let queued = task.currentAttemptScheduledTime?.milliseconds ?? 0
        try client.require(earliest <= queued && queued <= bench.milliseconds, "the attempt was scheduled at \(queued)")
        all[0].task = task
        all[0].worker = worker
    }

    func beat() async throws {
        let predicted = Temporal.RecordActivityTaskHeartbeatResponse(
            activityPaused: all[0].pause != nil, activityReset: all[0].pendingReset != nil)
        for byID in [true, false].shuffled(using: &client.random) {
            all[0].details = bench.payloads()
            try client.expect(
                "the answer to a heartbeat",
                await bench.worker.beat(all[0].task ?? .init(), all[0].details, byID: byID),
                is: predicted)
        }
        try await check("a heartbeat") { try bench.stamp("a heartbeat", $1.lastHeartbeatTime) }
    }

    func fail(withDetails: Bool = true) async throws {
        let (failure, details) = (bench.failure(), withDetails ? bench.payloads() : [])
        try await bench.reporter.report(
            .failed, all[0].task ?? .init(), failure, details: details, byID: client.pick(true, false))
        // In a workflow, the attempt that a reset has interrupted counts as the first one.
        let beginsAnew = form == .standalone && all[0].pendingReset != nil
        if beginsAnew {
            try await client.wait(for: "the attempt after a reset") {
                try await read().first?.nextAttemptScheduleTime == nil
            }
        }
        try await check("a failure") { model, found in
            if withDetails { model.details = details }
            if model.pendingReset?.contains(.heartbeat) == true { model.details = [] }
            if model.pendingReset != nil { model.attempt = beginsAnew ? 0 : 1 }
            model.attempt += 1
            model.pendingReset = nil
            model.task = nil
            model.failure = failure
            model.ended = try bench.stamp("a failure", found.lastAttemptCompleteTime)
            guard model.pause == nil, !beginsAnew else { return }
            model.due = bench.time(model.ended, plus: model.backoffSeconds)
            try client.expect(
                "the retry interval", found.currentRetryInterval, is: .init(seconds: model.backoffSeconds))
        }
    }

    // MARK: - Operators

    func pause() async throws {
        let (identity, reason, id) = (bench.unique("operator"), bench.unique("reason"), nextRequestID())
        if form == .bySelector {
            try await client.send(
                Temporal.PauseActivityRequest(
                    namespace: client.namespace, execution: run, identity: identity, reason: reason, requestID: id,
                    activity: selector == .id ? .id("a") : .type("twin")))
        } else {
            try await client.send(
                Temporal.PauseActivityExecutionRequest(
                    namespace: client.namespace, workflowID: run.workflowID, activityID: "a",
                    runID: client.pick("", run.runID), identity: identity, reason: reason, requestID: id))
        }
        try await check("a pause", count: count("pause", id)) { model, found in
            guard model.pause == nil else { return }
            model.due = nil
            model.pause = .init()
            guard form != .standalone else { return }
            model.pause = .init(
                pauseTime: try bench.stamp("a pause", found.pauseInfo?.pauseTime),
                pausedBy: .manual(.init(identity: identity, reason: reason)))
        }
    }

    func unpause(_ flags: Flag...) async throws {
        let (jitter, id) = (flags.contains(.jitter) ? Self.jitter : nil, nextRequestID())
        if form == .bySelector {
            let selectors: [Temporal.UnpauseActivityRequest.Activity] = [.id("a"), .type("twin"), .unpauseAll(true)]
            try await client.send(
                Temporal.UnpauseActivityRequest(
                    namespace: client.namespace, execution: run, activity: selectors[selector.rawValue - 1],
                    resetAttempts: flags.contains(.attempts), resetHeartbeat: flags.contains(.heartbeat), jitter: jitter
                ))
        } else {
            try await client.send(
                Temporal.UnpauseActivityExecutionRequest(
                    namespace: client.namespace, workflowID: run.workflowID, activityID: "a",
                    runID: client.pick("", run.runID), jitter: jitter, requestID: id))
        }
        try await check("an unpause with \(flags)", count: count("unpause", id)) { model, found in
            if model.pause != nil { try resume(&model, flags, found) }
        }
    }

    func reset(_ flags: Flag...) async throws {
        let (jitter, id) = (flags.contains(.jitter) ? Self.jitter : nil, nextRequestID())
        if form == .bySelector {
            let selectors: [Temporal.ResetActivityRequest.Activity] = [.id("a"), .type("twin"), .matchAll(true)]
            try await client.send(
                Temporal.ResetActivityRequest(
                    namespace: client.namespace, execution: run, resetHeartbeat: flags.contains(.heartbeat),
                    keepPaused: flags.contains(.keepPaused),
                    restoreOriginalOptions: flags.contains(.restore), activity: selectors[selector.rawValue - 1],
                    jitter: jitter))
        } else {
            try await client.send(
                Temporal.ResetActivityExecutionRequest(
                    namespace: client.namespace, workflowID: run.workflowID, activityID: "a",
                    runID: client.pick("", run.runID), keepPaused: flags.contains(.keepPaused),
                    jitter: jitter, restoreOriginalOptions: flags.contains(.restore), requestID: id,
                    resetHeartbeat: flags.contains(.heartbeat)))
        }
        try await check("a reset with \(flags)", count: count("reset", id)) { model, found in
            if model.task == nil { model.attempt = 1 } else { model.pendingReset = flags }
            try resume(&model, flags, found)
        }
    }

    /// The request has new values for all options. Without paths, it restores the original ones.
    func update(_ paths: [String], unsets: Bool = false) async throws {
        optionNumber += 1
        let (number, id) = (unsets ? 0 : optionNumber, nextRequestID())
        let asked = paths.isEmpty || unsets ? nil : ActivityForecast.Options(number).message
        let mask = paths.isEmpty ? nil : Temporal.FieldMask(paths: paths.map(spelled))
        var answer: Temporal.ActivityOptions?
        if form == .bySelector {
            let selectors: [Temporal.UpdateActivityOptionsRequest.Activity] = [
                .id("a"), .type("twin"), .matchAll(true),
            ]
            answer = try await client.send(
                Temporal.UpdateActivityOptionsRequest(
                    namespace: client.namespace, execution: run, activityOptions: asked, updateMask: mask,
                    restoreOriginal: paths.isEmpty, activity: selectors[selector.rawValue - 1])
            ).activityOptions
        } else {
            answer = try await client.send(
                Temporal.UpdateActivityExecutionOptionsRequest(
                    namespace: client.namespace, workflowID: run.workflowID, activityID: "a", activityOptions: asked,
                    updateMask: mask, restoreOriginal: paths.isEmpty, requestID: id)
            ).activityOptions
        }
        try await check("an update of \(paths)", count: count("update", id)) { model, _ in
            if paths.isEmpty { model.options = model.original }
            for path in paths { model.options.set(path, to: number) }
            if model.due != nil, model.attempt > 1 { model.due = bench.time(model.ended, plus: model.backoffSeconds) }
        }
        try client.expect("the answered options", plain(answer), is: all[selector.rawValue - 1].options.message)
    }

    private func spelled(_ path: String) -> String {
        guard form == .bySelector else { return path }
        let words = path.split(separator: "_").map(String.init)
        return words[0] + words.dropFirst().map { "\($0.prefix(1).uppercased())\($0.dropFirst())" }.joined()
    }

    private func resume(_ model: inout ActivityForecast, _ flags: [Flag], _ found: Temporal.PendingActivityInfo) throws
    {
        if !flags.contains(.keepPaused) { model.pause = nil }
        if flags.contains(.restore) { model.options = model.original }
        if flags.contains(.heartbeat) { model.details = [] }
        if flags.contains(.attempts) { model.attempt = 1 }
        model.due = nil
        guard flags.contains(.jitter) else { return }
        model.due = found.nextAttemptScheduleTime
        let delay = (model.due?.milliseconds ?? 0) - bench.milliseconds
        try client.require(delay > 0 && delay < Self.jitter.milliseconds + 10_000, "the jitter is \(delay) ms")
    }

    private func nextRequestID() -> String { requestID ?? bench.unique("request") }

    /// The number of activities that a call changes. Of the calls with selectors, only a pause has a request id.
    private func count(_ call: String, _ id: String) -> Int {
        seenRequests.insert(call + id).inserted || form == .bySelector && call != "pause" ? selector.rawValue : 0
    }

    // MARK: - Descriptions

    /// - Parameter change: advances each of the first `count` forecasts. It takes only times from the description.
    private func check(
        _ call: String, count: Int = 1, _ change: (inout ActivityForecast, Temporal.PendingActivityInfo) throws -> Void
    ) async throws {
        let found = try await read()
        try client.expect("the activities after \(call)", found.map(\.activityID), is: all.map(\.id))
        for (index, var info) in found.enumerated() {
            if index < count { try change(&all[index], info) }
            // The calls that set these check them.
            info.scheduledTime = nil
            info.lastHeartbeatTime = nil
            info.currentRetryInterval = nil
            info.priority = info.priority ?? []
            info.activityOptions = plain(info.activityOptions)
            try client.expect("activity \(info.activityID) after \(call) by \(selector)", info, is: all[index].info)
        }
    }

    private func plain(_ options: Temporal.ActivityOptions?) -> Temporal.ActivityOptions {
        var plain = options ?? .init()
        plain.taskQueue = .init(name: plain.taskQueue?.name ?? "")
        plain.priority = plain.priority ?? []
        return plain
    }

    private func read() async throws -> [Temporal.PendingActivityInfo] {
        guard form == .standalone else { return try await client.describe("owner")?.pendingActivities ?? [] }
        let request = Temporal.DescribeActivityExecutionRequest(
            namespace: client.namespace, activityID: "a", includeHeartbeatDetails: true, includeLastFailure: true)
        return [ActivityForecast.pending(try await client.send(request).info ?? .init())]
    }
}
