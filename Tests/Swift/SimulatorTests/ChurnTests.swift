import XCTest

@testable import RaftoralSimulator

/// Members come, go, are lost, move and hand over, while machines crash: some seeds, always the same.
final class ChurnTests: XCTestCase {
    func testChurnPasses() {
        for seed in Variants.seeds(few: 2, all: 4) {
            var options = SimulationOptions(seed: seed)
            options.faultSeconds = 30
            options.isChurning = true
            options.movesAllNodes = seed % 2 == 0
            let outcome = simulate(options)
            if options.movesAllNodes { XCTAssertGreaterThan(outcome.statistics.movesOfAll, 0, "seed \(seed)") }
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertGreaterThan(outcome.statistics.variableOperations, 0, "seed \(seed)")
        }
    }
}
