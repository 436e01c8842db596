import Raftoral
import RaftoralTesting
import XCTest

/// Its compensation takes two attempts, so it ends some time after its cancellation.
private struct Delivery: Workflow {
    let notes: Notes<String>

    func run(_ unused: Int, _ context: Context<Self>) async throws -> Int {
        try await context.saga { undo in
            undo("recall") { [notes] token in
                if token.attempt == 1 { throw Busy() }
                notes.add("recalled")
            }
            try await context.sleep(for: .seconds(1_000))
            try await context.step("ship") { [notes] _ in notes.add("shipped") }
        }
        return 0
    }

    private struct Busy: Error {}
}

private struct Order: Workflow {
    let notes: Notes<String>

    /// - Parameter work: what the saga waits for when it is cancelled, or when its other task fails.
    func run(_ work: String, _ context: Context<Self>) async throws -> Int {
        try await context.saga { undo in
            undo("refund") { [notes] _ in notes.add("refunded") }
            try await withThrowingTaskGroup(of: Int.self) { group in
                group.addTask {
                    if work == "activity" { return try await context.activity("ship", on: "nobody", 0) }
                    return try await context.child(Delivery.self, 0, id: "delivery")
                }
                group.addTask {
                    try await context.sleep(for: .seconds(100))
                    throw WorkflowFailure("too late")
                }
                for try await _ in group {}
            }
        }
        return 0
    }
}

final class SagaTests: XCTestCase {
    func testAChildEndsBeforeItsParentCompensates() async throws {
        for isCancelled in [true, false] {
            let notes = Notes<String>()
            try await withTestCluster(Order(notes: notes), Delivery(notes: notes)) { cluster, time in
                let order = try await cluster.start(Order.self, "child")
                try await time.advance(by: .seconds(1))
                if isCancelled { try await order.cancel() }
                try await time.advance(by: .seconds(200))
                await expectFailure(isCancelled ? "cancelled" : "too late") { try await order.result() }
                XCTAssertEqual(notes.all, ["recalled", "refunded"])
                let report = try await cluster.checkReplay(with: Order(notes: notes), Delivery(notes: notes))
                XCTAssertTrue(report.divergences.isEmpty, "\(report.divergences)")
            }
        }
    }

    func testAQueuedActivityIsWithdrawnBeforeTheCompensation() async throws {
        let notes = Notes<String>()
        try await withTestCluster(Order(notes: notes)) { cluster, time in
            let order = try await cluster.start(Order.self, "activity")
            try await time.advance(by: .seconds(1))
            try await order.cancel()
            await expectFailure("cancelled") { try await order.result() }
            XCTAssertEqual(notes.all, ["refunded"])
            let activity = try await order.handle.describe().checkpoints.first { $0.kind == "activity" }
            XCTAssertEqual(activity?.failure, "it was cancelled")
        }
    }
}
