import RaftoralSimulator

extension Drill {
    static let ofRuns: [Drill] = [
        .client("runStarts") { try await RunStartDrill(client: $0).play() },
        .client("runChains") { try await RunChainDrill(client: $0).play() },
        .client("runTasks") { try await RunTaskDrill(client: $0).play() },
        .client("runReads") { try await RunReadDrill(client: $0).play() },
        .client("runUpdates") { try await RunUpdateDrill(client: $0).play() },
        .client("runResets") { try await RunResetDrill(client: $0).play() },
        .client("runControls") { try await RunControlDrill(client: $0).play() },
        .client("runFamilies") { try await RunFamilyDrill(client: $0).play() },
        .client("runLists") { try await RunListDrill(client: $0).play() },
    ]
}
