import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

@testable import RaftoralEngine
@testable import RaftoralRuntime

typealias Code = @Sendable (WorkflowContext) async throws -> Int

/// A strict workflow with the code of a test.
struct Strict: Workflow {
    typealias Failure = Declined
    static let workflowType = "code"
    let code: Code

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int { try await code(context) }
}

/// One that is strict in runs of former levels, too.
struct DeclaredStrict: Workflow {
    static let workflowType = "code"
    static let isStrict = true
    let code: Code

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int { try await code(context) }
}

/// One that is not strict.
struct Lenient: Workflow {
    static let workflowType = "code"
    static let isStrict = false
    let code: Code

    func run(_ unused: Int?, _ context: Context<Self>) async throws -> Int { try await code(context) }
}

extension RetryPolicy {
    /// Three attempts, 100 ms and 200 ms apart.
    static let brief = RetryPolicy(attemptCountMax: 3, initialBackoff: .milliseconds(100))
}

extension WorkflowRegistry {
    static func of(isStrict: Bool, _ code: @escaping Code) -> WorkflowRegistry {
        var registry = WorkflowRegistry()
        if isStrict { registry.register(Strict(code: code)) } else { registry.register(Lenient(code: code)) }
        return registry
    }
}

extension TestCluster {
    func signal(_ name: String, _ json: String) {
        let input = Payload(data: Array(json.utf8)).list
        execute(.signal(request: .init(workflowExecution: .init(workflowID: "w"), signalName: name, input: input)))
    }

    @discardableResult
    func update(_ name: String, _ json: String = "null") -> ExecutionResult {
        let request = Temporal.Request(
            meta: .init(updateID: json == "null" ? name : json),
            input: Temporal.Input(name: name, args: Payload(data: Array(json.utf8)).list).encoded())
        return execute(.update(request: .init(workflowExecution: .init(workflowID: "w"), request: request)))
    }

    func events(of id: RunID) -> [Temporal.EventType] {
        guard let history = self[1].machine.run(id.index)?.history else { return [] }
        return (1...history.count).compactMap { history.event($0)?.eventType }
    }

    /// Drops this event of the workflow "w" and all later ones. Returns the new run.
    func reset(before eventID: Int64, _ repair: Repair? = nil) throws -> RunID {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: eventID, requestID: "reset")
        let result = execute(.reset(.init(runID: "reset", request: request, repair: repair)))
        guard case .started(let index, _, _, _) = result else { throw TestFailure("\(result)") }
        return RunID(group: 1, index: index)
    }

    /// What a check before a deployment says. It has a loop and a clock of its own.
    func verdict(on id: RunID, with code: WorkflowRegistry, _ clock: TestClock = TestClock()) throws -> RunReplay
        .Outcome?
    {
        let (run, loop) = (try run(id), TestLoop())
        let copy = WorkflowRun(
            .init(workflowID: "w", type: run.type, version: 1, input: run.input),
            ApplyContext(group: id.group, index: id.index, timeMilliseconds: 0))
        for record in run.records { copy.insert(record) }
        copy.namesCalls = run.namesCalls
        copy.followsContract = run.followsContract
        copy.storesAttempts = run.storesAttempts
        copy.openSteps = run.openSteps
        copy.cancelIndex = run.cancelIndex
        let replay = RunReplay(copy, status: run.status, with: code, on: loop, clock)
        var outcome: RunReplay.Outcome?
        replay.start { outcome = $0 }
        while loop.run(), let next = clock.nextDue { clock.advance(to: next) }
        return withExtendedLifetime(replay) { outcome }
    }

    /// Node 1 crashes, starts with this code, and claims the run.
    func deploy(_ code: WorkflowRegistry, for id: RunID) throws {
        crash(1)
        inbox = []
        registry = code
        try restart(1)
        try changeOwner(id, to: 1)
    }
}
