import XCTest

@testable import RaftoralSimulator

final class ScenarioTests: XCTestCase {
    func testEachTimeOfAScheduleHasOneRunThroughCrashes() {
        for seed in Variants.seeds(few: 1, all: 4) {
            var options = SimulationOptions(seed: seed)
            options.faultSeconds = 30
            options.weights = [.kill: 2, .powerLoss: 1, .transferLeader: 2]
            options.playOnly([.schedule])
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertGreaterThan(outcome.statistics.scenarios, 0, "seed \(seed)")
        }
    }

    func testEachActivityWithoutAWorkflowEndsOnceThroughCrashes() {
        for seed in Variants.seeds(few: 1, all: 3) {
            var options = SimulationOptions(seed: seed)
            options.faultSeconds = 15
            options.weights = [.kill: 2, .powerLoss: 1, .transferLeader: 2]
            options.playOnly([.activities])
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertGreaterThan(outcome.statistics.scenarios, 0, "seed \(seed)")
        }
    }

    func testRunsExpireThroughCrashes() {
        var options = SimulationOptions(seed: 2)
        options.faultSeconds = 8
        options.weights = [.kill: 2, .powerLoss: 1, .transferLeader: 1]
        options.playOnly([.retention])
        let outcome = simulate(options)
        XCTAssertNil(outcome.violation)
        XCTAssertGreaterThan(outcome.statistics.scenarios, 0)
    }
}
