import RaftoralAuditor
import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
@_spi(Simulation) import RaftoralNode
import RaftoralOperatorMessages
import RaftoralTemporalMessages

enum ExerciseKind: String, CaseIterable {
    case calendar, overlap, cadence, dispatch, pace, runSlots, activitySlots, quotas, retention, coldStorage
    case workflowJob, signalJob, endingJob, activityJob, stoppedJob, standalone, controls, routing, operations,
        registers
    case timeouts, cancellations, fullHistories, delays
    case messageIDs, startIDs
    case nexus, completion, move, swiftRepair, drainage

    /// A plan gives each exercise a namespace of its own. The kinds that it leaves out work only in `default`.
    static let ofPlans = allCases.filter { ![.nexus, .completion, .move, .swiftRepair, .drainage].contains($0) }

    var rule: Rule {
        switch self {
        case .calendar, .cadence: .schedulesKeepTimes
        case .overlap: .schedulesKeepPolicy
        case .dispatch, .pace: .queuesFollowSettings
        case .runSlots, .activitySlots, .quotas: .limitsHold
        case .retention, .coldStorage: .retentionHolds
        case .workflowJob, .signalJob, .endingJob, .activityJob, .stoppedJob: .jobsActOnTheirRuns
        case .standalone, .operations: .standaloneRunsObey
        case .controls: .controlsActOnAll
        case .routing: .tasksFollowRouting
        case .registers: .variablesAreLinearizable
        case .timeouts: .timeoutsCompensate
        case .cancellations: .blockedRunsEnd
        case .fullHistories: .fullFunctionsStall
        case .delays: .childrenKeepDelays
        case .messageIDs: .idsOutlastRuns
        case .startIDs: .idsStartOnce
        case .nexus: .operationsActOnce
        case .completion: .firstCompletionCounts
        case .move: .movesLoseNothing
        case .swiftRepair: .swiftRepairsKeepSteps
        case .drainage: .drainageIsExact
        }
    }

    /// - Parameter sharesNamespace: it may work in `default`.
    func play(_ client: Exercise, sharesNamespace: Bool) async throws {
        defer { client.close() }
        try await client.wait(for: "the current rules") {
            client.cluster.members.contains { $0.node?.workflows.engine.rules.isBelowFloor == false }
        }
        if !sharesNamespace {
            try await client.awaitCalm()
            if ![.quotas, .retention, .coldStorage, .registers].contains(self) { try await client.createNamespace() }
        }
        switch self {
        case .calendar: try await CalendarExercise(client: client).play()
        case .overlap: try await OverlapExercise(client).play()
        case .cadence: try await CadenceExercise(client: client).play()
        case .dispatch: try await QueueExercise(client: client).playOrder()
        case .pace: try await QueueExercise(client: client).playRate()
        case .runSlots: try await LimitExercise(client).playRuns()
        case .activitySlots: try await LimitExercise(client).playActivities()
        case .quotas: try await QuotaExercise(client: client).play()
        case .retention: try await RetentionExercise(client: client).playExpiry()
        case .coldStorage: try await RetentionExercise(client: client).playExport()
        case .workflowJob: try await JobExercise(client).playChange()
        case .signalJob: try await JobExercise(client).playSignal()
        case .endingJob: try await JobExercise(client).playEnd()
        case .activityJob: try await JobExercise(client).playActivities()
        case .stoppedJob: try await JobExercise(client).playStop()
        case .standalone: try await StandaloneExercise(client).play()
        case .controls: try await ControlExercise(client).play()
        case .routing: try await RoutingExercise(client).play()
        case .operations: try await OperationExercise(client).play()
        case .messageIDs: try await IDExercise(client: client).playMessages()
        case .startIDs: try await IDExercise(client: client).playStarts()
        case .registers: try await VariableExercise(client: client).play()
        case .timeouts: try await EndExercise(client).playTimeouts()
        case .cancellations: try await EndExercise(client).playCancellations()
        case .fullHistories: try await EndExercise(client).playFullHistory()
        case .delays: try await EndExercise(client).playDelays()
        case .nexus: try await NexusExercise(client).play()
        case .completion: try await CompletionExercise(client: client).play()
        case .move: try await MoveExercise(client).play()
        case .swiftRepair: try await SwiftRepairExercise(client: client).play()
        case .drainage: try await DrainageExercise(client: client).play()
        }
        guard client.ownsNamespace else { return }
        client.hasWorkers = false
        _ = try await client.call(Temporal.DeleteNamespaceRequest(namespace: client.name)) {
            // A late copy may have created the endpoint again, which keeps its namespace.
            $0.code == .notFound || $0.code == .failedPrecondition && self == .operations && client.doubtCount > 0
        }
    }
}
