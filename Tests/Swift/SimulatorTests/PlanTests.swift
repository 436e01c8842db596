import RaftoralAuditor
import RaftoralBase
import RaftoralCluster
import RaftoralDrills
import XCTest

@testable import RaftoralSimulator

final class PlanTests: XCTestCase {
    private func run(_ text: String, seed: UInt64) throws -> SimulationOutcome {
        var options = SimulationOptions(seed: seed)
        options.plan = try Plan(text)
        return simulate(options)
    }

    func testAPlanIsReadFromItsText() {
        for seed in UInt64(1)...20 {
            let text = Planner.plan(seed: seed, drills: AllDrills()).description
            XCTAssertEqual(try Plan(text, drills: AllDrills()).description, text)
            XCTAssertEqual(
                try Plan("\u{FEFF}" + text.replacingOccurrences(of: "\n", with: "\r\n    "), drills: AllDrills())
                    .description, text)
        }
    }

    func testAMisspeltWordOfAPlanIsNamed() {
        for (step, word) in [
            ("fly a", "fly"), ("start a plian", "plian"), ("signal a current idle,step singel", "singel"),
            ("unpause a now", "now"), ("drill runStrats", "runStrats"),
        ] {
            XCTAssertThrowsError(try Plan("nodes 1 shards 1 archive false\n1 0 \(step)", drills: AllDrills())) {
                XCTAssert("\($0)".contains("\"\(word)\""), "\($0)")
            }
        }
    }

    func testAFailureShrinksToAFewSteps() throws {
        var failure: (SimulationOutcome, SimulationOptions)?
        for seed in UInt64(1)...20 where failure == nil {
            var options = SimulationOptions(seed: seed)
            options.drawPlan(features: [.repetitions], groups: false)
            options.plan?.nodeCount = 1
            options.bugs = [.forgetsSignals]
            let outcome = simulate(options)
            if outcome.violation != nil { failure = (outcome, options) }
        }
        let (outcome, options) = try XCTUnwrap(failure)
        let smallest = minimise(outcome, options).outcome
        XCTAssertEqual(smallest.violation?.invariant, Rule.actsOnce.description)
        XCTAssertLessThanOrEqual(smallest.examined?.plan.steps.count ?? .max, 4)
    }

    /// The store counts the backlog meanwhile. This stopped the leader.
    func testPollsArriveWhileAQueueIsDescribed() throws {
        let steps = (1..<200).map {
            "\($0) \($0 / 4) " + ($0 % 2 == 1 ? "look a queue" : "start w\($0) plain refuse complete")
        }
        for seed: UInt64 in [1, 2, 4] {
            XCTAssertNil(
                try run("nodes 1 shards 1 archive false\n" + steps.joined(separator: "\n"), seed: seed).violation)
        }
    }

    func testPausedSwiftRunsOutlastASplitAndARestore() throws {
        let plan = """
            nodes 1 shards 1 archive false
            1 0 startSwift a refuse plain
            2 0 startSwift b refuse outage
            3 50 pause a newest
            4 50 pause b newest
            5 500 cancel a newest
            6 1000 split whole toTheEnd plain
            7 4500 backUp
            8 6000 restore plain
            9 9000 unpause a
            """
        XCTAssertNil(try run(plan, seed: 1).violation)
    }

    func testPausedSwiftStepsOutlastASplitAndARestore() throws {
        let plan = """
            nodes 1 shards 1 archive false
            1 0 startSwift a refuse outage
            2 0 startSwift b refuse outage
            3 0 startSwift c refuse outage
            4 1000 split whole toTheEnd plain
            5 4000 answerSteps a completing
            6 4000 answerSteps b failing
            7 4500 backUp
            8 6000 restore plain
            9 9000 cancel c newest
            """
        XCTAssertNil(try run(plan, seed: 1).violation)
        var options = SimulationOptions(seed: 1)
        options.plan = try Plan("nodes 1 shards 1 archive false\n1 0 startSwift a refuse outage")
        options.bugs = [.failsPausingSteps]
        XCTAssertEqual(simulate(options).violation?.invariant, Rule.outagesPause.description)
    }

    func testAResetTakesNoSignalsFromTheRunOfARepeatedReset() throws {
        let plan = """
            nodes 1 shards 2 archive false
            1 0 distance 100
            419 1266 updateWithStart c4 plain continue
            533 1628 signal c4 current idle
            578 1772 reset c4 newest last reapplying
            680 2051 deleteRun c4 current temporal
            1041 3146 reset c4 newest last reapplying
            1076 3289 repeat 578 0
            """
        XCTAssertNil(try run(plan, seed: 920_100_363).violation)
    }

    func testAStalledSwiftRunIsResumedOnce() throws {
        let plan = """
            nodes 3 shards 1 archive false
            1 0 startSwift a refuse stalling
            2 2000 unpause a
            3 3000 repeat 2 0
            """
        let outcome = try run(plan, seed: 1)
        XCTAssertNil(outcome.violation)
        XCTAssertEqual(outcome.examined?.methods.contains { $0.hasSuffix("UnpauseWorkflowExecution") }, true)
    }

    func testAnUpdateThatNamesItsRunFollowsAReset() throws {
        let plan = """
            nodes 1 shards 1 archive false
            1 0 start a plain refuse idle
            2 600 freezeWorkers 1500
            3 610 update a newest idle
            4 900 reset a newest last reapplying
            """
        for seed in UInt64(1)...2 { XCTAssertNil(try run(plan, seed: seed).violation) }
    }

    func testAnAcceptedUpdateIsNotRefusedWhenTheRunOfItsResetEnds() throws {
        let plan = """
            nodes 1 shards 1 archive false
            1 0 start a plain refuse idle
            2 600 update a newest linger
            3 850 reset a newest last reapplying
            4 853 terminate a current
            """
        for seed in UInt64(1)...7 { XCTAssertNil(try run(plan, seed: seed).violation) }
    }

    func testALaggingNodeFollowsAnUpdateToAResetThatIsNoLongerTheNewestRun() throws {
        let plan = """
            nodes 3 shards 1 archive false
            1 0 start a plain refuse idle
            2 600 freezeWorkers 300
            3 610 update a newest idle
            4 700 fault pauseFault any 1000
            5 710 reset a newest last reapplying
            8 1400 start a plain terminateExisting idle
            """
        for seed in UInt64(1)...25 { XCTAssertNil(try run(plan, seed: seed).violation) }
    }
}
