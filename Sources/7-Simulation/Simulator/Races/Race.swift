import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

extension Action {
    static let ofRaces: [Action] = [
        client("race", .races, rarely: .init(counts: 1...2), [.word(Race.Kind.allCases.map(\.rawValue))]) {
            clients, step in
            if let kind = Race.Kind(rawValue: step[0]) { await Race(kind, clients, step).play() }
        }
    ]
}

/// Calls that compete for one workflow more closely than random steps do. The plan's workers run it, and the auditor judges it.
///
/// Each call is repeated until it has an answer, so a starved one shows as a procedure that does not end. A restore or a promotion
/// stops a race at any point, and its workflows must then come to rest by themselves.
final class Race {
    enum Kind: String, CaseIterable {
        case signals, updates, queries, polls, stickyQueue, repairs, adoption

        var workflowType: String { Auditor.racePrefix + rawValue }
    }

    struct Over: Error {}

    let id: String
    let outside: Outside
    let caller: Caller
    let draw: RandomOptions
    private let kind: Kind
    private let clients: Clients
    private let era: Int
    private var openCount = 0

    fileprivate init(_ kind: Kind, _ clients: Clients, _ step: Plan.Step) {
        var random = clients.outside.world.random(step.tag)
        (self.kind, self.clients, outside) = (kind, clients, clients.outside)
        id = "\(Auditor.racePrefix)\(step.number)"
        draw = RandomOptions(seed: random.next())
        caller = Caller(outside, clients.machine.environment, seed: random.next())
        era = outside.era
    }

    fileprivate func play() async {
        switch kind {
        case .signals: try? await endUnderSignals()
        case .updates: try? await breakTasks()
        case .queries: try? await queryBusyRun()
        case .polls: try? await endTasksOfPoll()
        case .stickyQueue: try? await neglectStickyQueue()
        case .repairs: try? await repairAtOnce()
        case .adoption: try? await resetParent()
        }
        await join()
        caller.close()
    }

    var auditor: Auditor { outside.auditor }

    func pause(_ milliseconds: ClosedRange<Int>) async {
        await caller.sleep(milliseconds: UInt64(draw.number(milliseconds)))
    }

    func spawn(_ body: @escaping () async throws -> Void) {
        openCount += 1
        clients.run { [self] in
            try? await body()
            openCount -= 1
        }
    }

    /// Waits for all that was spawned.
    func join() async { while openCount > 0 { await pause(50...100) } }

    func wait(until isReached: () async throws -> Bool) async throws {
        var milliseconds = 20
        while try await !isReached() {
            await pause(milliseconds / 2...milliseconds)
            milliseconds = min(2 * milliseconds, 2_000)
        }
    }

    /// The era is odd during a restore.
    func checkIsOn() throws { if era != outside.era || era % 2 == 1 { throw Over() } }

    /// Returns nil if the call is refused with `code`. Any other refusal breaks a rule.
    @discardableResult
    func send<Request: MethodRequest>(
        _ request: Request, _ calls: Call..., unless code: GRPCCode? = nil,
        isFinal: (Request.Answer) -> Bool = { _ in true }
    ) async throws -> Request.Answer? {
        var answer: Request.Answer?
        try await wait {
            try checkIsOn()
            let result = await caller.send(request, noting: calls, timeout: 10, patience: 0, isFinal: isFinal)
            try checkIsOn()
            answer = try? result.get()
            guard case .failure(let status) = result else { return answer.map(isFinal) == true }
            if status.code == code || status.isPassing { return status.code == code }
            auditor.report(.responsesFollowState, of: id, "a \(Request.self) of \(id) is refused: \(status)")
            throw Over()
        }
        return answer
    }

    /// Returns the id of the run.
    @discardableResult
    func start(
        _ orders: String, as other: String? = nil,
        _ change: (inout Temporal.StartWorkflowExecutionRequest) -> Void = { _ in }
    ) async throws -> String {
        var request = Temporal.StartWorkflowExecutionRequest(
            ordered: other ?? id, type: kind.workflowType, tag: outside.nextTag(), orders: orders)
        // A late copy must not begin a second chain.
        request.workflowIDReusePolicy = .rejectDuplicate
        change(&request)
        return try await send(request, auditor.call(.start, request.requestID, on: request.workflowID))?.runID ?? ""
    }

    /// Returns a function that sends the same signal each time.
    func makeSignal(_ orders: String, to other: String? = nil) -> () async throws -> Void {
        let tag = outside.nextTag()
        let call = auditor.call(.signal, tag, on: other ?? id)
        let request = Temporal.SignalWorkflowExecutionRequest(
            namespace: defaultNamespace, workflowExecution: .init(workflowID: other ?? id), signalName: tag,
            input: Temporal.payloads(text: "- \(orders)"), requestID: tag)
        return { [self] in try await send(request, call, unless: .notFound) }
    }

    func signal(_ orders: String, to other: String? = nil) async throws { try await makeSignal(orders, to: other)() }

    func describe() async throws -> Temporal.WorkflowExecutionInfo? {
        let request = Temporal.DescribeWorkflowExecutionRequest(
            namespace: defaultNamespace, execution: .init(workflowID: id))
        return try await send(request)?.workflowExecutionInfo
    }

    /// Returns the id of the event that completes the workflow task with this number.
    @discardableResult
    func awaitTask(_ number: Int) async throws -> Int64 {
        var ends: [Temporal.HistoryEvent] = []
        try await wait {
            ends =
                await caller.history(of: .init(workflowID: id))?.filter { $0.eventType == .workflowTaskCompleted } ?? []
            try checkIsOn()
            return ends.count >= number
        }
        return ends[number - 1].eventID
    }
}
