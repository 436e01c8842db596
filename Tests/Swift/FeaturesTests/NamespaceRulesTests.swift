import RaftoralEngineMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

final class NamespaceRulesTests: XCTestCase {
    private let rules = NamespaceRules(retentionMillisecondsMin: 3_600_000)

    private func registration(_ change: (inout Temporal.RegisterNamespaceRequest) -> Void) -> String? {
        var request = Temporal.RegisterNamespaceRequest(
            namespace: "shop", workflowExecutionRetentionPeriod: .init(seconds: 3_600))
        change(&request)
        return rules.problem(request)
    }

    func test_aNameFitsIntoAnAccessFile() {
        for name in ["a", "shop.eu-1", "Bäckerei", String(repeating: "a", count: 255)] {
            XCTAssertNil(registration { $0.namespace = name })
        }
        for name in ["", "a b", "a\u{A0}b", "a\u{7}", "a@b", "a#b", String(repeating: "ä", count: 128)] {
            XCTAssertNotNil(registration { $0.namespace = name }, name)
        }
    }

    func test_aRetentionIsRequiredAndHundredYearsMeanForEver() {
        for retention in [nil, .init(), .init(seconds: 3_599), .init(seconds: .min)] as [Temporal.Duration?] {
            XCTAssertEqual(
                registration { $0.workflowExecutionRetentionPeriod = retention }?.contains("3600 s (--min-retention)"),
                true)
        }
        XCTAssertNil(registration { $0.workflowExecutionRetentionPeriod = .init(seconds: .max) })
        XCTAssertNil(NamespaceRules.milliseconds(.init(seconds: 876_000 * 3_600)))
        XCTAssertEqual(NamespaceRules.milliseconds(.init(seconds: 2, nanos: 5_000_000)), 2_005)
    }

    func test_visibilityArchivalAndOtherClustersAreRefused() {
        XCTAssertNil(registration { ($0.historyArchivalState, $0.activeClusterName) = (.disabled, "active") })
        XCTAssertNotNil(registration { $0.visibilityArchivalState = .enabled })
        XCTAssertNotNil(registration { $0.clusters = [.init(clusterName: "other")] })
    }

    func test_stepsPauseOrFail() {
        XCTAssertNotNil(registration { $0.data["raftoral.on_max_attempts"] = "wait" })
        XCTAssertNil(registration { $0.data["raftoral.on_max_attempts"] = "pause" })
        XCTAssertNil(registration { $0.data["raftoral.on_max_attempts"] = "fail" })
    }

    func test_anUpdateMayRepeatWhatIsThereButNotUndoADeprecation() {
        let present = NamespaceRecord(name: "shop", isDeprecated: true, retentionMilliseconds: 8_000)
        XCTAssertNil(
            rules.problem(
                .init(
                    updateInfo: .init(state: .deprecated),
                    config: .init(workflowExecutionRetentionTtl: .init(seconds: 8))), present))
        XCTAssertNil(rules.problem(.init(updateInfo: .init(state: .registered)), NamespaceRecord(name: "shop")))
        XCTAssertNotNil(
            rules.problem(.init(config: .init(workflowExecutionRetentionTtl: .init())), NamespaceRecord(name: "shop")))
        for request: Temporal.UpdateNamespaceRequest in [
            .init(updateInfo: .init(state: .registered)), .init(updateInfo: .init(state: .deleted)),
            .init(config: .init(workflowExecutionRetentionTtl: .init(seconds: 9))),
            .init(config: .init(badBinaries: [10, 0])),
            .init(config: .init(visibilityArchivalState: .enabled)),
            .init(replicationConfig: .init(activeClusterName: "other")),
            .init(replicationConfig: .init(state: .handover)),
        ] {
            XCTAssertNotNil(rules.problem(request, present), "\(request)")
        }
    }
}
