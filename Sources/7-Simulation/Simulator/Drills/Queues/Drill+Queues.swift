import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension Drill {
    static let ofQueues: [Drill] = [
        .unspread("queueConfig") { try await QueueSettingsDrill(client: $0).playConfig() },
        .unspread("limitList") { try await QueueSettingsDrill(client: $0).playLimits() },
        .unspread("queueBacklog") { try await QueueDescriptionDrill(client: $0).playBacklog() },
        .unspread("queuePollers") { try await QueueDescriptionDrill(client: $0).playPollers() },
        .unspread("queueWorkers") { try await QueueWorkerDrill(client: $0).play() },
        .unspread("queuePriorities") { try await QueueOrderDrill(client: $0).playPriorities() },
        .unspread("queueRates") { try await QueueOrderDrill(client: $0).playRates() },
        .unspread("slotsOfRuns") { try await QueueSlotDrill(client: $0).playRuns() },
        .unspread("slotLoans") { try await QueueSlotDrill(client: $0).playLoans() },
        .unspread("slotKeys") { try await QueueSlotDrill(client: $0).playKeys() },
        .unspread("slotsOfAttempts") { try await QueueSlotDrill(client: $0).playAttempts() },
        .unspread("deploymentCalls") { try await DeploymentCallDrill(client: $0).play() },
        .unspread("versionRamps") { try await VersionRoutingDrill(client: $0).playRamps() },
        .unspread("versionDrainage") { try await VersionRoutingDrill(client: $0).playDrainage() },
        .unspread("versionGuards") { try await VersionRoutingDrill(client: $0).playGuards() },
        .unspread("versionOverrides") { try await VersionOverrideDrill(client: $0).play() },
        .unspread("versionInheritance") { try await VersionInheritanceDrill(client: $0).play() },
        .unspread("namespaceRecords") { try await NamespaceRecordDrill(client: $0).play() },
        .unspread("namespaceQuotas") { try await NamespaceLimitDrill(client: $0).playQuotas() },
        .unspread("namespaceLimits") { try await NamespaceLimitDrill(client: $0).playLimits() },
        .unspread("queueCaches") { try await QueueMemoryDrill(client: $0).playCaches() },
        // Its five minutes would cost too much on a larger cluster.
        .unspread(
            "queueExpiry", if: { $0.nodeCount == 1 && !$0.hasGroups },
            { try await QueueMemoryDrill(client: $0).playExpiry() }),
    ]

    /// As `client`, with the whole namespace in one group: orders and counts are exact only within a shard.
    private static func unspread(
        _ name: String, if fits: @escaping @Sendable (Plan) -> Bool = { _ in true },
        _ play: @escaping @Sendable (Exercise) async throws -> Void
    ) -> Drill {
        cluster(name, if: fits) { exam, client in
            exam.perform(by: client) {
                client.namespace = client.name
                try await client.send(
                    Temporal.RegisterNamespaceRequest(
                        namespace: client.name, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
                        data: client.cluster.groups.map { [namespaceGroupKey: "\($0.anyGroup())"] } ?? [:]))
                try await play(client)
                try await client.send(Temporal.DeleteNamespaceRequest(namespace: client.name))
            }
        }
    }
}
