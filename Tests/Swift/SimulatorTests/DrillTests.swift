import XCTest

@testable import RaftoralSimulator

final class DrillTests: XCTestCase {
    func testEveryDrillHoldsOnSomeCluster() {
        var played: Set<String> = []
        for (nodeCount, shardCount) in [(1, 1), (3, 1), (1, 2)] {
            for area in Drill.areas {
                var plan = Plan()
                (plan.nodeCount, plan.shardCount) = (nodeCount, shardCount)
                plan.add(area.filter { !played.contains($0.name) })
                guard !plan.steps.isEmpty else { continue }
                var options = SimulationOptions(seed: 1)
                options.plan = plan
                XCTAssertNil(simulate(options).violation)
                played.formUnion(plan.steps.map { $0[0] })
            }
        }
        XCTAssertEqual(played, Set(Drill.named.keys))
    }
}
