import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

struct Outage: Error {}
struct Declined: Error, Codable {}

/// A workflow that chooses to pause, with the code of a test.
struct Pausing: Workflow {
    typealias Failure = Declined
    static let workflowType = "code"
    static let onMaxAttempts = OnMaxAttempts.pause
    let code: @Sendable (WorkflowContext) async throws -> Int

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int { try await code(context) }
}

extension Ledger {
    /// Records the attempt, and fails until the ledger has "repaired".
    func attempt(_ name: String, _ token: StepToken) throws -> Int {
        record("\(name) \(token.attempt)")
        guard count("repaired") > 0 else { throw Outage() }
        return 1
    }
}

extension TestCluster {
    /// With one run of the workflow, whose id is "w", after it has come to rest.
    static func running(
        _ workflow: some Workflow, limits: WorkflowLimits = WorkflowLimits(), level: UInt32 = Version.protocolLevel,
        threads: TestLoop? = nil, until end: Nanoseconds = .seconds(86_400)
    ) throws -> (TestCluster, RunID) {
        var registry = WorkflowRegistry()
        registry.register(workflow)
        let cluster = TestCluster(limits: limits, registry: registry, threads: threads, level: level)
        let run = try cluster.startRun("code")
        cluster.run(until: end)
        return (cluster, run)
    }

    func pausedSteps(_ run: RunID) -> [PendingActivity] { self[1].machine.run(run.index)?.pausedSteps ?? [] }
    func pausedIDs(_ run: RunID) -> [String] { pausedSteps(run).map(\.id) }

    @discardableResult
    func answer(_ step: PendingActivity, _ answer: StepAnswer, result: String = "null") -> ExecutionResult {
        execute(
            .answerStep(
                execution: .init(workflowID: "w"), activityID: step.id, pauseID: step.pause?.pauseID ?? 0,
                answer: answer, result: Payload(data: Array(result.utf8)).list))
    }

    /// Answers the first paused step, and lets the run come to rest.
    func answer(in id: RunID, _ word: StepAnswer, result: String = "null") throws {
        XCTAssertEqual(answer(try XCTUnwrap(pausedSteps(id).first), word, result: result), .done)
        run()
    }

    func cancel() { execute(.cancel(request: .init(workflowExecution: .init(workflowID: "w")))) }

    /// Node 1 reads its state from the store, and replays the run.
    func restartOwner(of id: RunID) throws {
        crash(1)
        try restart(1)
        try changeOwner(id, to: 1)
        run()
    }
}
