import Foundation
import Raftoral
import RaftoralTesting
import XCTest

private struct Outage: Error {}

/// Notes each attempt and its end, and hides the type of each error.
private struct Noting: StepMiddleware {
    let label: String
    let notes: Notes<String>

    func wrap<Output>(_ attempt: Attempt, _ next: () async throws -> Output) async throws -> Output {
        notes.add("\(label) \(attempt.workflowType) \(attempt.workflowID) \(attempt.name) \(attempt.number)")
        defer { notes.add("\(label) ends") }
        do { return try await next() } catch { throw Outage() }
    }
}

/// Its first attempt fails. It undoes the charge if the amount is 0.
private struct Purchase: Workflow {
    let notes: Notes<String>

    func run(_ cents: Double, _ context: Context<Self>) async throws -> Double {
        try await context.saga { saga in
            let share = try await saga.step("charge", timeout: .seconds(600)) { key in
                notes.add("body")
                if key.attempt == 1 { throw Outage() }
                return cents < 0 ? .infinity : cents
            } undo: { _, _ in
                notes.add("refund")
            }
            guard share != 0 else { throw WorkflowFailure("nothing to pay") }
            return share
        }
    }
}

private struct Tickets: Workflow {
    func run(_ count: Int, _ context: Context<Self>) async throws -> [UUID] {
        var tickets: [UUID] = []
        for seat in 0..<count { tickets.append(try await context.uuid(id: seat)) }
        return tickets
    }
}

final class StepMiddlewareTests: XCTestCase {
    private let notes = Notes<String>()

    func testMiddlewareWrapsEachAttemptAndNoReplay() async throws {
        let middleware = ["outer", "inner"].map { Noting(label: $0, notes: notes) }
        try await withTestCluster(Purchase(notes: notes), middleware: middleware) { cluster, time in
            let run = try await cluster.start(Purchase.self, 0, id: "p")
            try await time.advance(by: .seconds(10))
            await expectFailure("nothing to pay") { try await run.result() }
        }
        let attempts = [("charge 1", "body"), ("charge 2", "body"), ("undo charge 1", "refund")]
        XCTAssertEqual(
            notes.all,
            attempts.flatMap { ["outer Purchase p \($0)", "inner Purchase p \($0)", $1, "inner ends", "outer ends"] })
    }

    func testMiddlewareCannotRetryAStepWhoseResultCannotBeStored() async throws {
        let hiding = Noting(label: "", notes: Notes())
        try await withTestCluster(Purchase(notes: notes), middleware: [hiding], allowsPauses: true) { cluster, time in
            let run = try await cluster.start(Purchase.self, -1)
            try await time.advance(by: .seconds(60))
            expect(try await run.pausedSteps.map(\.attemptCount), is: [2])
        }
    }

    func testATestReplacesStepsByName() async throws {
        let steps: [String: StepReplacement] = [
            "charge": { $0.workflowID == "free" ? 0 : 7.5 },
            "undo charge": { [notes] attempt in
                notes.add("\(attempt.name) with a key of \(attempt.key.count)")
                return nil
            },
        ]
        try await withTestCluster(Purchase(notes: notes), steps: steps) { cluster, _ in
            expect(try await cluster.start(Purchase.self, 1).result(), is: 7.5)
            await expectFailure("nothing to pay") { try await cluster.start(Purchase.self, 1, id: "free").result() }
        }
        XCTAssertEqual(notes.all, ["undo charge with a key of 36"])
    }

    func testAnUnusedReplacementFailsATestOnlyIfAStepHasRunForReal() async throws {
        func purchase(replacing names: String...) async throws {
            var steps: [String: StepReplacement] = [:]
            for name in names { steps[name] = { _ in 7.5 } }
            try await withTestCluster(Purchase(notes: notes), steps: steps) { cluster, time in
                _ = try await cluster.start(Purchase.self, 1)
                try await time.advance(by: .seconds(10))
            }
        }
        try await purchase(replacing: "charge", "undo charge")
        do {
            try await purchase(replacing: "pay")
            XCTFail("the test has passed")
        } catch let unused as UnusedReplacements {
            XCTAssertEqual([unused.names, unused.realSteps], [["pay"], ["charge"]])
        }
    }

    /// The test cluster replays the run, and compares the result.
    func testUUIDsAreDistinctAndSurviveAReplay() async throws {
        try await withTestCluster(Tickets()) { cluster, _ in
            let tickets = try await cluster.start(Tickets.self, 5).result() + cluster.start(Tickets.self, 5).result()
            XCTAssertEqual(Set(tickets).count, 10)
            XCTAssertEqual(Set(tickets.map { $0.uuid.6 >> 4 }), [4])
        }
    }
}
