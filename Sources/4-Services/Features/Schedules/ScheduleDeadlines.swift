import RaftoralBase
import RaftoralEngineMessages
import RaftoralTelemetry
import RaftoralWorkflows

/// The leader proposes an entry for each schedule that is due. Each tick also checks namespaces with pending actions.
final class ScheduleDeadlines: TimedJob {
    /// Schedules for which the leader proposes entries at once.
    private static let batchCountMax = 256
    /// A batch ends with the schedule that exceeds this.
    private static let batchByteCount = 4 << 20

    private weak var weakWorkflows: WeakTarget<Workflows>?
    private let job: LeaderJob

    init(_ workflows: Workflows) { (weakWorkflows, job) = (workflows.weakTarget, LeaderJob(workflows.group)) }

    private var workflows: Workflows? { weakWorkflows?.object }
    private var schedules: Schedules? { workflows?.engine.scheduler as? Schedules }

    var inFlightCount: Int { job.attemptCount }
    var nextDueMilliseconds: Int64? { workflows.flatMap { schedules?.deadlines.nextMilliseconds(in: $0.engine) } }

    func tick() {
        guard let workflows, let schedules, !schedules.deadlines.isEmpty,
            workflows.group.takesCommands, let attempt = job.begin()
        else { return }
        let now = workflows.group.milliseconds
        var (due, byteCount): ([Schedule], Int) = ([], 0)
        for number in schedules.deadlines.due(at: now, in: workflows.engine, countMax: Self.batchCountMax) {
            guard byteCount <= Self.batchByteCount, let schedule = schedules[number] else { break }
            due.append(schedule)
            byteCount += schedule.byteCount
        }
        due.forAll({ workflows.advance($0, at: now, completion: $1) }) { [self, count = due.count] failedCount in
            attempt.end()
            // The rest need not wait for the next tick.
            if failedCount < count { tick() }
        }
    }

    func collect(into exposition: inout Exposition) {
        guard let workflows, let schedules else { return }
        let labels = [("group", "\(workflows.group.id)")]
        exposition.gauge("raftoral_schedules", "Schedules.", schedules.count, labels)
        exposition.gauge("raftoral_schedule_bytes", "Memory of the schedules.", schedules.byteCount, labels)
        let (started, skipped, missed, dropped) = schedules.totals
        for (outcome, count) in [("started", started), ("skipped", skipped), ("missed", missed), ("dropped", dropped)] {
            exposition.counter(
                "raftoral_schedule_actions_total", "Times and triggers of schedules, by what has become of them.",
                Double(count), labels + [("outcome", outcome)])
        }
    }
}

extension Workflows {
    /// Proposes the next entry of the schedule. Any node may, at any time: the entry does only what is due when it is applied.
    func advance(_ schedule: Schedule, at now: Int64, completion: @escaping (_ isDone: Bool) -> Void) {
        guard let schedules = engine.scheduler as? Schedules,
            let namespace = engine.namespaces[number: schedule.namespace]
        else { return completion(false) }
        let definition = schedule.definition
        let target = schedule.nextTarget(
            at: now, definition, engine.zones, engine.rules, capacity: schedules.bufferCapacity)
        var command = ExecutionCommand.AdvanceSchedule(
            scheduleID: schedule.id, workflowID: target, runID: node.makeRunID())
        if definition.functionVersion > 0 {
            let first = firstState(ofSwift: definition.action.workflowType.name, in: namespace.name)
            command.functionVersion = first.version
            (command.owner, command.ownerIncarnation) = (first.owner, first.ownerIncarnation)
        }
        group.propose(.advanceSchedule(command), in: namespace.name) { completion((try? $0.get()) == .done) }
    }
}
