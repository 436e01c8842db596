import Raftoral
import RaftoralMessages
import RaftoralNode
import RaftoralTesting
import XCTest

private struct BankDown: Error {}

/// Its ledger has one line for each call that has acted, whatever the key.
private struct Bank: Sendable {
    let repairs = Notes<Bool>()
    let ledger = Notes<String>()

    func book(_ line: String) throws {
        guard !repairs.all.isEmpty else { throw BankDown() }
        ledger.add(line)
    }
}

private struct Shop: Workflow {
    let bank: Bank

    func run(_ shape: String, _ context: Context<Self>) async throws -> Bool {
        @Sendable func pay(_ line: String, retry: RetryPolicy = .default) async throws {
            try await context.step("pay", id: line, retry: retry) { try bank.book(line) }
        }
        switch shape {
        case "loop": for month in 1...2 { try await pay("month \(month)") }
        case "parallel":
            async let first: Void = pay("first")
            async let second: Void = pay("second")
            _ = try await (first, second)
        case "parent": return try await context.child(Shop.self, "child", id: "child")
        case "single": try await pay(shape, retry: .none)
        case "fails": try await pay(shape, retry: .default.onMaxAttempts(.fail))
        case "saga", "declined":
            try? await context.saga { saga in
                try await saga.step("reserve", undoRetry: .default) { _ in
                } undo: { _, _ in
                    try bank.book("release of \(shape)")
                }
                guard shape == "saga" else { throw WorkflowFailure("declined") }
                try await pay(shape)
            }
        default: try await pay(shape)
        }
        return true
    }
}

final class OutageDrillTests: XCTestCase {
    func testOneJobFinishesAllRunsAfterAnOutage_withEachEffectOnce() async throws {
        let bank = Bank()
        try await withTestCluster(Shop(bank: bank), allowsPauses: true) { cluster, time in
            var runs: [StartedWorkflow<Shop>] = []
            for shape in ["plain", "loop", "parallel", "parent", "saga", "declined"] {
                runs.append(try await cluster.start(Shop.self, shape, id: shape))
            }
            let single = try await cluster.start(Shop.self, "single", id: "single")
            let failed = try await cluster.start(Shop.self, "fails", id: "fails")
            try await time.advance(by: .seconds(7_200))

            let problems = try await cluster.call { node throws(GRPCStatus) in
                try await node.call(GetOverviewRequest()).problems
            }
            XCTAssertEqual(
                Set(problems.map { "\($0.count) \($0.reason) \($0.activityType) \($0.cause)" }),
                ["5 stepPaused pay BankDown", "1 stepPaused undo reserve BankDown", "1 stepInDoubt pay BankDown"])
            let ids = [try await failed.handle.describe().summary.runID.description]
            let failures = try await cluster.call { node throws(GRPCStatus) in
                try await node.call(GetFailuresRequest(runIDs: ids)).failures
            }
            XCTAssertEqual(failures.map(\.hasUsedUpAttempts), [true])

            bank.repairs.add(true)
            let job = StartBatchAnswerRequest(
                query: "RaftoralWaitReason IN ('StepPaused', 'StepInDoubt')", answer: "retry", jobID: "job",
                reason: "drill")
            _ = try await cluster.call { node throws(GRPCStatus) in try await node.call(job) }
            for run in runs { expect(try await run.result(), is: true) }

            // The job has skipped it.
            _ = try await cluster.call { node throws(GRPCStatus) in
                let paused = try await node.call(GetPausedStepsRequest(workflowID: "single"))
                return try await node.call(
                    AnswerStepRequest(
                        workflowID: "single", runUUID: paused.runUUID, activityID: paused.steps.first?.activityID ?? "",
                        pauseID: paused.steps.first?.pauseID ?? 0, answer: "complete"))
            }
            expect(try await single.result(), is: true)
            XCTAssertEqual(
                bank.ledger.all.sorted(),
                ["child", "first", "month 1", "month 2", "plain", "release of declined", "saga", "second"])
            let report = try await cluster.checkReplay(with: Shop(bank: bank))
            XCTAssertTrue(report.divergences.isEmpty, "\(report.divergences)")
        }
    }
}
