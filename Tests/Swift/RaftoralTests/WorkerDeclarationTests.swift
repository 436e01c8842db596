import Raftoral
import RaftoralMessages
import XCTest

private let single = StepQueue("single", limit: 1)

private struct Export: Workflow {
    static let runLimit = WorkflowLimit(2)
    static let stepQueues = [single]
    let seen: Happenings

    func run(_ name: String, _ context: Context<Self>) async throws {
        try await context.step("export", queue: single) {
            seen.record("export")
            try await seen.wait(for: "go on")
        }
    }
}

private struct Garbled: Workflow {
    static let schedule = WorkflowSchedule.cron("0 9 * * *", timeZone: "Europe/Atlantis", overlap: .wait)

    func run(_: Void, _ context: Context<Self>) async throws {}
}

/// Over loopback. `SwiftLimitTests` has the faults and the deploys, in virtual time.
final class WorkerDeclarationTests: LoopTestCase {
    func test_theLimitsOfAWorkerHoldFromItsFirstRun() throws {
        let seen = Happenings()
        try withPlainNodes { nodes, configuration in
            try await withWorker(configuration, workflows: Export(seen: seen), app: "shop", log: .silent) { worker in
                var runs: [StartedWorkflow<Export>] = []
                for name in ["a", "b", "c"] { runs.append(try await worker.start(Export.self, name)) }
                try await until("a step and a run wait") {
                    let limits = try await nodes[0].send(ListLimitsRequest(), kind: .read).limits
                    return limits.map { [$0.runningCount, $0.waitingCount] } == [[1, 1], [2, 1]]
                }
                try await seen.wait(for: "export")
                XCTAssertEqual(seen.all, ["export"])
                seen.record("go on")
                for run in runs { try await run.result() }
            }
        }
    }

    func test_aWorkerDoesNotStartWithAScheduleThatTheClusterRefuses() throws {
        try withPlainNodes { _, configuration in
            do {
                try await withWorker(configuration, workflows: Garbled(), app: "shop", log: .silent) { _ in }
                XCTFail("it has started")
            } catch { XCTAssertTrue("\(error)".contains("Europe/Atlantis"), "\(error)") }
        }
    }
}
