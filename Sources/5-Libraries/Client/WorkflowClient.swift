import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime
import RaftoralTransport

/// Whoever can start workflows and await them: a node in this program (`RunningNode`), or a connection to a cluster
/// elsewhere (`RaftoralClient`).
public protocol WorkflowClient: Sendable {
    /// Transforms the values that starts and handles send and receive. The calls that take requests pass payloads as they are.
    var codec: (any PayloadCodec)? { get }
    /// Keeps the values over 128 KiB that starts and handles send, and has those that they receive.
    var store: (any PayloadStore)? { get }

    func startWorkflow(_ request: StartWorkflowRequest) async throws(WorkflowCallError) -> StartWorkflowResponse

    /// Waits until the run has ended, at most for `timeout`.
    func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Duration?
    ) async throws(WorkflowCallError) -> GetWorkflowResultResponse

    /// Reads all pages, unless the request asks for one.
    func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(WorkflowCallError) -> DescribeWorkflowResponse

    /// Ends a run, wherever it is executed. A run that has ended stays as it is; the answer says how it ended.
    func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse

    /// Removes a run with its history. One that has not ended is terminated first.
    func deleteWorkflow(_ request: DeleteWorkflowRequest) async throws(WorkflowCallError) -> DeleteWorkflowResponse

    /// Sends a signal to a run. A repetition with the same request id has no effect.
    func signalWorkflow(_ request: SignalWorkflowRequest) async throws(WorkflowCallError) -> SignalWorkflowResponse

    /// Asks a run to end. It may undo what it has done before.
    func cancelWorkflow(_ request: CancelWorkflowRequest) async throws(WorkflowCallError) -> CancelWorkflowResponse

    /// A page of the runs, newest first.
    func listWorkflows(_ request: ListWorkflowsRequest) async throws(WorkflowCallError) -> ListWorkflowsResponse

    /// Waits until the run has reported something that the caller does not know, or has ended.
    func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse

    /// The newest value that a run has published under a name.
    func queryWorkflow(_ request: QueryWorkflowRequest) async throws(WorkflowCallError) -> QueryWorkflowResponse

    /// Gives a run an update, and waits for its answer. A repetition with the same request id gets the same answer.
    func updateWorkflow(_ request: UpdateWorkflowRequest) async throws(WorkflowCallError) -> UpdateWorkflowResponse
}

// For clients of programs that were written when these calls did not exist.
extension WorkflowClient {
    public var codec: (any PayloadCodec)? { nil }
    public var store: (any PayloadStore)? { nil }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse { throw cannot("terminate workflows") }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(WorkflowCallError) -> DeleteWorkflowResponse {
        throw cannot("delete workflows")
    }

    public func signalWorkflow(
        _ request: SignalWorkflowRequest
    ) async throws(WorkflowCallError) -> SignalWorkflowResponse { throw cannot("send signals") }

    public func cancelWorkflow(
        _ request: CancelWorkflowRequest
    ) async throws(WorkflowCallError) -> CancelWorkflowResponse { throw cannot("cancel workflows") }

    public func listWorkflows(
        _ request: ListWorkflowsRequest
    ) async throws(WorkflowCallError) -> ListWorkflowsResponse { throw cannot("list workflows") }

    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse { throw cannot("follow workflows") }

    public func queryWorkflow(_ request: QueryWorkflowRequest) async throws(WorkflowCallError) -> QueryWorkflowResponse
    {
        throw cannot("query workflows")
    }

    public func updateWorkflow(
        _ request: UpdateWorkflowRequest
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse { throw cannot("update workflows") }

    private func cannot(_ what: String, method: String = #function) -> WorkflowCallError {
        .call(
            GRPCStatus(code: .unimplemented, message: "\(Self.self) cannot \(what): implement \(method) in that type"))
    }
}

extension WorkflowClient {
    /// Starts a workflow, durably, and returns a handle to await its typed result by.
    ///
    /// - Parameters:
    ///   - id: names the workflow; made up when empty. It runs once: a repetition gets the first run, and a start with
    ///     another type or input fails with `ALREADY_EXISTS`. `options.idReuse` lets it run again.
    ///   - version: 0 stands for the highest that is registered on the node that takes the call.
    ///   - requestID: makes a repetition harmless: the same request gets the same run.
    public func start<Output: Decodable & Sendable>(
        _ type: String, input: some Encodable & Sendable, returning output: Output.Type = Output.self,
        id: String = "", version: UInt32 = 0, requestID: String = "", options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> WorkflowHandle<Output> {
        let started = try await begin(type, version: version, input, id: id, requestID: requestID, options)
        return WorkflowHandle(client: self, workflowID: started.workflowID, runID: started.runID)
    }

    func begin(
        _ type: String, formerNames: [String] = [], version: UInt32, _ input: some Sendable, id: String,
        requestID: String, _ options: StartOptions
    ) async throws(WorkflowCallError) -> StartWorkflowResponse {
        let request = StartWorkflowRequest(
            workflowID: id, type: type, version: version, input: try await stored(input, "the input"),
            requestID: requestID,
            options: try RunOptions.make(options, for: self))
        do throws(WorkflowCallError) {
            return try await startWorkflow(request)
        } catch {
            guard error.isUsedID, options.idReuse == nil else { throw error }
            for name in [type] + formerNames {
                guard let run = try await runStarted(as: name, with: input, id: id) else { continue }
                return StartWorkflowResponse(workflowID: id, runID: run.runID, runUUID: run.runUUID)
            }
            throw error
        }
    }

    /// Starts a workflow and awaits its result.
    public func run<Output: Decodable & Sendable>(
        _ type: String, input: some Encodable & Sendable, returning output: Output.Type = Output.self,
        id: String = "", version: UInt32 = 0, requestID: String = ""
    ) async throws(WorkflowCallError) -> Output {
        let handle = try await start(
            type, input: input, returning: output, id: id, version: version, requestID: requestID)
        return try await handle.result()
    }

    /// The handle of a workflow that was started before, by whomever. Nil `runID`: the newest run of the id.
    public func workflow<Output: Decodable & Sendable>(
        _ id: String, runID: RunID? = nil, returning output: Output.Type = Output.self
    ) -> WorkflowHandle<Output> {
        WorkflowHandle(client: self, workflowID: id, runID: runID)
    }
}

// Values as the cluster stores them.
extension WorkflowClient {
    /// - Parameter name: of the value, for the error.
    func encode<Value>(_ value: Value, _ name: @autoclosure () -> String) throws(WorkflowCallError) -> Payload {
        do {
            let json = try JSON.encode(value)
            return try codec?.stored(json) ?? json
        } catch { throw .unreadable("\(name()): \(error)") }
    }

    /// A strict workflow gets no value that would reach it changed.
    func requireExact<W: Workflow, Value>(_ value: Value, for _: W.Type, _ name: String) throws(WorkflowCallError) {
        guard W.isStrict else { return }
        do { _ = try ValueEncoder.encodeExactly(value) } catch { throw .unreadable("\(name): \(error)") }
    }

    /// A failure that the codec cannot decode stays as it is: the run's status still counts.
    func plain(_ failure: String) -> String { (try? codec?.plain(failure: failure)) ?? failure }

    /// No payload stands for `null`.
    func decode<Value>(
        _ type: Value.Type, _ payload: Payload?, _ name: @autoclosure () -> String
    ) throws(WorkflowCallError) -> Value {
        let stored = payload ?? .null
        do { return try JSON.decode(type, try codec?.plain(stored) ?? stored) } catch {
            throw .unreadable("\(name()): \(JSON.explain(error))")
        }
    }
}

/// Why a call for a workflow has no result.
public enum WorkflowCallError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The run ended without a result.
    case ended(WorkflowStatus, failure: String)
    /// The call failed; see docs/reference/wire.md for what each code means.
    case call(GRPCStatus)
    /// A value does not fit its type.
    case unreadable(String)

    public var description: String {
        switch self {
        case .ended(let status, let failure): failure.isEmpty ? "the run was \(status)" : "\(status): \(failure)"
        case .call(let status): "\(status.code): \(status.message)"
        case .unreadable(let what): "cannot read \(what)"
        }
    }
}

/// A run of a workflow whose result is an `Output`. When the run continues as new, all calls but `describe` and `delete` follow it.
public struct WorkflowHandle<Output: Sendable>: Sendable {
    public let workflowID: String
    /// Nil: the newest run of the id.
    public let runID: RunID?
    let client: any WorkflowClient

    init(client: any WorkflowClient, workflowID: String, runID: RunID?) {
        self.client = client
        self.workflowID = workflowID
        self.runID = runID
    }

    /// Waits until the run ends, wherever it is executed. Gives up after `timeout` (`DEADLINE_EXCEEDED`) and when the
    /// task is cancelled (`CANCELLED`); the run continues in either case.
    public func result(timeout: Duration? = nil) async throws(WorkflowCallError) -> Output {
        let request = GetWorkflowResultRequest(workflowID: workflowID, runID: runID)
        let answer = try await client.workflowResult(request, timeout: timeout)
        guard answer.status == .completed else { throw .ended(answer.status, failure: client.plain(answer.failure)) }
        return try await client.read(Output.self, answer.result, "the result")
    }

    /// A value of `StartOptions.memo`; nil when the run has none of this key.
    public func memo<Value: Decodable>(_ key: String, as type: Value.Type = Value.self) async throws(WorkflowCallError)
        -> Value?
    {
        guard let value = try await firstPage(of: runID).memo[key] else { return nil }
        return try client.decode(type, value, "the memo \"\(key)\"")
    }

    /// The run as the cluster knows it: its status, owner, and every recorded step.
    public func describe() async throws(WorkflowCallError) -> DescribeWorkflowResponse {
        let request = DescribeWorkflowRequest(workflowID: workflowID, runID: runID)
        return try await client.describeWorkflow(request)
    }

    /// The description without the history.
    func firstPage(of run: RunID?) async throws(WorkflowCallError) -> DescribeWorkflowResponse {
        try await client.describeWorkflow(DescribeWorkflowRequest(workflowID: workflowID, runID: run, pageByteCount: 1))
    }

    /// Sends a signal to the run, which receives it when it waits for the next one of this name.
    ///
    /// - Parameter id: makes a repetition harmless, also for a day after continue-as-new. Another signal under the same id fails
    ///   with `ALREADY_EXISTS`.
    public func send<Value>(
        _ signal: WorkflowSignal<Value>, _ value: Value, id: String = ""
    ) async throws(WorkflowCallError) {
        try await send(signal, value, id: id, mayBeForeign: true)
    }

    func send<Value>(
        _ signal: WorkflowSignal<Value>, _ value: Value, id: String, mayBeForeign: Bool
    ) async throws(WorkflowCallError) {
        var request = SignalWorkflowRequest(
            workflowID: workflowID, runID: runID, name: signal.name,
            value: try await client.stored(value, "the signal's value", mayBeForeign: mayBeForeign), requestID: id)
        request.hasChosenID = !id.isEmpty
        do throws(WorkflowCallError) {
            _ = try await client.signalWorkflow(request)
        } catch {
            guard error.isUsedID,
                try await client.firstPayload(of: .signal, signal.name, value, id: id, to: workflowID) != nil
            else { throw error }
        }
    }

    /// Asks the run to end: its calls throw `CancellationError`, and what its sagas have done is undone. `result` then throws
    /// `ended(.cancelled, failure: reason)`, unless the run completes all the same.
    public func cancel(_ reason: String = "") async throws(WorkflowCallError) {
        _ = try await client.cancelWorkflow(
            CancelWorkflowRequest(workflowID: workflowID, runID: runID, reason: reason))
    }

    /// Ends the run, wherever it is executed: `result` then throws `ended(.terminated, failure: reason)`. Returns how the
    /// run ended, which is another status when it had ended before.
    @discardableResult
    public func terminate(reason: String = "") async throws(WorkflowCallError) -> WorkflowStatus {
        // By its own id: a repetition must not end a newer run of the workflow.
        var run = runID
        if run == nil { run = try await firstPage(of: nil).summary.runID }
        let request = TerminateWorkflowRequest(workflowID: workflowID, runID: run, reason: reason)
        return try await client.terminateWorkflow(request).status
    }

    /// Removes the run with its history. Other runs of the id stay.
    /// - Parameter evenIfRunning: terminates a run that has not ended, without its compensations. Otherwise that is refused.
    public func delete(evenIfRunning: Bool = false) async throws(WorkflowCallError) {
        // By its own id: a repetition must not delete another run of the workflow.
        let run = try await firstPage(of: runID).summary.runID
        do throws(WorkflowCallError) {
            _ = try await client.deleteWorkflow(
                DeleteWorkflowRequest(workflowID: workflowID, runID: run, evenIfRunning: evenIfRunning))
        } catch {
            // The run was there a moment ago, so this answers a repetition of the call.
            guard case .call(let status) = error, status.code == .notFound else { throw error }
        }
    }
}
