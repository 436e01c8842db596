import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Sets, changes and unsets each field of a schedule. Its description, its entry in lists and its runs follow.
struct ScheduleEditDrill: OperatorDrill {
    private typealias Description = Temporal.DescribeScheduleResponse

    let client: Exercise
    private let newYear = Int64(CalendarModel.newYear)

    func play() async throws {
        var model = draw(1)
        var creation = Temporal.CreateScheduleRequest(
            namespace: namespace, scheduleID: client.name, schedule: model.schedule, initialPatch: trigger(1),
            requestID: "create", memo: model.memo,
            searchAttributes: model.searchAttributes)
        try await client.createSchedule(client.schedule(.init()), id: "older")
        let bystander = try await client.describeSchedule("older")
        for _ in 1...2 { model.conflictToken = try await client.send(creation).conflictToken }
        creation.requestID = "other"
        try await client.expectRefusal(of: creation, with: .alreadyExists)
        try await client.createSchedule(client.schedule(.init()), id: "newer")
        model.info?.createTime = try present("the time of creation", await client.describeSchedule().info?.createTime)
        try await checkRun(1, &model)
        try await compare(&model, hasNewToken: false)

        let second = draw(2)
        var update = Temporal.UpdateScheduleRequest(
            namespace: namespace, scheduleID: client.name, schedule: second.schedule,
            conflictToken: model.conflictToken, requestID: "update",
            searchAttributes: second.searchAttributes, memo: second.memo)
        for _ in 1...2 { try await client.send(update) }
        update.requestID = "outdated"
        try await client.expectRefusal(of: update, with: .failedPrecondition)
        for _ in 1...2 { try await client.patchSchedule(trigger(2), requestID: "trigger") }
        (model.schedule, model.memo, model.searchAttributes) = (second.schedule, second.memo, second.searchAttributes)
        model.info?.futureActionTimes = second.info?.futureActionTimes ?? []
        try await checkRun(2, &model)
        try await compare(&model, isUpdated: true)
        try await expectList("Team = 'team 1'", [])
        try await expectList("Team = 'team 2'", [client.name])

        for patch in [Temporal.SchedulePatch(unpause: "open"), .init(pause: "closed")] {
            try await client.patchSchedule(patch, requestID: "")
            model.schedule?.state?.paused = patch.unpause.isEmpty
            model.schedule?.state?.notes = patch.pause + patch.unpause
            try await compare(&model)
            try await expectList("TemporalSchedulePaused = true", patch.unpause.isEmpty ? [client.name] : [])
        }
        try await unset(&model)
        try await expectList("", ["newer", client.name, "older"])
        try await checkRefusals()
        try await client.deleteSchedule()
        try await client.expectRefusal(of: update, with: .notFound)
        try await expectList("", ["newer", "older"])
        try await expect(
            "ExecutionStatus = 'Running'", finds: ["flow-1-" + CivilDate.text(seconds: newYear + 1), "flow-2"])
        try client.expect("the other schedule", await client.describeSchedule("older"), is: bystander)
    }

    /// An update keeps the memo and the search attributes unless it has some, even empty ones.
    private func unset(_ model: inout Description) async throws {
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: "bare", workflowType: .init(name: "Bare"), taskQueue: .init(name: "bare", kind: .normal))
        var update = Temporal.UpdateScheduleRequest(
            namespace: namespace, scheduleID: client.name, schedule: .init(action: .init(startWorkflow: action)))
        try await client.send(update)
        model.schedule = .init(
            spec: .init(), action: .init(startWorkflow: action),
            policies: .init(overlapPolicy: .skip, catchupWindow: .init(seconds: 365 * 86_400)), state: .init())
        model.info?.futureActionTimes = []
        try await compare(&model, isUpdated: true)
        update.schedule?.policies = .init(catchupWindow: .init(seconds: 9))
        (update.memo, update.searchAttributes) = (Temporal.Memo(), Temporal.SearchAttributes())
        try await client.send(update)
        model.schedule?.policies?.catchupWindow = .init(seconds: 10)
        (model.memo, model.searchAttributes) = (Temporal.Memo(), nil)
        try await compare(&model, isUpdated: true)
    }

    private func trigger(_ round: Int64) -> Temporal.SchedulePatch {
        .init(triggerImmediately: .init(overlapPolicy: .allowAll, scheduledTime: .init(seconds: newYear + round)))
    }

    private func draw(_ round: Int64) -> Description {
        func span(_ base: Int64) -> Temporal.Duration { .init(seconds: base * round + client.pick(1, 2, 3)) }
        func team(_ text: String) -> Temporal.SearchAttributes {
            .init(indexedFields: ["Team": .init(text: text, type: "Keyword")])
        }
        let retries = Temporal.RetryPolicy(
            initialInterval: span(5), backoffCoefficient: 3, maximumInterval: span(70), maximumAttempts: 4)
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: "flow-\(round)", workflowType: .init(name: "Type\(round)"),
            taskQueue: .init(name: "queue-\(round)", kind: .normal),
            input: Temporal.payloads(text: "input \(round)"), workflowExecutionTimeout: span(9_000),
            workflowRunTimeout: span(800),
            workflowTaskTimeout: span(20), retryPolicy: retries, memo: .init(fields: ["run": payload("\(round)")]),
            searchAttributes: team("crew \(round)"), header: header("\(round)"),
            userMetadata: field(1, payload("summary \(round)")),
            priority: Temporal.Priority(priorityKey: Int32(round)).encoded())
        let (length, phase, isSecond) = (3_600 * round, span(10), round == 2)
        let spec = Temporal.ScheduleSpec(
            interval: [.init(interval: .init(seconds: length), phase: phase)], startTime: .init(seconds: newYear),
            endTime: .init(seconds: newYear + 20 * length),
            timezoneName: isSecond ? "Simulated/East" : "Simulated/Seasonal")
        let schedule = Temporal.Schedule(
            spec: spec, action: .init(startWorkflow: action),
            policies: .init(
                overlapPolicy: isSecond ? .bufferOne : .cancelOther, catchupWindow: span(10), pauseOnFailure: !isSecond,
                keepOriginalWorkflowID: isSecond),
            state: .init(
                notes: "note \(round)", paused: isSecond, limitedActions: isSecond, remainingActions: isSecond ? 7 : 0))
        let times = stride(from: newYear + phase.seconds, to: Int64.max, by: Int(length)).prefix(isSecond ? 7 : 10)
        return .init(
            schedule: schedule, info: .init(futureActionTimes: times.map { .init(seconds: $0) }),
            memo: .init(fields: ["memo \(round)": payload("own")]),
            searchAttributes: team("team \(round)"))
    }

    private func checkRun(_ round: Int64, _ model: inout Description) async throws {
        let action = try present("the action", model.schedule?.action?.startWorkflow)
        let time = CivilDate.text(seconds: newYear + round)
        let id =
            model.schedule?.policies?.keepOriginalWorkflowID == true
            ? action.workflowID : "\(action.workflowID)-\(time)"
        let events = try await client.events(of: id)
        let start = try startEvent(in: events)
        let found = Temporal.NewWorkflowExecutionInfo(
            workflowID: action.workflowID, workflowType: start.workflowType, taskQueue: start.taskQueue,
            input: start.input,
            workflowExecutionTimeout: start.workflowExecutionTimeout, workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout, retryPolicy: start.retryPolicy,
            memo: try Temporal.Memo(decoding: start.memo),
            searchAttributes: action.searchAttributes, header: start.header, userMetadata: events[0].userMetadata,
            priority: start.priority)
        try client.expect("the start of \(id)", found, is: action)
        try await expect(
            "Team = 'crew \(round)' AND TemporalScheduledById = '\(client.name)' AND TemporalScheduledStartTime = '\(time)'",
            finds: [id])
        model.info?.actionCount += 1
        model.info?.recentActions.append(
            .init(
                scheduleTime: .init(seconds: newYear + round), actualTime: events[0].eventTime,
                startWorkflowResult: .init(workflowID: id, runID: start.firstExecutionRunID),
                startWorkflowStatus: .running))
    }

    private func compare(_ model: inout Description, hasNewToken: Bool = true, isUpdated: Bool = false) async throws {
        let found = try await client.describeSchedule()
        try client.expect("whether the token is new", found.conflictToken != model.conflictToken, is: hasNewToken)
        model.conflictToken = found.conflictToken
        if isUpdated {
            try client.require(
                found.info?.updateTime != model.info?.updateTime, "the time of the update is the old one")
            model.info?.updateTime = found.info?.updateTime
        }
        try client.expect("the schedule", found, is: model)
        let (state, info) = (try present("the state", model.schedule?.state), try present("the info", model.info))
        let summary = Temporal.ScheduleListInfo(
            spec: model.schedule?.spec, workflowType: model.schedule?.action?.startWorkflow?.workflowType,
            notes: state.notes, paused: state.paused,
            recentActions: info.recentActions, futureActionTimes: Array(info.futureActionTimes.prefix(5)))
        let page = try await client.send(
            Temporal.ListSchedulesRequest(namespace: namespace, query: "ScheduleId = '\(client.name)'"))
        try client.expect(
            "the entry", page.schedules,
            is: [
                .init(
                    scheduleID: client.name, memo: model.memo, searchAttributes: model.searchAttributes, info: summary)
            ])
        // The next change is to have a later time.
        try await client.sleep(milliseconds: 20)
    }

    private func expectList(_ query: String, _ ids: [String]) async throws {
        var request = Temporal.ListSchedulesRequest(namespace: namespace, maximumPageSize: 1, query: query)
        var pages: [[String]] = []
        repeat {
            let page = try await client.send(request)
            pages.append(page.schedules.map(\.scheduleID))
            request.nextPageToken = page.nextPageToken
        } while !request.nextPageToken.isEmpty && pages.count <= ids.count
        try client.expect("the pages of '\(query)'", pages, is: ids.isEmpty ? [[]] : ids.map { [$0] })
        let count = try await client.send(Temporal.CountSchedulesRequest(namespace: namespace, query: query)).count
        try client.expect("the count of '\(query)'", Int(count), is: ids.count)
    }

    private func checkRefusals() async throws {
        let mistakes: [(inout Temporal.Schedule) -> Void] = [
            { $0.action = nil }, { $0.state = .init(remainingActions: -1) },
            { $0.action?.startWorkflow?.cronSchedule = "@daily" },
            { $0.action?.startWorkflow?.workflowType = nil },
            { $0.action?.startWorkflow?.workflowIDReusePolicy = .rejectDuplicate },
        ]
        for mistake in mistakes {
            var schedule = client.schedule(.init())
            mistake(&schedule)
            try await client.expectRefusal(
                of: Temporal.CreateScheduleRequest(namespace: namespace, scheduleID: "wrong", schedule: schedule),
                with: .invalidArgument)
        }
        let backwards = Temporal.SchedulePatch(backfillRequest: [
            .init(startTime: .init(seconds: 2), endTime: .init(seconds: 1))
        ])
        try await client.expectRefusal(
            of: Temporal.PatchScheduleRequest(namespace: namespace, scheduleID: client.name, patch: backwards),
            with: .invalidArgument)
    }
}
