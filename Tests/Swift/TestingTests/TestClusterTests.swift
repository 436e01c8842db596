import Raftoral
import RaftoralTesting
import XCTest

private struct Reminder: Workflow {
    static let answer = Signal<String>("answer")
    let notes: Notes<String>

    /// The hours after which something happened.
    func run(_ name: String, _ context: Context<Self>) async throws -> [Int] {
        let start = try await context.now()
        func hours() async throws -> Int {
            Int((try await context.now().timeIntervalSince(start) / 3600).rounded())
        }
        var times: [Int] = []
        for day in 1...3 {
            if try await context.next(Self.answer, within: .seconds(86_400)) != nil {
                return times + [try await hours()]
            }
            try await context.step("remind", id: day) { notes.add("reminder \(day)") }
            times.append(try await hours())
        }
        try await context.sleep(for: .seconds(4 * 86_400))
        return times + [try await hours()]
    }
}

private struct Stubborn: Workflow {
    let notes: Notes<String>

    func run(_ failures: Int, _ context: Context<Self>) async throws -> Int {
        let retry = RetryPolicy(attemptCountMax: .max, initialBackoff: .seconds(3600), backoffMax: .seconds(86_400))
        return try await context.step("call", retry: retry) {
            notes.add("call")
            guard notes.all.count > failures else { throw WorkflowRefusal() }
            return notes.all.count
        }
    }
}

private struct WorkflowRefusal: Error {}

final class TestClusterTests: XCTestCase {
    private let notes = Notes<String>()

    func testAWeekPassesStepByStep() async throws {
        try await withTestCluster(Reminder(notes: notes)) { cluster, time in
            let run = try await cluster.start(Reminder.self, "Ada")
            try await time.advance(by: .seconds(7 * 86_400 + 60))
            let times = try await run.result()
            XCTAssertEqual(times, [24, 48, 72, 168], "each wait begins when the one before it ends")
        }
        XCTAssertEqual(notes.all, ["reminder 1", "reminder 2", "reminder 3"])
    }

    func testWhatIsNotDueDoesNotHappen() async throws {
        try await withTestCluster(Reminder(notes: notes)) { cluster, time in
            let run = try await cluster.start(Reminder.self, "Ada")
            try await time.advance(by: .seconds(86_000))
            XCTAssertEqual(notes.all, [])
            try await time.advance(by: .seconds(500))
            XCTAssertEqual(notes.all, ["reminder 1"])
            try await run.send(Reminder.answer, "yes")
            let times = try await run.result()
            XCTAssertEqual(times, [24, 24])
        }
    }

    func testPausesBeforeRetriesPass() async throws {
        try await withTestCluster(Stubborn(notes: notes)) { cluster, time in
            let run = try await cluster.start(Stubborn.self, 4)
            try await time.advance(by: .seconds(3600))
            XCTAssertEqual(notes.all.count, 2)
            try await time.advance(by: .seconds(20 * 3600))
            let callCount = try await run.result()
            XCTAssertEqual(callCount, 5)
        }
    }

    func testAStepThatDoesNotEndIsNamedInsteadOfWaitedFor() async throws {
        try await withTestCluster(registering: { workflows in
            workflows.register("hang") { (context, _: Int) in
                try await context.step("hang") { try await Task.sleep(for: .seconds(3600)) }
            }
        }) { cluster, time in
            _ = try await cluster.start("hang", input: 1, returning: Int?.self)
            do {
                try await time.advance(by: .seconds(1), patience: .milliseconds(50))
                XCTFail("time passes")
            } catch let busy as TestClusterBusy { XCTAssertEqual(busy.patience, .milliseconds(50)) }
        }
    }
}
