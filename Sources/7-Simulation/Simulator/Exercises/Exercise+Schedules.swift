import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// The schedule of an exercise has its name, unless a call gives another id.
extension Exercise {
    package func schedule(_ spec: Temporal.ScheduleSpec) -> Temporal.Schedule {
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: name, workflowType: .init(name: name), taskQueue: .init(name: name),
            input: Temporal.payloads(text: name),
            workflowTaskTimeout: Self.taskTimeout)
        return .init(spec: spec, action: .init(startWorkflow: action))
    }

    package func scheduledID(_ seconds: Int64) -> String { name + "-" + CivilDate.text(seconds: seconds) }

    /// Returns the conflict token.
    @discardableResult
    package func createSchedule(_ schedule: Temporal.Schedule, id: String? = nil) async throws -> [UInt8] {
        try await send(
            Temporal.CreateScheduleRequest(
                namespace: namespace, scheduleID: id ?? name, schedule: schedule, requestID: "create")
        ).conflictToken
    }

    package func describeSchedule(_ id: String? = nil) async throws -> Temporal.DescribeScheduleResponse {
        try await send(Temporal.DescribeScheduleRequest(namespace: namespace, scheduleID: id ?? name))
    }

    package func patchSchedule(_ patch: Temporal.SchedulePatch, id: String? = nil, requestID: String) async throws {
        try await send(
            Temporal.PatchScheduleRequest(
                namespace: namespace, scheduleID: id ?? name, patch: patch, requestID: requestID))
    }

    package func deleteSchedule(_ id: String? = nil) async throws {
        try await send(Temporal.DeleteScheduleRequest(namespace: namespace, scheduleID: id ?? name), unless: .notFound)
    }
}
