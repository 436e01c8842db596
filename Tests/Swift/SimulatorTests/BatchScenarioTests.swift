import XCTest

@testable import RaftoralSimulator

final class BatchScenarioTests: XCTestCase {
    func testAJobActsOnceOnEachWorkflowThroughCrashes() {
        for seed in Variants.seeds(few: 1, all: 3) {
            var options = SimulationOptions(seed: seed)
            options.faultSeconds = 20
            options.weights = [.kill: 2, .powerLoss: 1, .transferLeader: 2]
            options.playOnly([.batch])
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertGreaterThan(outcome.statistics.scenarios, 0, "seed \(seed)")
        }
    }
}
