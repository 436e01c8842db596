import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The calls of Temporal's API about one schedule.
struct ScheduleCalls {
    /// How long the answer to a trigger or a pause waits for another group to start the schedule's workflow, or to report its end.
    static let triggerWaitMillisecondsMax: UInt64 = 2_000
    let workflows: Workflows

    /// The shortest catch-up window of a schedule. A shorter one is raised to this.
    private static let catchUpSecondsMin: Int64 = 10
    private static let usualCatchUpSeconds = 365 * CivilDate.secondsPerDay
    /// Times in an answer of `ListScheduleMatchingTimes`.
    private static let matchingTimeCountMax = 1_000
    private static let futureCount = 10

    func register(on router: Router) {
        router.serve(createSchedule)
        router.serve(updateSchedule)
        router.serve(patchSchedule)
        router.serve(deleteSchedule)
        router.serve(describeSchedule)
        router.serve(listScheduleMatchingTimes)
        router.serve(listSchedules)
        router.serve(countSchedules)
        router.serve(checkSchedule)
        router.serve(importSchedule)
    }

    /// About the cluster's time, on any node.
    var milliseconds: Int64 { max(workflows.engine.newestMilliseconds, workflows.node.clock.wallMilliseconds) }

    // MARK: - Changing

    func createSchedule(_ call: any ServiceCall, _ request: Temporal.CreateScheduleRequest) {
        guard call.accept(unless: request.initialPatch?.problem) else { return }
        prepare(
            request.schedule, id: request.scheduleID, request.memo, request.searchAttributes, in: request.namespaceName,
            for: call
        ) {
            let rules = workflows.engine.rules
            let problem = $0.searchAttributes?.nameProblem(rules) ?? $0.action.searchAttributes?.nameProblem(rules)
            guard call.accept(unless: problem) else { return }
            let command = ExecutionCommand.CreateSchedule(
                scheduleID: request.scheduleID, requestID: request.requestID, definition: $0, policies: $1, state: $2,
                patch: request.initialPatch)
            let token = ScheduleProgress(policies: .init(), state: .init(), revision: 1).conflictToken
            execute(.createSchedule(command), on: request.scheduleID, in: request.namespaceName, for: call) {
                call.respond(Temporal.CreateScheduleResponse(conflictToken: token))
            }
        }
    }

    func updateSchedule(_ call: any ServiceCall, _ request: Temporal.UpdateScheduleRequest) {
        prepare(
            request.schedule, id: request.scheduleID, request.memo, request.searchAttributes, in: request.namespaceName,
            for: call
        ) {
            let command = ExecutionCommand.UpdateSchedule(
                scheduleID: request.scheduleID, requestID: request.requestID, definition: $0, policies: $1, state: $2,
                conflictToken: request.conflictToken)
            execute(
                .updateSchedule(command), on: request.scheduleID, in: request.namespaceName, entryCount: 0, for: call
            ) { call.respond([]) }
        }
    }

    /// A start that is on its way to another shard is to happen before the deletion, and not after it.
    func deleteSchedule(_ call: any ServiceCall, _ request: Temporal.DeleteScheduleRequest) {
        advance(request.scheduleID, in: request.namespaceName, entryCount: 0) {
            workflows.execute(.deleteSchedule(scheduleID: request.scheduleID), in: request.namespaceName, for: call)
        }
    }

    func patchSchedule(_ call: any ServiceCall, _ request: Temporal.PatchScheduleRequest) {
        guard let patch = request.patch else { return call.fail(.invalidArgument, "Patch is not set on request.") }
        guard call.accept(unless: patch.problem) else { return }
        let command = ExecutionCommand.PatchSchedule(
            scheduleID: request.scheduleID, requestID: request.requestID, patch: patch)
        let (id, name) = (request.scheduleID, request.namespaceName)
        let propose: () -> Void = {
            execute(.patchSchedule(command), on: id, in: name, for: call) {
                call.respond(Temporal.PatchScheduleResponse())
            }
        }
        if patch.triggerImmediately == nil { propose() } else { awaitReportOfEnd(to: id, in: name, for: call, propose) }
    }

    /// Callers expect the workflow of a trigger to exist when they have their answer. If it does not yet, the leader starts it.
    private func execute(
        _ command: ExecutionCommand, on id: String, in name: String, entryCount: Int = 2, for call: any ServiceCall,
        answer: @escaping () -> Void
    ) {
        workflows.group.propose(command, in: name) { result in
            guard call.succeeded(result) != nil else { return }
            advance(id, in: name, entryCount: entryCount, answer)
        }
    }

    /// A trigger takes a second entry if it ends another run first, or finds its workflow id taken.
    private func advance(
        _ id: String, in name: String, entryCount: Int, waitedMilliseconds: UInt64 = 0, _ answer: @escaping () -> Void
    ) {
        let engine = workflows.engine
        guard let namespace = engine.namespaces[name], let schedule = engine[Schedules.self]?[id, in: namespace.number]
        else { return answer() }
        if schedule.progress.awaitsOtherShard(in: namespace), waitedMilliseconds < Self.triggerWaitMillisecondsMax {
            let pause: UInt64 = 2 + waitedMilliseconds / 4
            _ = workflows.node.clock.schedule(after: .milliseconds(pause)) {
                advance(id, in: name, entryCount: entryCount, waitedMilliseconds: waitedMilliseconds + pause, answer)
            }
            return
        }
        guard entryCount > 0, schedule.progress.operation != nil else { return answer() }
        workflows.advance(schedule, at: engine.newestMilliseconds) { isDone in
            advance(
                id, in: name, entryCount: isDone ? entryCount - 1 : 0, waitedMilliseconds: waitedMilliseconds, answer)
        }
    }

    /// Checks the schedule, fills in its defaults, and runs `body` once the group knows its time zone.
    func prepare(
        _ schedule: Temporal.Schedule?, id: String, _ memo: Temporal.Memo?, _ attributes: Temporal.SearchAttributes?,
        swiftVersion: UInt32? = nil, in namespace: String, for call: any ServiceCall,
        _ body: @escaping (ScheduleDefinition, Temporal.SchedulePolicies, Temporal.ScheduleState) -> Void
    ) {
        let proceed = {
            define(schedule, id: id, memo, attributes, swiftVersion: swiftVersion, in: namespace, for: call, body)
        }
        // A host that declares a schedule brings the code itself.
        swiftVersion == nil ? lookUpCode(of: schedule, in: namespace, for: call, then: proceed) : proceed()
    }

    /// Runs `body` once this node can tell whether the Swift workflow that the schedule starts, if any, is registered.
    func lookUpCode(
        of schedule: Temporal.Schedule?, in namespace: String, for call: any ServiceCall,
        then body: @escaping () -> Void
    ) {
        guard let action = schedule?.action?.startWorkflow, action.taskQueue?.name == Execution.functionQueue else {
            return body()
        }
        workflows.lookUpCode(of: action.workflowType.name, version: nil, in: namespace, for: call, then: body)
    }

    private func define(
        _ schedule: Temporal.Schedule?, id: String, _ memo: Temporal.Memo?, _ attributes: Temporal.SearchAttributes?,
        swiftVersion: UInt32?, in namespace: String, for call: any ServiceCall,
        _ body: @escaping (ScheduleDefinition, Temporal.SchedulePolicies, Temporal.ScheduleState) -> Void
    ) {
        guard !id.isEmpty else { return call.fail(.invalidArgument, "ScheduleId is not set on request.") }
        guard let schedule, let action = schedule.action?.startWorkflow else {
            return call.fail(.invalidArgument, "The schedule has no action: name the workflow that it starts.")
        }
        var definition = ScheduleDefinition(spec: .init(), action: action, memo: memo, searchAttributes: attributes)
        definition.action.taskQueue?.kind = .normal
        definition.functionVersion = swiftVersion ?? 0
        do throws(SpecProblem) { definition.spec = try (schedule.spec ?? .init()).canonical() } catch {
            return call.fail(.invalidArgument, error.message)
        }
        var policies = schedule.policies ?? .init()
        let state = schedule.state ?? .init()
        let limits = workflows.engine.namespaces.limits(of: namespace)
        let problem =
            policies.overlapPolicy.problem ?? Validation.cappedPayload(memo?.encoded().count ?? 0, limits, "Memo")
            ?? (state.remainingActions < 0 ? "remaining_actions is negative: give 0 or more" : nil)
        guard call.accept(unless: problem ?? prepare(&definition, policies, limits, in: namespace)) else { return }
        if policies.overlapPolicy == .unspecified { policies.overlapPolicy = .skip }
        if policies.catchupWindow.milliseconds < Self.catchUpSecondsMin * 1_000 {
            let isSet = policies.catchupWindow.milliseconds > 0
            policies.catchupWindow = .init(seconds: isSet ? Self.catchUpSecondsMin : Self.usualCatchUpSeconds)
        }
        workflows.zones.load(definition.spec.timezoneName, for: call) { problem in
            guard call.accept(unless: problem.map { SpecProblem($0, at: "timezone_name").message }) else { return }
            body(definition, policies, state)
        }
    }

    /// Returns what is wrong with the action.
    func prepare(
        _ definition: inout ScheduleDefinition, _ policies: Temporal.SchedulePolicies, _ limits: RunLimits,
        in namespace: String
    ) -> String? {
        let action = definition.action
        guard action.cronSchedule.isEmpty else { return "The action has a CronSchedule: put the times into the spec." }
        guard action.workflowIDReusePolicy == .unspecified || action.workflowIDReusePolicy == .allowDuplicate else {
            return "The action has a WorkflowIdReusePolicy, which a schedule chooses itself: leave it out."
        }
        var start = action.request
        if !action.workflowID.isEmpty { start.workflowID = policies.workflowID(prefix: action.workflowID, at: 0) }
        if let problem = Validation.start(start, limits) { return problem }
        if let problem = ValueDepth.problem(in: start.input[...], of: "action", if: start.namesSDKFormat) {
            return problem
        }
        start.shortenDurations()
        definition.action.retryPolicy = start.retryPolicy
        guard action.taskQueue?.name == Execution.functionQueue else { return nil }
        let type = action.workflowType.name
        // A host declares its schedules before it announces its code.
        let declared = definition.functionVersion > 0 ? definition.functionVersion : nil
        guard let version = workflows.hosts.highestVersion(of: type, in: namespace) ?? declared else {
            return workflows.hosts.refusal(of: type, version: nil, in: namespace)
        }
        definition.functionVersion = version
        let isTooLong = start.workflowID.utf8.count > workflows.node.limits.workflow.identifierByteCountMax
        return isTooLong ? "WorkflowId length exceeds limit." : nil
    }

    // MARK: - Reading

    private func read(
        _ id: String, in name: String, for call: any ServiceCall, _ body: @escaping (Schedule, ExecutionMachine) -> Void
    ) {
        workflows.read(for: call) { engine in
            guard let namespace = engine.namespaces[name] else { return call.failForUnknownNamespace(name) }
            guard let schedule = engine[Schedules.self]?[id, in: namespace.number] else {
                return call.fail(.notFound, Schedules.absence(of: id))
            }
            body(schedule, engine)
        }
    }

    func describeSchedule(_ call: any ServiceCall, _ request: Temporal.DescribeScheduleRequest) {
        read(request.scheduleID, in: request.namespaceName, for: call) { schedule, engine in
            let (definition, progress) = (schedule.definition, schedule.progress)
            let info = Temporal.ScheduleInfo(
                actionCount: progress.actionCount, missedCatchupWindow: progress.missedCount,
                overlapSkipped: progress.skippedCount, bufferDropped: progress.droppedCount,
                bufferSize: Int64(progress.waitingCount),
                runningWorkflows: progress.running.map { [.init(workflowID: $0.workflowID, runID: $0.firstRunID)] }
                    ?? [],
                recentActions: progress.recent,
                futureActionTimes: schedule.futureTimes(
                    definition, engine.zones, engine.rules, at: milliseconds, count: Self.futureCount),
                createTime: .init(milliseconds: progress.createdMilliseconds),
                updateTime: progress.updatedMilliseconds > 0 ? .init(milliseconds: progress.updatedMilliseconds) : nil)
            let whole = Temporal.Schedule(
                spec: definition.spec, action: .init(startWorkflow: definition.action), policies: progress.policies,
                state: progress.state)
            call.respond(
                Temporal.DescribeScheduleResponse(
                    schedule: whole, info: info, memo: definition.memo, searchAttributes: definition.shownAttributes,
                    conflictToken: progress.conflictToken))
        }
    }

    /// Without the start, and with the end.
    func listScheduleMatchingTimes(_ call: any ServiceCall, _ request: Temporal.ListScheduleMatchingTimesRequest) {
        guard let start = request.startTime?.scheduleSeconds, let end = request.endTime?.scheduleSeconds else {
            return call.fail(.invalidArgument, "StartTime and EndTime are not both set on request.")
        }
        read(request.scheduleID, in: request.namespaceName, for: call) { schedule, engine in
            let (zones, rules) = (engine.zones, engine.rules)
            workflows.runs.scan(for: call, of: engine.namespaces[request.namespaceName]?.number) {
                _ throws(StorageError) -> [Temporal.Timestamp]? in
                var times = schedule.times(schedule.definition, zones, rules)
                times.leftStepCount *= 200
                let found = times.list(after: start, through: end, count: Self.matchingTimeCountMax)
                return found.isComplete ? found.times : nil
            } completion: { times in
                guard let times else {
                    return call.fail(.invalidArgument, "the schedule excludes too many times: ask for a shorter span")
                }
                call.respond(Temporal.ListScheduleMatchingTimesResponse(startTime: times))
            }
        }
    }
}

extension ScheduleDefinition {
    var shownAttributes: Temporal.SearchAttributes? {
        searchAttributes?.indexedFields.isEmpty == false ? searchAttributes : nil
    }
}

extension Temporal.ScheduleOverlapPolicy {
    fileprivate var problem: String? {
        guard case .unrecognized = self else { return nil }
        return "unknown overlap policy \(rawValue): name one of the six"
    }
}

extension Temporal.SchedulePatch {
    fileprivate var problem: String? {
        for (place, backfill) in backfillRequest.enumerated() {
            guard let start = backfill.startTime, let end = backfill.endTime, start.seconds <= end.seconds else {
                return "backfill_request[\(place)] needs a start_time, and an end_time that is not before it"
            }
            if let problem = backfill.overlapPolicy.problem { return problem }
        }
        return triggerImmediately?.overlapPolicy.problem
    }
}
