import XCTest

@testable import RaftoralSimulator

final class EqualNodesTests: XCTestCase {
    private func play(_ story: FoundingStory, seed: UInt64) -> SimulationOutcome {
        var options = SimulationOptions(seed: seed)
        (options.onlyFounding, options.faultSeconds) = (story, 30)
        let outcome = simulate(options)
        XCTAssertNil(outcome.violation, "\(story) \(outcome.report())")
        return outcome
    }

    /// `InjectedBugTests` plays the same stories with their bugs.
    func testEveryStoryPassesWithoutItsBug() {
        for story in FoundingStory.allCases { _ = play(story, seed: 1) }
    }

    /// The former holder returns as a learner, and its leader removes it before it learns that the groups are without it.
    func testARemovedLearnerStopsAlthoughItStillKnowsALeader() { _ = play(.movedHolder, seed: 970_600_463) }

    func testLostDisksLoseNoWriteAndASeedRepeatsItself() {
        let outcomes = (10...14).map { play(.faults, seed: $0) }
        XCTAssertTrue(outcomes.contains { $0.statistics.replacedMachines > 0 && $0.statistics.variableOperations > 0 })
        XCTAssertEqual(play(.faults, seed: 10).traceHash, outcomes[0].traceHash)
    }
}
