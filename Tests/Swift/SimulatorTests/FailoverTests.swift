import Foundation
import XCTest

@testable import RaftoralSimulator

final class FailoverTests: XCTestCase {
    /// `InjectedBugTests` plays the same stories with their bugs.
    func testEveryStoryPassesWithoutItsBug() {
        for story in Variants.every(3, of: FailoverStory.allCases) {
            var options = SimulationOptions(seed: 1)
            options.onlyFailover = story
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "\(story) \(outcome.report())")
            XCTAssertGreaterThan(outcome.statistics.extracts, 0, "\(story)")
            if story == .gap { XCTAssertGreaterThan(outcome.statistics.gaps, 0) }
            if story == .lateWrite { XCTAssertGreaterThan(outcome.statistics.prunedObjects, 0) }
        }
    }

    func testAnOperatorAnswersTheAttemptThatASlowSwitchHasLeftInDoubt() {
        // The switch of this seed is slow. The load decides whether it meets a single attempt.
        let hasAnswered = (UInt64(104)...140).contains { think in
            var options = SimulationOptions(seed: 970_200_708)
            options.onlyFailover = .random
            options.workerThinkMilliseconds = think
            let outcome = simulate(options)
            XCTAssertNotNil(outcome.statistics.slowlyPromotedAt)
            XCTAssertNil(outcome.violation)
            return outcome.statistics.attemptsInDoubt > 0
        }
        XCTAssertTrue(hasAnswered)
    }

    func testEveryRuleOfTheModelHasAnInjectedBug() throws {
        let model = URL(fileURLWithPath: #filePath + "/../../../Models/fence.pml").standardized.path
        let line = try String(contentsOfFile: model, encoding: .utf8).split(separator: "\n").first {
            $0.hasPrefix("// rules:")
        }
        let rules = try XCTUnwrap(line).split(separator: " ").dropFirst(2)
        XCTAssertEqual(InjectedBug.ofFailovers.map { $0.name.prefix { $0 != ":" } }, Array(rules))
    }

    func testAQuarterOfTheSeedsHasAnArchiveAndAnotherAFailover() {
        let drawn = (UInt64(1)...1_000).map { seed in
            var options = SimulationOptions(seed: seed)
            options.drawArchive()
            return options
        }
        XCTAssertEqual(drawn.count { $0.usesArchive }, 250, accuracy: 50)
        XCTAssertEqual(drawn.count { $0.laterFailover != nil }, 250, accuracy: 50)
    }
}
