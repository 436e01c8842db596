import RaftoralSimulator

extension Drill {
    static let ofActivities: [Drill] = [
        .client("activityControls") { try await ActivityControlDrill($0, .inWorkflow).play() },
        .client("activitySelectors") { try await ActivityControlDrill($0, .bySelector).play() },
        .client("standaloneControls") { try await ActivityControlDrill($0, .standalone).play() },
        .client("activityReports") { try await ActivityReportDrill(bench: .init($0)).play() },
        .client("standaloneActivities") { try await StandaloneActivityDrill(bench: .init($0)).play() },
        .client("pausedSteps") { try await PausedStepDrill(bench: .init($0)).play() },
        .client("nexusEndpoints") { try await NexusEndpointDrill(bench: .init($0)).play() },
        .client("nexusOperations") { try await NexusOperationDrill(bench: .init($0)).play() },
        .client("standaloneOperations") { try await StandaloneOperationDrill(bench: .init($0)).play() },
        .client("nexusOverHTTP") { try await NexusHTTPDrill($0).play() },
        .client("webhooks") { try await WebhookDrill($0).play() },
    ]
}
