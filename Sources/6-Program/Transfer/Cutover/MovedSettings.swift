import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralTemporalMessages

/// The settings of a move. The source may change them until the switch, so each phase reads them again.
final class MovedSettings {
    private let sides: Sides
    private(set) var current = NamespaceSettings()
    /// The namespace has moved before, so what an operator has deleted here does not come back.
    var isRepetition = false
    private var bringsOnlySchedules = false

    private var target: ImportTarget { sides.target }
    private var context: TransferContext { sides.context }
    var schedules: ScheduleMove { ScheduleMove(current, target: target, context) }

    /// A copy keeps the first description and data that it gets, so these wait for the release.
    private var early: NamespaceSettings {
        var settings = current
        settings.namespace.namespaceInfo = nil
        return settings
    }

    init(_ sides: Sides) { self.sides = sides }

    func read() async throws {
        var settings = try await NamespaceSettings.read(from: sides.source, context)
        try await settings.select(query: sides.query, on: target, context)
        sides.report.schedules = settings.schedules.count
        if isRepetition { try await settings.leaveDeletedSchedules(on: target, context) }
        let mover = target.record.phase == .done ? "" : target.record.id
        for schedule in settings.schedules where schedule.hasMoved && schedule.pause(by: mover) == nil {
            guard try await SourceSchedule.read(schedule.id, on: target) == nil else { continue }
            settings.warnings.append(
                "an earlier move has taken schedule '\(schedule.id)': to copy it again, unpause it on the source")
        }
        settings.leaveSchedules(movedByOtherThan: mover)
        for warning in settings.warnings { sides.report.warn(warning) }
        var queues = settings.schedules.compactMap { $0.description.schedule?.action?.startWorkflow?.taskQueue?.name }
        if sides.query.isEmpty { queues += settings.deployments.versions.flatMap(\.taskQueueInfos).map(\.name) }
        for queue in queues { sides.note(queue: queue, isInUse: true) }
        current = settings
        if bringsOnlySchedules { try await keepOnlyNewSchedules() }
    }

    func keepOnlyNewSchedules() async throws {
        bringsOnlySchedules = true
        for warning in try await current.keepOnlyNewSchedules(on: target, context) { sides.report.warn(warning) }
    }

    /// Returns whether they can move.
    func check() async throws -> Bool {
        var obstacles = try await current.obstacles(on: target, context)
        for schedule in current.schedules
        where target.record.phase == .undone && schedule.pause(by: target.record.id) != nil {
            obstacles.append("schedule '\(schedule.id)': \(LateFences.problem)")
        }
        for obstacle in obstacles { sides.report.add(.setting, obstacle) }
        return obstacles.isEmpty
    }

    func createNamespace() async throws { try await early.applyNamespace(to: target, context) }

    func copy() async throws { try await early.apply(to: target, context) }

    func copyAgain() async throws {
        // An undo may have deleted the copies.
        try await target.update()
        try await read()
        guard try await check() else { throw Sides.Stop() }
        try await copy()
        let known = Set(current.schedules.map(\.id))
        try await context.each(SourceSchedule.ids(on: target).filter { !known.contains($0) }) { [self] id in
            guard let copy = try await SourceSchedule.read(id, on: target), copy.isCopy(of: target.record),
                try await SourceSchedule.read(id, on: sides.source) == nil
            else { return }
            try await target.call(
                Temporal.DeleteScheduleRequest(namespace: target.namespace, scheduleID: id), tolerating: [.notFound])
        }
    }

    /// Copies what nothing needs before the release.
    func complete() async throws {
        guard !bringsOnlySchedules else { return }
        try await current.readQueues(sides.queues.names, from: sides.source, context)
        for apply in [current.applyQueues, current.applyNamespace] {
            do { try await apply(target, context) } catch  where error.callCode == .invalidArgument {
                sides.report.add(.setting, "\(error)")
            }
        }
    }

    func compare() async throws {
        try await read()
        if !isRepetition { try await current.readQueues(sides.queues.names, from: sides.source, context) }
        // After a finished import, the routing here is the operator's.
        if isRepetition { current.deployments.deployments = [] }
        for difference in try await current.differences(on: target) { sides.report.add(.setting, difference) }
    }
}
