import Raftoral
import RaftoralTesting
import XCTest

private struct BankDown: Error {}

private struct Payout: Workflow {
    let repairs: Notes<Bool>
    let keys: Notes<String>

    func run(_ payee: String, _ context: Context<Self>) async throws -> String {
        let retry = RetryPolicy(attemptCountMax: 2).onMaxAttempts(.pause)
        let receipt = try await context.step("pay/out", id: payee, retry: retry) { key throws -> String in
            if payee == "a/1" { keys.add(key) }
            if repairs.all.isEmpty { throw BankDown() }
            return "paid"
        }
        try await context.sleep(for: .seconds(3_600))
        return receipt
    }
}

final class PausedStepHandleTests: XCTestCase {
    func testAPauseFailsATestWithItsLastError() async throws {
        do {
            try await withTestCluster(Payout(repairs: Notes(), keys: Notes())) { cluster, time in
                _ = try await cluster.start(Payout.self, "b", id: "payout")
                try await time.advance(by: .seconds(60))
            }
            XCTFail("the test has passed")
        } catch let paused as StepPaused {
            XCTAssertEqual([paused.workflowID, paused.step], ["payout", "pay/out"])
            XCTAssertTrue(paused.failure.contains("BankDown"), paused.failure)
        }
    }

    func testAPausedStepTakesEachOfTheThreeAnswers() async throws {
        let repairs = Notes<Bool>()
        let keys = Notes<String>()
        try await withTestCluster(Payout(repairs: repairs, keys: keys), allowsPauses: true) { cluster, time in
            let retried = try await cluster.start(Payout.self, "a/1")
            let completed = try await cluster.start(Payout.self, "b")
            let failed = try await cluster.start(Payout.self, "c")
            try await time.advance(by: .seconds(60))
            let runs = try await cluster.workflows().reduce(into: [WorkflowSummary]()) { $0.append($1) }
            let waits = try await cluster.waits(of: runs)
            XCTAssertEqual(waits.values.map(\.reason), [.stepPaused, .stepPaused, .stepPaused])
            expect(try await retried.currentWait?.isStuck, is: true)

            let steps = try await retried.pausedSteps
            XCTAssertEqual(
                steps.map { "\($0.name) \($0.id) \($0.attemptCount) \($0.isSingleAttempt)" }, ["pay/out a/1 2 false"])
            XCTAssertEqual(keys.all.map { Optional($0) }, [steps.first?.key, steps.first?.key])
            XCTAssertEqual(steps.first?.failure.contains("BankDown"), true)
            try await completed.pausedSteps.first?.complete(with: "by hand")
            try await failed.pausedSteps.first?.fail()
            repairs.add(true)
            try await steps.first?.retry()
            await expectFailure("notFound") { try await steps.first?.fail() }

            try await time.advance(by: .seconds(60))
            let wait = try await retried.currentWait
            XCTAssertEqual(wait?.reason, .timer)
            XCTAssertNotNil(wait?.until)
            try await time.advance(by: .seconds(3_600))
            expect(try await retried.result(), is: "paid")
            expect(try await completed.result(), is: "by hand")
            await expectFailure("BankDown") { try await failed.result() }
            expect(try await retried.currentWait, is: nil)
            expect(try await retried.pausedSteps.count, is: 0)
        }
    }
}
