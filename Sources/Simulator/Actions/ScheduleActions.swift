import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// Each cast has at most one schedule, which acts every second.
extension Action {
    private static let policy = Parameter.word([
        "skip", "skip", "bufferOne", "allowAll", "cancelOther", "terminateOther",
    ])
    private static let policies: [String: Temporal.ScheduleOverlapPolicy] = [
        "bufferOne": .bufferOne, "allowAll": .allowAll, "cancelOther": .cancelOther, "terminateOther": .terminateOther,
    ]

    static let ofSchedules: [Action] = [
        client("createSchedule", .schedules, rarely: .init(counts: 1...1, percents: 0...5), [.id, policy, .order]) {
            clients, step in
            let start = Temporal.NewWorkflowExecutionInfo(
                workflowID: step.cast.scheduleID, workflowType: .init(name: step.cast.workflowType),
                taskQueue: .init(name: WorkflowCode.queue),
                input: Temporal.payloads(text: "\(Auditor.scheduledTag) \(step.rest(from: 2))"),
                workflowTaskTimeout: WorkflowCode.taskTimeout)
            let schedule = Temporal.Schedule(
                spec: .init(interval: [.init(interval: .init(seconds: 1))]), action: .init(startWorkflow: start),
                policies: .init(overlapPolicy: policies[step[1]] ?? .skip, catchupWindow: .init(seconds: 10)),
                state: .init(limitedActions: true, remainingActions: 12))
            let request = Temporal.CreateScheduleRequest(
                namespace: defaultNamespace, scheduleID: step.cast.scheduleID, schedule: schedule,
                initialPatch: .init(triggerImmediately: .init()), requestID: step.tag)
            await clients.write(request, step)
        },
        client("patchSchedule", .schedules, weight: 2, [.id, .word(["trigger", "suspend", "resume", "resume"])]) {
            clients, step in
            var patch = Temporal.SchedulePatch()
            switch step[1] {
            case "suspend": patch.pause = step.tag
            case "resume": patch.unpause = step.tag
            default: patch.triggerImmediately = .init(scheduledTime: .init(seconds: Int64(1_000_000_000 + step.number)))
            }
            let request = Temporal.PatchScheduleRequest(
                namespace: defaultNamespace, scheduleID: step.cast.scheduleID, patch: patch, requestID: step.tag)
            await clients.write(request, step)
        },
        client("updateSchedule", .schedules, rarely: .init(counts: 0...1, percents: 10...100), [.id, policy]) {
            clients, step in
            let id = step.cast.scheduleID
            guard
                var found = await clients.read(
                    Temporal.DescribeScheduleRequest(namespace: defaultNamespace, scheduleID: id), step)
            else { return }
            found.schedule?.policies?.overlapPolicy = policies[step[1]] ?? .skip
            let request = Temporal.UpdateScheduleRequest(
                namespace: defaultNamespace, scheduleID: id, schedule: found.schedule,
                conflictToken: found.conflictToken, requestID: step.tag)
            await clients.write(request, step)
        },
    ]
}
