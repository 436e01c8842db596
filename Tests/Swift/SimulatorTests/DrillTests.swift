import XCTest

@testable import RaftoralDrills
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

    func testOnlyAPlanWithACatalogHasDrills() {
        let seeds = UInt64(1)...20
        XCTAssertTrue(seeds.contains { Planner.plan(seed: $0, drills: AllDrills()).has(["drill"]) })
        XCTAssertFalse(seeds.contains { Planner.plan(seed: $0).has(["drill"]) })
        XCTAssertThrowsError(try Plan("nodes 1 shards 1 archive false\n1 0 drill runStarts"))
    }
}
