import RaftoralSimulator

extension Drill {
    static let ofOperators: [Drill] = [
        .client("scheduleSpecs") { try await ScheduleSpecDrill(client: $0).play() },
        .client("scheduleEdits") { try await ScheduleEditDrill(client: $0).play() },
        .client("scheduleOutcomes") { try await ScheduleRunDrill(client: $0).playOutcomes() },
        .client("scheduleBuffers") { try await ScheduleRunDrill(client: $0).playBuffers() },
        .client("batchMessages") { try await BatchOperationDrill(client: $0).playMessages() },
        .client("batchResets") { try await BatchOperationDrill(client: $0).playResets() },
        .client("batchActivities") { try await BatchActivityDrill(client: $0).playControls() },
        .client("batchStandalone") { try await BatchActivityDrill(client: $0).playStandalone() },
        .client("batchLists") { try await BatchJobDrill(client: $0).playLists() },
        .client("batchSelections") { try await BatchJobDrill(client: $0).playSelections() },
        // These two wait for a minute, which costs more in larger clusters.
        .client("waitReasons", if: { !$0.hasGroups }) { try await WaitReasonDrill(client: $0).play() },
        .client("findings", if: { !$0.hasGroups && $0.nodeCount == 1 }) {
            try await FindingDrill(client: $0).play()
        },
        .client("failureGroups") { try await FailureGroupDrill(client: $0).play() },
        .client("outcomes") { try await OutcomeDrill(client: $0).play() },
        .client("repairVerdicts") { try await RepairVerdictDrill(client: $0).play() },
        .client("repairEffects") { try await RepairDrill(client: $0).playEffects() },
        .client("repairSchedules") { try await RepairDrill(client: $0).playSchedule() },
        .client("repairJobs") { try await RepairDrill(client: $0).playJobs() },
        .client("repairLimits") { try await RepairDrill(client: $0).playLimit() },
        .client("singleAttempts") { try await SingleAttemptDrill(client: $0).play() }.guarding(.repeatsHaveConsent),
    ]
}
