import XCTest

@testable import RaftoralSimulator

/// The plan of each expected failure that has been fixed.
final class FormerFailureTests: XCTestCase {
    private static let plans: KeyValuePairs = [
        "an update that is sent again acts in the next run": """
        nodes 1 shards 1 archive false
        1 0 start a retries refuse idle
        2 500 split halving toTheEnd
        3 500 freezeWorkers 300
        4 505 update a current fail
        """
        "a child of an ended parent works": """
                nodes 1 shards 2 archive false
                1 0 start d plain refuse idle
                2 500 signal d current child a terminating idle
                3 510 terminate d current
                """,
    ]

    func testNoneBreaksARule() throws {
        for (name, plan) in Self.plans {
            for seed in UInt64(1)...8 {
                var options = SimulationOptions(seed: seed)
                options.plan = try Plan(plan)
                let outcome = simulate(options)
                XCTAssertEqual(outcome.examined?.brokenRules, [], "\(name), seed \(seed)")
                XCTAssertNil(outcome.violation, "\(name), seed \(seed)")
            }
        }
    }
}
