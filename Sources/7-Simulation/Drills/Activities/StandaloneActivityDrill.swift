import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralSimulator
import RaftoralTemporalMessages

/// Predicts the descriptions, outcomes and lists of standalone activities, and what further starts of their ids do.
struct StandaloneActivityDrill {
    private typealias Info = Temporal.ActivityExecutionInfo
    private typealias Start = Temporal.StartActivityExecutionRequest

    let bench: ActivityBench
    private var client: Exercise { bench.client }
    private var namespace: String { client.namespace }

    func play() async throws {
        let ends: [Temporal.ActivityExecutionStatus] = [.completed, .failed, .canceled, .terminated]
        var listed: [Info] = []
        for status in ends.shuffled(using: &client.random) + [.paused, .running] {
            listed.insert(try await lead(to: status, number: Int64(listed.count + 1)), at: 0)
        }
        try await checkLists(listed)
        for info in listed.dropFirst(2) { try await reuse(info) }
        try await join(listed[0])
        try await delay()
        let flaws: [(inout Start) -> Void] = [
            { $0.activityID = "" }, { $0.activityType = nil }, { $0.taskQueue = nil },
            { $0.startDelay = .init(seconds: -1) },
            { ($0.scheduleToCloseTimeout, $0.startToCloseTimeout) = (nil, nil) },
            { $0.retryPolicy?.nonRetryableErrorTypes = [SDKName.pauseEntry] },
            { $0.onConflictOptions = .init(attachCompletionCallbacks: true) },
        ]
        for flaw in flaws {
            var start = request("flawed")
            flaw(&start)
            try await client.expectRefusal(of: start, with: .invalidArgument)
        }
    }

    private func request(_ id: String, number: Int64 = 9) -> Start {
        var start = ActivityForecast(id, type: "type-\(number % 2)", number: number).start(in: namespace)
        start.requestID = bench.unique("start")
        start.searchAttributes = .init(indexedFields: ["Customer": .init(text: id, type: "Keyword")])
        start.header = Temporal.SearchAttributes(indexedFields: ["trace": bench.json("\(number)")]).encoded()
        start.userMetadata = bench.payloads()
        start.links = [bench.link().encoded]
        return start
    }

    private func describe(_ id: String) async throws -> Info { try await client.describeActivity(id) ?? .init() }

    private func lead(to status: Temporal.ActivityExecutionStatus, number: Int64) async throws -> Info {
        let id = "\(status)"
        let start = request(id, number: number)
        bench.forgetTime()
        // Lists are ordered by times in milliseconds.
        try await client.waitForLaterTimestamp()
        let answer = try await client.send(start)
        let link = Temporal.Link(variant: .activity(.init(namespace: namespace, activityID: id, runID: answer.runID)))
        try client.expect("the answer to a start", answer, is: .init(runID: answer.runID, started: true, link: link))
        let task = try await bench.worker.activityTask(from: "queue-\(number)")
        try client.expect("the header of the task", task.header, is: start.header)
        let begin = try bench.stamp("the start", task.scheduledTime)
        var info = Info(
            activityID: id, runID: answer.runID, activityType: start.activityType, status: status,
            taskQueue: "queue-\(number)",
            scheduleToCloseTimeout: start.scheduleToCloseTimeout, scheduleToStartTimeout: start.scheduleToStartTimeout,
            startToCloseTimeout: start.startToCloseTimeout, heartbeatTimeout: start.heartbeatTimeout,
            retryPolicy: start.retryPolicy,
            heartbeatDetails: bench.payloads(), lastStartedTime: task.startedTime, attempt: 1, scheduleTime: begin,
            expirationTime: bench.time(begin, plus: start.scheduleToCloseTimeout?.seconds ?? 0),
            lastWorkerIdentity: "taker",
            priority: start.priority, searchAttributes: start.searchAttributes, header: start.header,
            userMetadata: start.userMetadata,
            links: start.links, totalHeartbeatCount: 1, executionTime: begin)
        _ = try await bench.worker.beat(task, info.heartbeatDetails, byID: client.pick(true, false))
        let outcome = try await end(&info, task)
        let found = try await describe(id)
        info.stateTransitionCount = found.stateTransitionCount
        info.lastHeartbeatTime = try bench.stamp("the heartbeat", found.lastHeartbeatTime)
        if status != .running, status != .terminated {
            info.lastAttemptCompleteTime = try bench.stamp("the report", found.lastAttemptCompleteTime)
        }
        if outcome != nil {
            info.closeTime = try bench.stamp("the end", found.closeTime)
            info.executionDuration = bench.span(from: begin, to: info.closeTime)
            let poll = Temporal.PollActivityExecutionRequest(namespace: namespace, activityID: id)
            try client.expect(
                "the outcome of \(id)", await client.send(poll), is: .init(runID: info.runID, outcome: outcome))
            try await client.expectRefusal(
                of: Temporal.TerminateActivityExecutionRequest(namespace: namespace, activityID: id, requestID: "late"),
                with: .failedPrecondition)
        }
        try client.expect("a repeated start", await client.send(start), is: .init(runID: info.runID, link: link))
        for flag in 0..<4 {
            let found = try await client.send(
                Temporal.DescribeActivityExecutionRequest(
                    namespace: namespace, activityID: id, includeInput: flag == 0, includeOutcome: flag == 1,
                    includeHeartbeatDetails: flag == 2, includeLastFailure: flag == 3))
            var predicted = Temporal.DescribeActivityExecutionResponse(
                runID: info.runID, info: info, longPollToken: found.longPollToken)
            if flag == 0 { predicted.input = start.input }
            if flag == 1 { predicted.outcome = outcome }
            if flag != 2 { predicted.info?.heartbeatDetails = [] }
            if flag != 3 { predicted.info?.lastFailure = [] }
            try client.expect("the description of \(id) with flag \(flag)", found, is: predicted)
        }
        return info
    }

    /// Brings about the status of `info`.
    private func end(_ info: inout Info, _ task: Exercise.ActivityTask) async throws -> Temporal
        .ActivityExecutionOutcome?
    {
        let (id, content, byID) = (info.activityID, bench.payloads(), client.pick(true, false))
        let pause = Temporal.PauseActivityExecutionRequest(namespace: namespace, activityID: id)
        var fields: [UInt8] = []
        switch info.status {
        case .completed:
            try await bench.reporter.report(.completed, task, content, byID: byID)
            info.lastWorkerIdentity = "reporter"
            return .init(value: .result(content))
        case .failed:
            info.lastFailure = bench.failure(isFinal: true)
            try await bench.reporter.report(.failed, task, info.lastFailure, byID: byID)
            info.lastWorkerIdentity = "reporter"
            return .init(value: .failure(info.lastFailure), retryState: .nonRetryableFailure)
        case .canceled:
            var cancel = Temporal.RequestCancelActivityExecutionRequest(
                namespace: namespace, activityID: id, identity: "ada", requestID: "end", reason: "unwanted")
            for _ in 1...2 { try await client.send(cancel) }
            cancel.requestID = "other"
            try await client.expectRefusal(of: cancel, with: .failedPrecondition)
            try await client.expectRefusal(of: pause, with: .failedPrecondition)
            try client.expect(
                "the answer to a heartbeat", await bench.worker.beat(task, info.heartbeatDetails, byID: byID),
                is: .init(cancelRequested: true))
            try await bench.reporter.report(.canceled, task, content, byID: byID)
            info.totalHeartbeatCount += 1
            info.canceledReason = cancel.reason
            fields.appendField(CanceledFailureField.details, content)
            fields.appendField(CanceledFailureField.identity, "ada".utf8)
            return .init(
                value: .failure(
                    Temporal.Failure(message: "Activity canceled", failureInfo: .canceledFailureInfo(fields)).encoded())
            )
        case .terminated:
            for _ in 1...2 {
                try await client.send(
                    Temporal.TerminateActivityExecutionRequest(
                        namespace: namespace, activityID: id, identity: "ada", requestID: "end", reason: "harmful"))
            }
            try await bench.reporter.report(.completed, task, content, gets: .notFound)
            fields.appendField(TerminatedFailureField.identity, "ada".utf8)
            return .init(
                value: .failure(
                    Temporal.Failure(message: "harmful", failureInfo: .terminatedFailureInfo(fields)).encoded()))
        case .paused:
            info.lastFailure = bench.failure()
            try await bench.reporter.report(.failed, task, info.lastFailure, byID: byID)
            try await client.send(pause)
            info.attempt = 2
            info.runState = .paused
        default: info.runState = .started
        }
        return nil
    }

    private func checkLists(_ all: [Info]) async throws {
        // No list of activities has this workflow, and its id is no obstacle.
        try await bench.start("running")
        var filters: [(String, (Info) -> Bool)] = [
            ("", { _ in true }), ("ActivityId != 'failed'", { $0.activityID != "failed" }),
            ("ActivityType = 'type-1'", { $0.activityType?.name == "type-1" }),
            ("TaskQueue = 'queue-2'", { $0.taskQueue == "queue-2" }),
            ("Customer = 'canceled'", { $0.activityID == "canceled" }),
        ]
        for info in all { filters.append(("ExecutionStatus = '\(info.status)'", { $0.status == info.status })) }
        for (query, matches) in filters {
            let predicted = all.filter(matches).map { info in
                Temporal.ActivityExecutionListInfo(
                    activityID: info.activityID, runID: info.runID, activityType: info.activityType,
                    scheduleTime: info.scheduleTime, closeTime: info.closeTime,
                    status: info.status, searchAttributes: info.searchAttributes, taskQueue: info.taskQueue,
                    stateTransitionCount: info.closeTime == nil ? 0 : info.stateTransitionCount,
                    executionDuration: info.executionDuration, executionTime: info.executionTime)
            }
            try await bench.matchPages("the list of [\(query)]", are: predicted) { size, token in
                let page = try await client.send(
                    Temporal.ListActivityExecutionsRequest(
                        namespace: namespace, pageSize: size, nextPageToken: token, query: query))
                return (page.executions, page.nextPageToken)
            }
            let count = Temporal.CountActivityExecutionsRequest(namespace: namespace, query: query)
            try client.expect("the count of [\(query)]", await client.send(count).count, is: Int64(predicted.count))
        }
    }

    private func reuse(_ old: Info) async throws {
        let id = old.activityID
        var start = request(id)
        start.idConflictPolicy = client.pick(.fail, .useExisting)
        for policy: Temporal.ActivityIdReusePolicy in [
            .rejectDuplicate, .allowDuplicateFailedOnly, client.pick(.allowDuplicate, .unspecified),
        ] {
            start.idReusePolicy = policy
            if ActivityModel.allows(policy, after: old.status) { break }
            try await client.expectRefusal(of: start, with: .alreadyExists)
        }
        try client.require(await client.send(start).started, "\(id) does not start again")
        try client.expect(
            "the earlier run", await client.describeActivity(id, runID: old.runID)?.status, is: old.status)
        try await client.expectRefusal(
            of: Temporal.RequestCancelActivityExecutionRequest(namespace: namespace, activityID: id, runID: old.runID),
            with: .failedPrecondition)
        try await client.expectRefusal(
            of: Temporal.TerminateActivityExecutionRequest(namespace: namespace, activityID: id, runID: old.runID),
            with: .failedPrecondition)
        try await client.send(
            Temporal.DeleteActivityExecutionRequest(namespace: namespace, activityID: id, runID: old.runID))
        try client.expect("the deleted run", await client.describeActivity(id, runID: old.runID), is: nil)
        try await client.send(Temporal.RequestCancelActivityExecutionRequest(namespace: namespace, activityID: id))
        try client.expect("a run that no worker had", await describe(id).status, is: .canceled)
    }

    private func join(_ open: Info) async throws {
        var links = open.links
        var callbackIDs: [String] = []
        let choices: [Temporal.OnConflictOptions] = [
            .init(attachLinks: true), .init(attachRequestID: true),
            .init(attachRequestID: true, attachCompletionCallbacks: true),
        ]
        for options in choices.shuffled(using: &client.random) {
            var start = request(open.activityID)
            start.completionCallbacks = [.init(nexus: .init(url: "temporal://system"))]
            start.idConflictPolicy = .useExisting
            start.onConflictOptions = options
            for _ in 1...2 { try client.expect("the joined run", await client.send(start).runID, is: open.runID) }
            if options.attachLinks { links += start.links }
            if options.attachCompletionCallbacks { callbackIDs.append(start.requestID) }
            start.idConflictPolicy = client.pick(.fail, .unspecified)
            start.onConflictOptions = nil
            try client.expect(
                "whether the request id is known", await client.send(start, unless: .alreadyExists) != nil,
                is: options.attachRequestID)
        }
        let found = try await client.send(
            Temporal.DescribeActivityExecutionRequest(namespace: namespace, activityID: open.activityID))
        try client.expect("the links", found.info?.links, is: links)
        try client.expect("the callbacks", found.callbacks.compactMap { $0.info?.requestID }, is: callbackIDs)
    }

    /// The timeouts count from the end of the delay, which only a change of the delay moves.
    private func delay() async throws {
        let id = "delayed"
        var start = request(id, number: 8)
        start.startDelay = .init(seconds: 500)
        func expectDelay(_ seconds: Int64, after call: some MethodRequest) async throws {
            try await client.send(call)
            let info = try await describe(id)
            let spans = [
                info.executionTime, info.nextAttemptScheduleTime,
                bench.time(info.expirationTime, plus: -(start.scheduleToCloseTimeout?.seconds ?? 0)),
            ]
            .map { bench.span(from: info.scheduleTime, to: $0) }
            for span in spans + [info.startDelay] {
                try client.expect("the delay after \(type(of: call))", span, is: .init(seconds: seconds))
            }
        }
        func update(_ seconds: Int64) -> Temporal.UpdateActivityExecutionOptionsRequest {
            .init(
                namespace: namespace, activityID: id, activityOptions: .init(startDelay: .init(seconds: seconds)),
                updateMask: .init(paths: [client.pick("start_delay", "startDelay")]))
        }
        try await expectDelay(500, after: start)
        try await expectDelay(700, after: update(700))
        try await expectDelay(700, after: Temporal.ResetActivityExecutionRequest(namespace: namespace, activityID: id))
        try await expectDelay(
            500,
            after: Temporal.ResetActivityExecutionRequest(
                namespace: namespace, activityID: id, restoreOriginalOptions: true))
        try await expectDelay(300, after: update(300))
        try await expectDelay(
            500,
            after: Temporal.UpdateActivityExecutionOptionsRequest(
                namespace: namespace, activityID: id, restoreOriginal: true))
        try await client.send(update(0))
        let task = try await bench.worker.activityTask(from: "queue-8")
        try await client.expectRefusal(of: update(100), with: .failedPrecondition)
        var watch = Temporal.DescribeActivityExecutionRequest(
            namespace: namespace, activityID: id, runID: task.activityRunID)
        watch.longPollToken = try await client.send(watch).longPollToken
        client.spawn {
            try await client.sleep(milliseconds: 100)
            try await client.complete(task)
        }
        try client.expect(
            "the awaited change", await bench.worker.poll(watch) { $0.info != nil }.info?.status, is: .completed)
    }
}
