import XCTest

@testable import RaftoralSimulator

final class GroupStoryTests: XCTestCase {
    /// `InjectedBugTests` plays the same stories with their bugs.
    func testEveryStoryPassesWithoutItsBug() {
        for story in Variants.every(3, of: GroupStory.allCases) {
            var options = SimulationOptions(seed: 1)
            options.play(story)
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "\(story) \(outcome.report())")
        }
    }

    func testSplitsCommitAndAbortUnderFaults() {
        var (splitCount, abortCount) = (0, 0)
        for seed: UInt64 in 1...20 where splitCount < 2 || abortCount == 0 {
            var options = SimulationOptions(seed: seed)
            (options.usesGroups, options.faultSeconds) = (true, 15)
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            splitCount += outcome.statistics.splits
            abortCount += outcome.statistics.abortedSplits
        }
        XCTAssertGreaterThanOrEqual(splitCount, 2)
        XCTAssertGreaterThan(abortCount, 0)
    }
}
