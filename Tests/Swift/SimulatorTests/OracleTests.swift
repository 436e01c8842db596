import RaftoralBase
import RaftoralEngine
import XCTest

@testable import RaftoralSimulator

/// One group is the oracle for shards, on bare engines: some seeds, always the same.
final class OracleTests: XCTestCase {
    private func findings(seed: UInt64, delaysMessages: Bool, bugs: InjectedBugs = []) -> [String] {
        compareShards(oraclePlan(seed: seed), seed: seed, delaysMessages: delaysMessages, bugs: bugs).findings
            .map { "\($0.rule): \($0.detail)" }
    }

    func test_shardsGiveTheOutcomeOfOneGroup() {
        for seed in Variants.seeds(few: 2, all: 5) {
            XCTAssertEqual(findings(seed: seed, delaysMessages: false), [], "seed \(seed)")
        }
    }

    func test_aRemoteMessageThatIsDeliveredLocallyIsADifference() {
        let bugs: InjectedBugs = [.deliversRemoteLocally]
        XCTAssert(findings(seed: 1, delaysMessages: false, bugs: bugs).contains { $0.hasPrefix("Shards") })
    }

    func test_aRepeatedMessageThatActsAgainBreaksARule() {
        let bugs: InjectedBugs = [.forgetsAnswers]
        func isCaught(_ seed: UInt64, _ bugs: InjectedBugs) -> Bool {
            findings(seed: seed, delaysMessages: true, bugs: bugs).contains { $0.contains("arrives once") }
        }
        XCTAssert((1...100).contains { isCaught($0, bugs) && !isCaught($0, []) })
    }
}
