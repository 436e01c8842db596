import XCTest

@testable import RaftoralSimulator

final class ExerciseTests: XCTestCase {
    /// `InjectedBugTests` plays exercises with bugs.
    func testThePredictionsHoldSideBySide() throws {
        let steps = ExerciseKind.ofPlans.enumerated().map { "\($0 + 1) 0 exercise \($1)" }.joined(separator: "\n")
        for (shardCount, trouble) in [(1, ""), (2, "99 2500 proposals late 6000")] {
            var options = SimulationOptions(seed: 1)
            options.plan = try Plan("nodes 1 shards \(shardCount) archive false\n\(steps)\n\(trouble)")
            XCTAssertNil(simulate(options).violation, trouble)
        }
    }

    func testAStoppedJobHasEndedAlthoughItsHomeRefusesCommands() throws {
        let steps = (1...24).map { "\($0) \(5_000 + 400 * $0) exercise stoppedJob" }.joined(separator: "\n")
        var options = SimulationOptions(seed: 1)
        options.plan = try Plan("nodes 1 shards 2 archive false\n99 5000 proposals refused 15000\n\(steps)")
        XCTAssertNil(simulate(options).violation)
    }
}
