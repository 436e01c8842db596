import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The only client of a sample. It knows the state of its workflow, and so the response to each call, until one has an unknown
/// outcome. Then it stops, and the auditor judges what there is.
final class SampleClient {
    struct LostTrack: Error {}

    let id: String
    let draw: RandomOptions
    let outside: Outside
    private let caller: Caller
    private let step: Plan.Step
    private let era: Int
    private var tagCount = 0

    init(_ clients: Clients, _ step: Plan.Step) {
        var random = clients.outside.world.random(step.tag)
        id = "\(Predictions.samplePrefix)-\(step.number)"
        draw = RandomOptions(seed: random.next())
        outside = clients.outside
        caller = clients.caller(of: step)
        self.step = step
        era = outside.era
    }

    var isCalm: Bool { outside.auditor.calm != nil }
    func execution(_ runID: String = "") -> Temporal.WorkflowExecution { .init(workflowID: id, runID: runID) }
    func pause(upTo milliseconds: Int) async { await caller.sleep(milliseconds: UInt64(draw.number(1...milliseconds))) }

    func tag() -> String {
        tagCount += 1
        return "\(step.tag)n\(tagCount)"
    }

    func expect(_ rule: Rule, _ subject: String) -> Expectation {
        Expectation(outside.auditor, rule, of: id, "\(subject) of \(self.id)")
    }

    func note(_ kind: Effect.Kind, _ tag: String, mustAct: Bool = true) -> Call {
        let call = outside.auditor.call(kind, tag, on: id)
        call.mustAct = mustAct
        return call
    }

    /// Returns a response or a refusal. Only reads are retried.
    func attempt<Request: MethodRequest>(_ request: Request, _ calls: [Call] = []) async throws -> Result<
        Request.Answer, GRPCStatus
    > {
        let writes = Outside.writingPaths.contains(Request.methodPath)
        let result = await caller.send(request, noting: calls, timeout: 12, patience: writes ? 0 : 5)
        if case .failure(let status) = result, !status.isRefusal { throw LostTrack() }
        // The era is odd during a restore.
        guard era == outside.era, era % 2 == 0 else { throw LostTrack() }
        return result
    }

    /// The call must succeed.
    @discardableResult
    func send<Request: MethodRequest>(_ request: Request, _ calls: Call...) async throws -> Request.Answer {
        let result = try await attempt(request, calls)
        // Updates and queries are refused while workflow tasks keep failing.
        if case .failure(let status) = result, isCalm || status.code != .failedPrecondition {
            expect(.responsesFollowState, "a \(Request.self)").that(false, else: "is refused: \(status)")
        }
        return try result.get()
    }

    func send<Request: MethodRequest>(_ request: Request, refusedWith code: GRPCCode, because reason: String)
        async throws
    {
        var found = GRPCCode.ok
        if case .failure(let status) = try await attempt(request) { found = status.code }
        expect(.responsesFollowState, "although \(reason), a \(Request.self)").equal("status", found, code)
    }

    /// Starts the first run in one of two ways, and returns its id.
    @discardableResult
    func begin(_ start: Temporal.StartWorkflowExecutionRequest) async throws -> String {
        let call = note(.start, start.requestID)
        guard draw.chance(30) else { return try await send(start, call).runID }
        return try await send(withSignal(start), call, note(.signal, start.requestID)).runID
    }

    func start(_ orders: String) -> Temporal.StartWorkflowExecutionRequest {
        draw.start(id, tag: tag(), orders: orders)
    }

    func withSignal(_ start: Temporal.StartWorkflowExecutionRequest) -> Temporal.SignalWithStartWorkflowExecutionRequest
    {
        .init(
            namespace: defaultNamespace, workflowID: id, workflowType: start.workflowType, taskQueue: start.taskQueue,
            input: start.input,
            workflowExecutionTimeout: start.workflowExecutionTimeout, workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout, identity: start.identity, requestID: start.requestID,
            workflowIDReusePolicy: start.workflowIDReusePolicy, signalName: start.requestID,
            signalInput: draw.payloads(),
            retryPolicy: start.retryPolicy, cronSchedule: start.cronSchedule, memo: start.memo,
            searchAttributes: start.searchAttributes,
            header: start.header, workflowStartDelay: start.workflowStartDelay,
            workflowIDConflictPolicy: start.workflowIDConflictPolicy,
            userMetadata: start.userMetadata, priority: start.priority, links: start.links)
    }

    func signalRequest(_ orders: String, to runID: String = "") -> Temporal.SignalWorkflowExecutionRequest {
        let tag = tag()
        return .init(
            namespace: defaultNamespace, workflowExecution: execution(runID), signalName: tag,
            input: Temporal.payloads(text: "- \(orders)"),
            identity: draw.word(), requestID: tag, header: draw.header(), links: draw.links())
    }

    func signal(_ orders: String, mayHaveEnded: Bool = false) async throws {
        let request = signalRequest(orders)
        let call = note(.signal, request.signalName)
        if mayHaveEnded { _ = try await attempt(request, [call]) } else { try await send(request, call) }
    }

    func cancellation() -> Temporal.RequestCancelWorkflowExecutionRequest {
        .init(
            namespace: defaultNamespace, workflowExecution: execution(), identity: draw.word(), requestID: tag(),
            reason: tag(), links: draw.links())
    }

    func termination() -> Temporal.TerminateWorkflowExecutionRequest {
        .init(
            namespace: defaultNamespace, workflowExecution: execution(), reason: tag(), details: draw.payloads(),
            identity: draw.word(),
            links: draw.links())
    }

    /// Ends an open run that has no retries in any way, and returns its status.
    @discardableResult
    func end(_ runID: String) async throws -> Temporal.WorkflowExecutionStatus {
        let status: Temporal.WorkflowExecutionStatus = draw.one(of: [
            .completed, .completed, .failed, .canceled, .terminated,
        ])
        switch status {
        case .canceled:
            let request = cancellation()
            try await send(request, note(.cancellation, request.reason))
        case .terminated:
            let request = termination()
            try await send(request, note(.termination, request.reason))
        default: try await signal(status == .failed ? "fail" : "complete")
        }
        try await awaitEnd(of: runID)
        expect(.readsAreExact, "the ended run").equal("status", try await describe()?.status, status)
        return status
    }

    @discardableResult
    func describe(_ runID: String = "") async throws -> Temporal.WorkflowExecutionInfo? {
        try await send(
            Temporal.DescribeWorkflowExecutionRequest(namespace: defaultNamespace, execution: execution(runID))
        ).workflowExecutionInfo
    }

    /// Waits as a client waits for a result, and returns the closing event.
    @discardableResult
    func awaitEnd(of runID: String) async throws -> Temporal.HistoryEvent {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: defaultNamespace, execution: execution(runID), waitNewEvent: true,
            historyEventFilterType: .closeEvent)
        guard let event = Temporal.events(of: try await send(request).history).first else { throw LostTrack() }
        return event
    }

    /// - Parameter follows: it waits for new events until the run ends.
    func history(of runID: String, pageSize: Int = 0, follows: Bool = false) async throws -> [Temporal.HistoryEvent] {
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: defaultNamespace, execution: execution(runID), maximumPageSize: Int32(pageSize),
            waitNewEvent: follows)
        var events: [Temporal.HistoryEvent] = []
        repeat {
            let response = try await send(request)
            let page = Temporal.events(of: response.history)
            if page.isEmpty, follows { throw LostTrack() }
            expect(.readsAreExact, "a page of the history").that(
                pageSize == 0 || page.count <= pageSize, else: "has \(page.count) events")
            events += page
            request.nextPageToken = page.isEmpty ? [] : response.nextPageToken
        } while !request.nextPageToken.isEmpty && events.count < Self.eventCountMax
        return events
    }

    /// A reader of a sample's history stops after so many events, which only pages without end would give it.
    private static let eventCountMax = 1_000

    /// Waits for the end of the run. All ways to read its history must then agree.
    func read(_ runID: String) async throws {
        let followed = draw.chance(25) ? try await history(of: runID, pageSize: draw.number(0...9), follows: true) : nil
        let last = try await awaitEnd(of: runID)
        let (whole, expect) = (try await history(of: runID), expect(.readsAreExact, "run \(runID)"))
        let next = Run(workflowID: id, runID: runID, events: whole).nextRunID ?? ""
        // A client that does not say otherwise follows only continue-as-new.
        if case .workflowExecutionContinuedAsNewEventAttributes(let end) = last.attributes {
            expect.equal("successor in its result", end.newExecutionRunID, next)
        } else {
            expect.that(
                last == whole.last && next.isEmpty, else: "has a result that is not the last event of its chain")
        }
        var paged = followed ?? []
        if followed == nil, draw.chance(50) {
            paged = try await history(of: runID, pageSize: draw.number(whole.count / 4 + 1...whole.count + 1))
        } else if followed == nil {
            var request = Temporal.GetWorkflowExecutionHistoryReverseRequest(
                namespace: defaultNamespace, execution: execution(runID), maximumPageSize: Int32(draw.number(0...3)))
            for _ in whole {
                let page = try await send(request)
                paged = Temporal.events(of: page.history).reversed() + paged
                request.nextPageToken = page.nextPageToken
                if page.nextPageToken.isEmpty { break }
            }
        }
        expect.that(paged == whole, else: "has \(whole.count) events, and in pages \(paged.map(\.eventID))")
        try await describe(runID)
    }
}
