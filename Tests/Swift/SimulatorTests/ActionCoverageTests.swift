import RaftoralBase
import XCTest

@testable import RaftoralSimulator

/// The auditor judges only what plans do. A new writing method therefore needs an action, or a reason here.
final class ActionCoverageTests: XCTestCase {
    /// By a part of the method's path.
    private static let reasons: [(parts: String, reason: String)] = [
        ("ClusterService/ GroupService/", "The steps that change the cluster call these, or the other seeds do."),
        (
            "CreateWorkerDeployment DeleteWorkerDeployment DeploymentManager VersionMetadata",
            "They change no routing. The workers of plans register their own versions, and keep polling them."
        ),
        (
            "MarkRuns ImportSchedule ImportVersionQueue",
            "Only a move calls these. The scenario move and the exercise overlap check the first two."
        ),
        ("DecideLostAttempt", "Its action needs a restore, as in the plan `doubts` of `CommandCoverageTests`."),
        ("ReleaseRestoredWork", "Its action comes with backups, as in `RestoredWorkTests`."),
        ("LiftOverride", "It needs workers that declare, and an override, as in `DeclarationDrill`."),
        ("OwnerService/", "The runtime of a remote owner calls these, as in `RemoteOwnerTests`."),
        ("RecordWorkerHeartbeat", "It changes only a list in the leader's memory."),
        ("RespondActivityTaskCanceledById", "Its action succeeds only just after a request to cancel, which is rare."),
    ]

    func testEveryWritingMethodHasAnActionThatSucceeds() {
        let parts = Self.reasons.flatMap { $0.parts.components(separatedBy: " ") }
        for part in parts { XCTAssertTrue(Outside.writingPaths.contains { $0.contains(part) }, part) }
        var missing = Outside.writingPaths.filter { path in !parts.contains(where: path.contains) }
        let troubles: Set<Feature> = [.faults, .proposalFaults, .lastingFaults, .splits, .backups, .promotions]
        for seed in UInt64(1)...60 where !missing.isEmpty {
            var options = SimulationOptions(seed: seed)
            // Among all features, a call seldom finds an activity open.
            let features: Set<Feature> =
                seed % 2 == 0
                ? [.activities, .controls, .standalone]
                : Set(Feature.allCases).subtracting(troubles.union(Feature.ofBadDays))
            options.drawPlan(features: features, groups: false)
            options.plan?.nodeCount = 1
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            missing.subtract(outcome.examined?.methods ?? [])
        }
        XCTAssertEqual(missing.sorted(), [])
    }
}
