import XCTest

@testable import RaftoralSimulator

final class ShardStoryTests: XCTestCase {
    /// `InjectedBugTests` plays the same stories with their bugs.
    func testEveryStoryPassesWithoutItsBug() {
        for story in ShardStory.allCases {
            var options = SimulationOptions(seed: 1)
            options.play(story)
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "\(story)")
            XCTAssertGreaterThan(outcome.statistics.crossings, 0, "\(story)")
            if story == .lateAnswers { XCTAssertEqual(outcome.statistics.restores, 1) }
        }
    }

    func testEveryScenarioEndsInASpreadNamespace() {
        let kinds: [ScenarioKind] = ScenarioKind.ordinary + [.drainage]
        for kind in Variants.every(4, of: kinds.filter({ $0.features.isEmpty })) {
            var options = SimulationOptions(seed: 1)
            options.faultSeconds = 2
            options.playAcrossShards(kind)
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "\(kind)")
            XCTAssertGreaterThan(outcome.statistics.scenarios, 1, "\(kind)")
        }
    }
}
