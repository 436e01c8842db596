import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

/// In tests and in development, a run continues from a replay after each step.
final class StepReplayTests: XCTestCase {
    private let ledger = Ledger()

    private func outcome(replaysSteps: Bool = true, _ code: @escaping Code) throws -> String {
        let cluster = TestCluster(nodeCount: 1, registry: .of(isStrict: true, code))
        cluster[1].runtime?.replaysSteps = replaysSteps
        let id = try cluster.startRun("code")
        cluster.run()
        return try cluster.outcome(id) + cluster.run(id).stalled
    }

    func test_whatABodyChangesInItsWorkflowIsGone() throws {
        let code: Code = { context in
            let discounts = Ledger()
            try await context.step("look up") { discounts.record("discount") }
            return 1_000 - 100 * discounts.count("discount")
        }
        XCTAssertEqual(try outcome(replaysSteps: false, code), "completed 900")
        for isMirrored in [false, true] {
            XCTAssertEqual(try TestCluster.$isMirrored.withValue(isMirrored) { try outcome(code) }, "completed 1000")
        }
    }

    func test_anIDThatDiffersInAReplayStallsTheFirstRun() throws {
        let found = try outcome { [ledger] context in
            ledger.record("execution")
            try await context.step("pay", id: ledger.count("execution")) { ledger.record("paid") }
            return 0
        }
        XCTAssertTrue(found.contains("a clock or a random value"), found)
        XCTAssertEqual(ledger.count("paid"), 1)
    }

    func test_aReplayInterruptsNoBodyAndNoDelay() throws {
        let found = try outcome { [ledger] context in
            ledger.record("execution")
            async let quick: Void = context.step("quick") { ledger.record("quick") }
            async let slow: Void = context.step("slow", retry: .brief) { (key: String) in
                ledger.record("slow")
                if key.attempt == 1 { throw Outage() }
            }
            _ = try await (quick, slow)
            return 0
        }
        XCTAssertEqual(found, "completed 0")
        XCTAssertEqual(["execution", "quick", "slow"].map { ledger.count($0) }, [2, 1, 2])
    }

    func test_aLongRunIsReplayedLessOften() throws {
        let found = try outcome { [ledger] context in
            ledger.record("execution")
            for number in 0..<200 { try await context.step("pay", id: number) { ledger.record("paid") } }
            return 0
        }
        XCTAssertEqual(found, "completed 0")
        XCTAssertEqual(ledger.count("paid"), 200)
        XCTAssertTrue((100...110).contains(ledger.count("execution")), "\(ledger.count("execution"))")
    }
}
