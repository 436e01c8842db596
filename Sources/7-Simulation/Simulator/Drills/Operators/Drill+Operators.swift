import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension Drill {
    static let ofOperators: [Drill] = [
        .operating("scheduleSpecs") { try await ScheduleSpecDrill(client: $0).play() },
        .operating("scheduleEdits") { try await ScheduleEditDrill(client: $0).play() },
        .operating("scheduleOutcomes") { try await ScheduleRunDrill(client: $0).playOutcomes() },
        .operating("scheduleBuffers") { try await ScheduleRunDrill(client: $0).playBuffers() },
        .operating("batchMessages") { try await BatchOperationDrill(client: $0).playMessages() },
        .operating("batchResets") { try await BatchOperationDrill(client: $0).playResets() },
        .operating("batchActivities") { try await BatchActivityDrill(client: $0).playControls() },
        .operating("batchStandalone") { try await BatchActivityDrill(client: $0).playStandalone() },
        .operating("batchLists") { try await BatchJobDrill(client: $0).playLists() },
        .operating("batchSelections") { try await BatchJobDrill(client: $0).playSelections() },
        // These two wait for a minute, which costs more in larger clusters.
        .operating("waitReasons", if: { !$0.hasGroups }) { try await WaitReasonDrill(client: $0).play() },
        .operating("findings", if: { !$0.hasGroups && $0.nodeCount == 1 }) {
            try await FindingDrill(client: $0).play()
        },
        .operating("failureGroups") { try await FailureGroupDrill(client: $0).play() },
        .operating("repairVerdicts") { try await RepairVerdictDrill(client: $0).play() },
        .operating("repairEffects") { try await RepairDrill(client: $0).playEffects() },
        .operating("repairSchedules") { try await RepairDrill(client: $0).playSchedule() },
        .operating("repairJobs") { try await RepairDrill(client: $0).playJobs() },
    ]

    /// Keeps the namespace in one group, because orders, rates and times are exact only within a shard.
    private static func operating(
        _ name: String, if fits: @escaping @Sendable (Plan) -> Bool = { _ in true },
        _ play: @escaping @Sendable (Exercise) async throws -> Void
    ) -> Drill {
        cluster(name, if: fits) { exam, client in
            exam.perform(by: client) {
                client.namespace = client.name
                try await client.send(
                    Temporal.RegisterNamespaceRequest(
                        namespace: client.name, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
                        data: client.cluster.groups.map { [namespaceGroupKey: "\($0.anyGroup())"] } ?? [:]),
                    unless: .alreadyExists)
                try await play(client)
                try await client.send(Temporal.DeleteNamespaceRequest(namespace: client.name))
            }
        }
    }
}
