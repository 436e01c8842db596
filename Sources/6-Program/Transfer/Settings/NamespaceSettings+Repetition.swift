import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

// After a finished import, the settings on the target are the operator's.
extension NamespaceSettings {
    /// An import leaves each original paused. So one that is paused, is older than the import and has no copy was deleted here.
    mutating func leaveDeletedSchedules(on target: ImportTarget, _ context: TransferContext) async throws {
        let record = target.record
        let areDeleted = try await context.map(schedules) { schedule -> Bool in
            let created = schedule.info.createTime?.clampedMicroseconds ?? 0
            let isOld = created / 1_000 <= record.beganMilliseconds || schedule.pause(by: record.id) != nil
            guard schedule.state.paused, isOld else { return false }
            return try await SourceSchedule.read(schedule.id, on: target) == nil
        }
        let deletedScheduleIDs = zip(schedules, areDeleted).filter { $0.1 }.map { $0.0.id }
        schedules = zip(schedules, areDeleted).filter { !$0.1 }.map { $0.0 }
        warnings += deletedScheduleIDs.map { "schedule '\($0)' is paused on the source, and is not copied again" }
    }

    /// Keeps the schedules that have yet to move, and their search attributes. Returns warnings about the other attributes that the
    /// target lacks: nothing tells a new one from one that was removed there.
    mutating func keepOnlyNewSchedules(on target: ImportTarget, _ context: TransferContext) async throws -> [String] {
        let areNew = try await context.map(schedules) { schedule -> Bool in
            try await SourceSchedule.read(schedule.id, on: target)?.isWaiting != false
        }
        schedules = zip(schedules, areNew).filter { $0.1 }.map { $0.0 }
        var used: Set<String> = []
        for schedule in schedules {
            used.formUnion(schedule.ownAttributes.indexedFields.keys)
            let started = schedule.description.schedule?.action?.startWorkflow?.searchAttributes ?? .init()
            used.formUnion(started.indexedFields.keys)
        }
        let missing = try await differingAttributes(on: target).map { $0.name }.filter { !used.contains($0) }
        attributes = attributes.filter { used.contains($0.key) }
        (deployments, leavesNamespace) = (DeploymentSettings(), true)
        return missing.map {
            "only the source has search attribute '\($0)': if it is new, add it with 'temporal operator search-attribute create'"
        }
    }

    /// An earlier move has taken these, and the operator may have deleted them since.
    mutating func leaveSchedules(movedByOtherThan mover: String) {
        schedules.removeAll { $0.hasMoved && $0.pause(by: mover) == nil }
    }
}
