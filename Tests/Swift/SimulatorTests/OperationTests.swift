import XCTest

@testable import RaftoralSimulator

final class OperationTests: XCTestCase {
    func testWorkloadsOutliveFullDisksARecoveryAndARestore() {
        let hasDoneAll = (UInt64(1)...10).contains { seed in
            var options = SimulationOptions(seed: seed)
            options.faultSeconds = 8
            options.profile = .calm
            options.profile?.pauseMillisecondsMean = 500
            options.profile?.thinkMilliseconds = 1_000
            options.profile?.workerThinkMilliseconds = 500
            options.weights = [.backUp: 1, .loseMajority: 1, .allDisksFull: 1]
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            let done = outcome.statistics
            return [done.fullDisks, done.recoveries, done.restores, done.workflowsEnded, done.executionsEnded]
                .allSatisfy { $0 > 0 }
        }
        XCTAssertTrue(hasDoneAll)
    }

    func testOrdinarySeedsHaveEveryOperation() {
        let kinds = (UInt64(1)...36).flatMap { Simulation(SimulationOptions(seed: $0)).schedule.map(\.kind) }
        XCTAssertEqual(Fault.Kind.operations.filter { !kinds.contains($0) }, [])
    }
}
