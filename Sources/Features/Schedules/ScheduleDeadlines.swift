import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralTelemetry
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The leader proposes an entry for each schedule that is due. While none is, a tick costs one comparison.
final class ScheduleDeadlines: TimedJob {
    /// Schedules for which the leader proposes entries at once.
    private static let batchCountMax = 256

    private weak var workflows: Workflows?
    private(set) var inFlightCount = 0

    init(_ workflows: Workflows) { self.workflows = workflows }

    private var schedules: Schedules? { workflows?.engine.scheduler as? Schedules }

    var nextDueMilliseconds: Int64? { schedules?.deadlines.first?.milliseconds }

    func tick() {
        guard inFlightCount == 0, let workflows, workflows.group.isLeader, let schedules, !schedules.deadlines.isEmpty
        else { return }
        let now = workflows.group.milliseconds
        var due: [LogIndex] = []
        schedules.deadlines.ascending { deadline in
            guard deadline.milliseconds <= now else { return false }
            due.append(deadline.number)
            return due.count < Self.batchCountMax
        }
        inFlightCount = due.count
        for number in due {
            guard let schedule = schedules[number],
                let namespace = workflows.engine.namespaces[number: schedule.namespace]
            else { invariantBroken("a deadline has its schedule, and a schedule its namespace") }
            let command = advance(schedule, at: now, capacity: schedules.bufferCapacity, workflows)
            workflows.group.propose(.advanceSchedule(command), in: namespace.name) { [self] result in
                inFlightCount -= 1
                // The rest need not wait for the next tick.
                if case .success(.done) = result { tick() }
            }
        }
    }

    /// Tries the entry on a copy, to learn which workflow it will need.
    private func advance(_ schedule: Schedule, at now: Int64, capacity: Int, _ workflows: Workflows)
        -> ExecutionCommand.AdvanceSchedule
    {
        var schedule = schedule
        let definition = schedule.definition
        var times = schedule.times(definition.spec, workflows.engine.zones)
        _ = schedule.progress.collect(at: now, &times, capacity: capacity)
        var command = ExecutionCommand.AdvanceSchedule(
            scheduleID: schedule.id, workflowID: schedule.target(definition), runID: workflows.node.makeRunID())
        guard definition.functionVersion > 0 else { return command }
        command.functionVersion = workflows.highestVersion(of: definition.action.workflowType?.name ?? "") ?? 0
        (command.owner, command.ownerIncarnation) = (workflows.node.id, workflows.node.incarnation)
        return command
    }

    func collect(into exposition: inout Exposition) {
        guard let workflows, let schedules else { return }
        let labels = [("group", "\(workflows.group.id)")]
        exposition.gauge("raftoral_schedules", "Schedules.", schedules.count, labels)
        exposition.gauge("raftoral_schedule_bytes", "Memory of the schedules.", schedules.byteCount, labels)
    }
}
