import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// Triggers, pauses and ends of runs follow each other at random, in a schedule without times.
final class OverlapExercise {
    private let client: Exercise
    private let policy: Temporal.ScheduleOverlapPolicy
    private var schedule: Temporal.Schedule
    private var model: ScheduleModel
    private var id: String
    private var patches: [Temporal.SchedulePatch] = []

    init(_ client: Exercise) {
        self.client = client
        id = client.name
        policy = client.pick(.skip, .bufferOne, .bufferAll, .cancelOther, .terminateOther, .allowAll)
        schedule = client.schedule(.init())
        let pausesOnFailure = policy != .allowAll && client.pick(true, false)
        schedule.policies = .init(
            overlapPolicy: policy == .skip ? .unspecified : policy, pauseOnFailure: pausesOnFailure)
        model = ScheduleModel(pausesOnFailure: pausesOnFailure)
    }

    func play() async throws {
        try await client.createSchedule(schedule)
        client.serveWorkflows(deployment: [], decide)
        try await trigger()
        try await compare()
        // A spread namespace takes no import.
        if client.cluster.groups?.profile.spreadPerMille ?? 0 == 0, client.pick(true, true, false) {
            try await replaceByCopy()
        }
        // A description has the last 10 actions.
        for _ in 0..<9 {
            switch client.random.draw(0...9) {
            case 0:
                model.summary.isPaused.toggle()
                try await send(model.summary.isPaused ? .init(pause: "paused") : .init(unpause: "resumed"))
            case 1 where patches.count > 1:
                let index = client.random.draw(1...patches.count - 1)
                try await client.patchSchedule(patches[index], id: id, requestID: "patch-\(index)")
            case 2...4 where model.running != nil: try await endRun()
            default: try await trigger()
            }
            try await compare()
        }
        try await client.deleteSchedule(id)
        let open = zip(model.summary.started, model.summary.statuses).filter { $1 == .running }.map {
            client.scheduledID($0.0)
        }
        try client.expect("the open runs", await client.list("ExecutionStatus = 'Running'"), is: open.sorted())
        try await client.discard(open)
    }

    private func decide(_ id: String, _ task: Exercise.WorkflowTask) throws
        -> Temporal.RespondWorkflowTaskCompletedRequest
    {
        let events = task.events
        try client.expect("the input of \(id)", Temporal.text(of: events.start.input), is: client.name)
        let predecessor = model.predecessors.first { client.scheduledID($0.key) == id }?.value
        try client.expect(
            "the last result in \(id)", Temporal.text(of: events.start.lastCompletionResult),
            is: predecessor.map(client.scheduledID) ?? "")
        switch events.compactMap(\.signalName).first {
        case nil: return task.completion()
        case "failed":
            return task.completion([
                .failWorkflowExecutionCommandAttributes(.init(failure: Temporal.Failure(message: id).encoded()))
            ])
        case "canceled": return task.completion([.cancelWorkflowExecutionCommandAttributes(.init())])
        default:
            return task.completion([
                .completeWorkflowExecutionCommandAttributes(.init(result: Temporal.payloads(text: id)))
            ])
        }
    }

    private func send(_ patch: Temporal.SchedulePatch) async throws {
        try await client.patchSchedule(patch, id: id, requestID: "patch-\(patches.count)")
        patches.append(patch)
    }

    private func trigger() async throws {
        let usual =
            model.waitingPolicy
            ?? client.pick(policy, policy, client.pick(.bufferOne, .bufferAll, .cancelOther, .terminateOther))
        let chosen = patches.isEmpty ? policy : client.pick(usual, usual, usual, client.pick(.skip, .allowAll))
        let time = Int64(1_000_000_000 + patches.count)
        model.trigger(time, chosen)
        try await send(
            .init(
                triggerImmediately: .init(
                    overlapPolicy: chosen == policy ? .unspecified : chosen, scheduledTime: .init(seconds: time))))
    }

    private func endRun() async throws {
        guard let run = model.running.map(client.scheduledID) else { return }
        let status: Temporal.WorkflowExecutionStatus =
            model.isCancelling ? .canceled : client.pick(.completed, .failed, .terminated)
        model.endRun(as: status)
        if status == .terminated { try await client.terminate(run) } else { try await client.signal(run, "\(status)") }
    }

    private func compare() async throws {
        try await client.wait(for: "the schedule with \(policy)", toBe: model.summary) {
            ScheduleModel.summary(of: try await client.describeSchedule(id))
        }
        guard let run = model.running.map(client.scheduledID) else { return }
        try await client.wait(for: "the request to cancel \(run)", toBe: model.isCancelling) {
            try await client.describe(run)?.workflowExtendedInfo?.cancelRequested == true
        }
    }

    /// As in an import, a paused copy takes over the state.
    private func replaceByCopy() async throws {
        var original = try await client.describeSchedule()
        try await client.deleteSchedule()
        id += "-copy"
        schedule.state = .init(paused: true)
        original.conflictToken = try await client.createSchedule(schedule, id: id)
        try await client.send(
            ImportScheduleRequest(namespace: client.namespace, scheduleID: id, description: original.encoded()),
            unless: .failedPrecondition)
    }
}
