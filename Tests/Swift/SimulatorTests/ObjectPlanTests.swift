import XCTest

@testable import RaftoralSimulator

final class ObjectPlanTests: XCTestCase {
    func testObjectsKeepTheirRulesUnderFaults() {
        for seed in Variants.seeds(few: 3, all: 200) {
            var options = SimulationOptions(seed: seed)
            options.drawPlan(features: [.objects])
            XCTAssertEqual(options.plan?.hasObjects, true)
            XCTAssertEqual(options.plan?.has("fault"), true)
            XCTAssertNil(simulate(options).violation, "seed \(seed)")
        }
    }

    func testASplitEndsAlthoughItsLeaderIsCutOffFromThatOfTheMembership() {
        var options = SimulationOptions(seed: 960_060)
        options.drawPlan(features: [.objects])
        XCTAssertEqual(options.plan?.has("cutLink"), true)
        XCTAssertEqual(options.plan?.has("split"), true)
        XCTAssertNil(simulate(options).violation)
    }

    func testObjectsLeaveTheOtherStepsOfAPlanAlone() {
        var plan = Planner.plan(seed: 1, features: [.children, .faults, .objects])
        XCTAssertTrue(plan.hasObjects)
        plan.steps.removeAll { $0.action?.feature == .objects }
        XCTAssertEqual(plan.description, Planner.plan(seed: 1, features: [.children, .faults]).description)
    }
}
