import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime

/// What to do when a workflow id has a run that the start neither repeats nor may follow.
public enum ExistingRun: Sendable {
    /// The call fails with `ALREADY_EXISTS`.
    case fail
    /// The call returns that run, whatever its input.
    case attach
}

/// Why a run of a `Workflow` has no result.
public enum WorkflowRunError<Failure: Error>: Error {
    /// The run threw this error, or answered an update with it. After an update, the run continues.
    case failed(Failure)
    /// The run ended otherwise: by another error, cancelled, terminated, or out of time.
    case ended(WorkflowStatus, failure: String)
    /// The run refused an update, with an error of another type.
    case refused(String)
    /// The call failed; the run continues.
    case call(WorkflowCallError)
}

extension WorkflowRunError: Equatable where Failure: Equatable {}

extension WorkflowRunError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .failed(let failure): "the workflow answered with the error \(failure)"
        case .ended(let status, let failure): "\(WorkflowCallError.ended(status, failure: failure))"
        case .refused(let reason): "the run refused the update: \(reason)"
        case .call(let error): "\(error)"
        }
    }
}

extension WorkflowClient {
    /// Starts a workflow, durably.
    ///
    /// - Parameters:
    ///   - id: names the workflow, by something of your own: an order's number. Made up when empty. It runs once: a
    ///     repetition gets the first run, and another input fails with `ALREADY_EXISTS`. `options.idReuse` lets it run again.
    ///   - requestID: makes a repetition harmless, even by another process: the same request id gets the same workflow.
    ///   - existing: what to do instead of that failure.
    public func start<W: Workflow>(
        _ workflow: W.Type, _ input: W.Input, id: String = "", requestID: String = "",
        ifRunning existing: ExistingRun = .fail, options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> StartedWorkflow<W> {
        try requireExact(input, for: W.self, "the input")
        do throws(WorkflowCallError) {
            let started = try await begin(
                W.workflowType, formerNames: W.formerNames, version: W.version, input, id: id, requestID: requestID,
                options.keyed(for: W.self, input))
            return StartedWorkflow(client: self, workflowID: started.workflowID, runID: started.runID)
        } catch {
            guard existing == .attach, error.isUsedID else { throw error }
            return StartedWorkflow(client: self, workflowID: id, runID: nil)
        }
    }

    /// The same for a workflow without an input.
    public func start<W: Workflow>(
        _ workflow: W.Type, id: String = "", requestID: String = "", ifRunning existing: ExistingRun = .fail,
        options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> StartedWorkflow<W> where W.Input == Void {
        try await start(workflow, (), id: id, requestID: requestID, ifRunning: existing, options: options)
    }

    /// A workflow that was started before, by whomever: the newest run of the id.
    public func workflow<W: Workflow>(_ workflow: W.Type, id: String) -> StartedWorkflow<W> {
        StartedWorkflow(client: self, workflowID: id, runID: nil)
    }

    /// The same as `workflow(_:id:)`.
    public func run<W: Workflow>(of workflow: W.Type, id: String) -> StartedWorkflow<W> {
        self.workflow(workflow, id: id)
    }
}

/// A run of a `Workflow`, as its clients see it. When the run continues as new, all calls but `steps` and `delete` follow it.
public struct StartedWorkflow<W: Workflow>: Sendable {
    /// The same run without its type.
    public let handle: WorkflowHandle<W.Output>
    private let client: any WorkflowClient

    init(client: any WorkflowClient, workflowID: String, runID: RunID?) {
        self.client = client
        handle = WorkflowHandle(client: client, workflowID: workflowID, runID: runID)
    }

    public var workflowID: String { handle.workflowID }

    /// Waits until the run ends. Gives up after `timeout`; the run continues.
    public func result(timeout: Duration? = nil) async throws(WorkflowRunError<W.Failure>) -> W.Output {
        let request = GetWorkflowResultRequest(workflowID: handle.workflowID, runID: handle.runID)
        let answer: GetWorkflowResultResponse
        do { answer = try await client.workflowResult(request, timeout: timeout) } catch { throw .call(error) }
        guard answer.status == .completed else {
            if let failure = try await failure(in: answer.result) { throw .failed(failure) }
            throw .ended(answer.status, failure: client.plain(answer.failure))
        }
        do { return try await client.read(W.Output.self, answer.result, "the result") } catch { throw .call(error) }
    }

    /// The error that the run threw, when it is of the workflow's own type.
    private func failure(in payload: Payload?) async throws(WorkflowRunError<W.Failure>) -> W.Failure? {
        let error: Payload?
        do { error = try await client.loaded(payload) } catch { throw .call(error) }
        return error.flatMap { try? client.decode(W.Failure.self, $0, "the error") }
    }

    /// A value of `StartOptions.memo`; nil when the run has none of this key.
    public func memo<Value: Decodable>(_ key: String, as type: Value.Type = Value.self) async throws(WorkflowCallError)
        -> Value?
    {
        try await handle.memo(key, as: type)
    }

    /// Sends a signal to the run, which receives it when it waits for the next one of this name.
    ///
    /// - Parameter id: makes a repetition harmless, also for a day after continue-as-new. Another signal under the same id fails
    ///   with `ALREADY_EXISTS`.
    public func send<Value>(
        _ signal: WorkflowSignal<Value>, _ value: Value, id: String = ""
    ) async throws(WorkflowCallError) {
        try client.requireExact(value, for: W.self, "the signal")
        try await handle.send(signal, value, id: id, mayBeForeign: false)
    }

    /// Has the run do something, and waits for its answer. An error that it answers with is thrown as `.failed`, or as `.refused`
    /// when it is of another type.
    ///
    /// - Parameter id: a repetition gets the first answer, also for a day after continue-as-new. Another update under the same id
    ///   fails with `ALREADY_EXISTS`.
    public func update<Input, Output>(
        _ update: UpdateDefinition<Input, Output>, _ input: Input, id: String = ""
    ) async throws(WorkflowRunError<W.Failure>) -> Output {
        let answer: UpdateWorkflowResponse
        do { answer = try await ask(update.name, input, id: id) } catch { throw .call(error) }
        guard answer.failure.isEmpty else {
            if let failure = try await failure(in: answer.result) { throw .failed(failure) }
            throw .refused(client.plain(answer.failure))
        }
        do { return try await client.read(Output.self, answer.result, "the answer") } catch { throw .call(error) }
    }

    private func ask(
        _ name: String, _ input: some Sendable, id: String
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse {
        try client.requireExact(input, for: W.self, "the update's input")
        var request = UpdateWorkflowRequest(
            workflowID: handle.workflowID, runID: handle.runID, name: name,
            input: try await client.stored(input, "the update's input"), requestID: id, hasChosenID: !id.isEmpty)
        do throws(WorkflowCallError) {
            return try await client.updateWorkflow(request)
        } catch {
            guard error.isUsedID,
                let first = try await client.firstPayload(of: .update, name, input, id: id, to: workflowID)
            else { throw error }
            request.input = first
            return try await client.updateWorkflow(request)
        }
    }

    /// The value that the run has published last; nil before the first one.
    public func query<Value>(_ query: QueryDefinition<Value>) async throws(WorkflowCallError) -> Value? {
        let request = QueryWorkflowRequest(workflowID: handle.workflowID, runID: handle.runID, name: query.name)
        guard let value = try await client.queryWorkflow(request).value else { return nil }
        return try await client.read(Value.self, value, "the query \"\(query.name)\"")
    }

    /// What the run reports, from its last report on, until it ends. A slow reader gets the newest report, and not all of them.
    public var progress: WorkflowProgress<W> { WorkflowProgress(client: client, run: handle) }

    /// The names of the steps, timers, signals and all else that is recorded, in the order of the code.
    public var steps: [String] {
        get async throws(WorkflowCallError) { try await handle.describe().checkpoints.map(\.key) }
    }

    /// Why the run waits; nil once it has ended. The answer may be a moment old.
    public var currentWait: WorkflowWait? {
        get async throws(WorkflowCallError) { try await handle.currentWait }
    }

    /// The steps and activities that have used up their attempts, and wait for an answer.
    public var pausedSteps: [PausedStepHandle] {
        get async throws(WorkflowCallError) { try await handle.pausedSteps }
    }

    /// Asks the run to end: what its sagas have done is undone, and `result` throws `ended(.cancelled, …)`.
    public func cancel(reason: String) async throws(WorkflowCallError) { try await handle.cancel(reason) }

    /// The same as `cancel(reason:)`.
    public func cancel(_ reason: String = "") async throws(WorkflowCallError) { try await handle.cancel(reason) }

    /// Ends the run at once, without undoing anything.
    public func terminate(reason: String = "") async throws(WorkflowCallError) {
        _ = try await handle.terminate(reason: reason)
    }

    /// Removes the run with its history.
    /// - Parameter evenIfRunning: terminates a run that has not ended, without its compensations. Otherwise that is refused.
    public func delete(evenIfRunning: Bool = false) async throws(WorkflowCallError) {
        try await handle.delete(evenIfRunning: evenIfRunning)
    }
}
