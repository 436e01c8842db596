import RaftoralDrills
import XCTest

@testable import RaftoralSimulator

final class RemoteOwnerTests: XCTestCase {
    /// Twelve errands, which take about 4 s, and then these steps.
    private func counts(nodes: Int = 1, shards: Int = 1, workers: Int = 2, _ steps: String, line: UInt = #line) throws
        -> [OwnerEvent:
        Int]
    {
        let errands = (101...112).map { "\($0) 0 startErrand 1 slowSteps singleAttempt flakyStep\n" }.joined()
        var options = SimulationOptions(seed: 1)
        options.profile = .calm
        options.plan = try Plan(
            "nodes \(nodes) shards \(shards) archive false\n0 0 useOwners \(workers) bareNodes\n" + errands + steps)
        let outcome = simulate(options)
        XCTAssertNil(outcome.violation, line: line)
        XCTAssertGreaterThanOrEqual(outcome.statistics.workflowsEnded, 12, line: line)
        return outcome.statistics.ownerCounts
    }

    func testRemoteOwnersKeepTheRulesUnderFaults() {
        for seed in Variants.seeds(few: 2, all: 200) {
            var options = SimulationOptions(seed: seed)
            options.drawPlan(features: [.owners])
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation, "seed \(seed)")
            XCTAssertGreaterThan(outcome.statistics.workflowsEnded, 0, "seed \(seed)")
            // A node that has the code executes the runs that are started through it, which may be all.
            if options.plan?.ownerSetup?.nodes == .mixedNodes { continue }
            XCTAssertGreaterThan(outcome.statistics.ownerCounts[.attempts] ?? 0, 20, "seed \(seed)")
        }
    }

    func testAKilledWorkerLosesItsRunsToAnother() throws {
        XCTAssertGreaterThan(try counts("1 600 killOwner killed all 50")[.repeatedAttempts] ?? 0, 0)
    }

    func testAnElectionRepeatsNoStep() throws {
        let counts = try counts(nodes: 3, "1 600 fault killFault leader 3000")
        XCTAssertGreaterThan(counts[.elections] ?? 0, 0)
        XCTAssertNil(counts[.repeatedAttempts])
    }

    func testASplitRepeatsNoStep() throws {
        let counts = try counts("1 100 split halving toTheEnd plain")
        XCTAssertEqual(counts[.splits], 1)
        XCTAssertNil(counts[.repeatedAttempts])
    }

    func testAStreamThatIsOpenDuringAHalvingKeepsItsValues() throws {
        let errands = (1...12).map { "\(200 + $0) \($0)00 startErrand 1 streamingStep awaitedSignal streamingStep\n" }
        XCTAssertEqual(try counts(errands.joined() + "1 1200 split halving toTheEnd plain")[.splits], 1)
    }

    func testOnlyThePoisonousRunStalls() throws {
        for (shards, workers, trap) in [(1, 1, "trapInStep"), (1, 3, "trapInCode"), (2, 1, "trapInStep")] {
            let counts = try counts(shards: shards, workers: workers, "1 300 startPoison 1 \(trap)")
            XCTAssertEqual(counts[.trapped], 3)
            XCTAssertEqual(counts[.poisonousRuns], 1)
            XCTAssertNil(counts[.unluckyRuns])
        }
    }

    /// With an archive, a node grants only 2 s at a time.
    func testAnArchiveDoesNotKeepAnIdleWorkerBusy() throws {
        let stepCounts = try [false, true].map { hasArchive in
            var options = SimulationOptions(seed: 1)
            options.profile = .calm
            options.plan = try Plan(
                "nodes 1 shards 1 archive \(hasArchive)\n0 0 useOwners 1 bareNodes\n1 10000 startErrand 1 flakyStep")
            let outcome = simulate(options)
            XCTAssertNil(outcome.violation)
            return outcome.stepCount
        }
        XCTAssertLessThan(stepCounts[1], 3 * stepCounts[0])
    }

    /// With this seed, a node keeps no old event in memory that it does not need.
    func testAParentHearsThatItsChildInAnotherShardIsCancelled() throws {
        let steps = (1...8).map {
            "\($0)0 \($0)000 startErrand 1 threeSteps ownChild\n\($0)1 \($0)330 hinderErrand byCancellation\n"
        }
        var options = SimulationOptions(seed: 8)
        options.plan = try Plan(
            "nodes 1 shards 2 archive false\n0 0 useOwners 1 bareNodes\n1 0 distance 100\n" + steps.joined())
        XCTAssertNil(simulate(options).violation)
    }

    func testTheDrillsOfSwiftCodeHoldInAWorker() {
        var options = SimulationOptions(seed: 1)
        options.drawPlan(features: [.owners, .drills], groups: false, drills: AllDrills())
        XCTAssertEqual(options.plan?.count(of: "drill"), AllDrills().namesForOwners.count)
        let outcome = simulate(options)
        XCTAssertNil(outcome.violation)
        XCTAssertGreaterThan(outcome.statistics.ownerCounts[.killed] ?? 0, 0)
    }

    func testOwnersLeaveTheOtherStepsOfAPlanAlone() {
        var plan = Planner.plan(seed: 1, features: [.children, .faults, .owners])
        XCTAssertTrue(plan.hasErrands)
        XCTAssertEqual(try Plan(plan.description).description, plan.description)
        plan.steps.removeAll { $0.action?.feature == .owners }
        XCTAssertEqual(plan.description, Planner.plan(seed: 1, features: [.children, .faults]).description)
    }
}
