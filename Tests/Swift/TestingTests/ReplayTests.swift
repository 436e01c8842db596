import Raftoral
import RaftoralTesting
import XCTest

/// The same workflow in several states of its code.
private struct Invoice: Workflow {
    enum Code { case same, renamedStep, furtherStep, earlierEnd, otherEnd }
    static let paid = Signal<Int>("paid")
    let code: Code
    static var workflowType: String { "Invoice" }

    func run(_ cents: Int, _ context: Context<Self>) async throws -> Int {
        if code == .earlierEnd { return 0 }
        if code == .furtherStep { try await context.step("check") {} }
        // Bodies are not called by a replay.
        let number = try await context.step(code == .renamedStep ? "draw" : "number") {
            guard code == .same else { throw WorkflowFailure("called") }
            return 7
        }
        async let reminder = context.step("book") { number }
        let sum = try await context.next(Self.paid) + reminder
        if code == .otherEnd { throw WorkflowFailure("no") }
        return sum
    }
}

final class ReplayTests: XCTestCase {
    private func histories() async throws -> (running: WorkflowHistory, ended: WorkflowHistory) {
        try await withTestCluster(Invoice(code: .same)) { cluster, time in
            let run = try await cluster.start(Invoice.self, 100, id: "i")
            try await time.advance(by: .seconds(1))
            let running = WorkflowHistory(try await run.handle.describe())
            try await run.send(Invoice.paid, 100)
            let result = try await run.result()
            XCTAssertEqual(result, 107)
            return (running, WorkflowHistory(try await run.handle.describe()))
        }
    }

    func testCodeIsComparedWithHistories() async throws {
        let (running, ended) = try await histories()
        let thread = try LoopThread()
        func divergence(_ history: WorkflowHistory, _ code: Invoice.Code) async throws -> String? {
            try await history.divergence(on: thread.loop) { $0.register(Invoice(code: code)) }
        }
        for history in [running, ended] {
            let same = try await divergence(history, .same)
            XCTAssertNil(same)
            for code in [Invoice.Code.renamedStep, .furtherStep, .earlierEnd] {
                let reason = try await divergence(history, code) ?? "none"
                XCTAssertTrue(reason.hasPrefix("determinism violation at position "), reason)
            }
        }
        let future = try await divergence(running, .otherEnd)
        XCTAssertNil(future, "the run has not come so far")
        let past = try await divergence(ended, .otherEnd)
        XCTAssertEqual(past, "the run was completed, and the code ends it as failed: no")
        let unknown = try await running.divergence(on: thread.loop) { _ in }
        XCTAssertEqual(unknown, "workflow \"Invoice\" version 1 is not registered")
        await thread.end()
    }

    func testTheRunningWorkflowsOfAClusterAreChecked() async throws {
        try await withTestCluster(Invoice(code: .same)) { cluster, time in
            for number in 1...3 { _ = try await cluster.start(Invoice.self, number, id: "i\(number)") }
            try await time.advance(by: .seconds(1))
            let thread = try LoopThread()
            let same = try await cluster.checkReplay(on: thread.loop) { $0.register(Invoice(code: .same)) }
            XCTAssertEqual(same.checkedCount, 3)
            XCTAssertTrue(same.divergences.isEmpty, "\(same.divergences)")
            let other = try await cluster.checkReplay(limit: 2, on: thread.loop) {
                $0.register(Invoice(code: .renamedStep))
            }
            XCTAssertEqual(other.divergences.map(\.workflowID), ["i3", "i2"])
            await thread.end()
        }
    }
}
