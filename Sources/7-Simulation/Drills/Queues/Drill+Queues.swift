import RaftoralSimulator

extension Drill {
    static let ofQueues: [Drill] = [
        .client("queueConfig") { try await QueueSettingsDrill(client: $0).playConfig() },
        .client("limitList") { try await QueueSettingsDrill(client: $0).playLimits() },
        .client("declaredDeploys") { try await DeclarationDrill(client: $0).playDeploys() },
        .client("declaredOverrides") { try await DeclarationDrill(client: $0).playOverrides() },
        .client("declaredUpgrade") { try await DeclarationDrill(client: $0).playUpgrade() },
        .client("queueBacklog") { try await QueueDescriptionDrill(client: $0).playBacklog() },
        .client("queuePollers") { try await QueueDescriptionDrill(client: $0).playPollers() },
        .client("queueWorkers") { try await QueueWorkerDrill(client: $0).play() },
        .client("queuePriorities") { try await QueueOrderDrill(client: $0).playPriorities() },
        .client("queueRates") { try await QueueOrderDrill(client: $0).playRates() },
        .client("slotsOfRuns") { try await QueueSlotDrill(client: $0).playRuns() },
        .client("slotLoans") { try await QueueSlotDrill(client: $0).playLoans() },
        .client("slotKeys") { try await QueueSlotDrill(client: $0).playKeys() },
        .client("slotsOfAttempts") { try await QueueSlotDrill(client: $0).playAttempts() },
        .client("deploymentCalls") { try await DeploymentCallDrill(client: $0).play() },
        .client("versionRamps") { try await VersionRoutingDrill(client: $0).playRamps() },
        .client("versionDrainage") { try await VersionRoutingDrill(client: $0).playDrainage() },
        .client("versionGuards") { try await VersionRoutingDrill(client: $0).playGuards() },
        .client("versionOverrides") { try await VersionOverrideDrill(client: $0).play() },
        .client("versionInheritance") { try await VersionInheritanceDrill(client: $0).play() },
        .client("namespaceRecords") { try await NamespaceRecordDrill(client: $0).play() },
        .client("namespaceQuotas") { try await NamespaceLimitDrill(client: $0).playQuotas() },
        .client("namespaceLimits") { try await NamespaceLimitDrill(client: $0).playLimits() },
        .client("queueCaches") { try await QueueMemoryDrill(client: $0).playCaches() },
        // Its five minutes would cost too much on a larger cluster.
        .client(
            "queueExpiry", if: { $0.nodeCount == 1 && !$0.hasGroups },
            { try await QueueMemoryDrill(client: $0).playExpiry() }),
    ]
}
