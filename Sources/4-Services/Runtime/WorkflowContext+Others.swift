import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

// What a run has to do with others: signals, cancellations and activities.
extension WorkflowContext {
    // MARK: - Signals

    /// Sends a signal to the running workflow of an id in the same namespace, exactly once. Returns when that workflow has it.
    ///
    /// Throws `StepFailed` when no other workflow with this id is running.
    @concurrent
    public func send<Value>(_ signal: WorkflowSignal<Value>, _ value: Value, to workflowID: String) async throws {
        // The log cannot carry it, and the signal would go to another id.
        guard !workflowID.utf8.contains(0) else { throw WorkflowFailure("a workflow id has a NUL character in it") }
        let payload = try stored(value, as: "the signal \"\(signal.name)\"")
        var call = Call(.sentSignal, signal.name)
        call.id = Call.stored(workflowID)
        let record = try await awaited(call) { run, epoch, claim in
            .delegation(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: signal.name, workflowID: workflowID,
                    input: payload,
                    isSignal: true, call: claim.marks))
        }
        let _: Nothing = try await result(of: record, nil)
    }

    // MARK: - Cancellations

    /// Asks the running workflow of an id in the same namespace to cancel. Returns when it has the request, not when it has ended.
    ///
    /// A workflow that has ended stays as it is. Throws `StepFailed` when no other workflow has this id.
    @concurrent
    public func cancelWorkflow(id workflowID: String) async throws {
        guard !workflowID.utf8.contains(0) else { throw WorkflowFailure("a workflow id has a NUL character in it") }
        let record = try await awaited(Call(.sentCancellation, "cancel", id: workflowID)) { run, epoch, claim in
            .delegation(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: claim.key, workflowID: workflowID,
                    call: claim.marks, isCancellation: true))
        }
        let _: Nothing = try await result(of: record, nil)
    }

    // MARK: - Activities

    /// Has an SDK worker, in whatever language, execute an activity.
    ///
    /// - Parameters:
    ///   - queue: the task queue that the worker polls.
    ///   - timeout: for which one attempt may take.
    ///   - heartbeat: an attempt whose worker reports nothing for this long has failed. Nil: workers need not report.
    ///   - retry: as the cluster repeats it. Errors that the worker marks as final are not repeated.
    /// Throws `StepFailed` when it failed for good.
    @concurrent
    public func activity<Output: Decodable & Sendable>(
        _ name: String, on queue: String, _ input: some Encodable & Sendable,
        returning output: Output.Type = Output.self,
        timeout: Duration = .seconds(60), heartbeat: Duration? = nil, retry: RetryPolicy = .untilItSucceeds
    ) async throws -> Output {
        let payload = try encoded(input, as: "the input of activity \"\(name)\"")
        return try await activity(name, nil, queue, payload, timeout, heartbeat, retry)
    }

    func activity<Output: Decodable & Sendable>(
        _ name: String, _ id: String?, _ queue: String, _ payload: Payload, _ timeout: Duration, _ heartbeat: Duration?,
        _ retry: RetryPolicy
    ) async throws -> Output {
        let record = try await awaited(Call(.activity, name, id: id, isUnique: true)) { run, epoch, claim in
            .delegation(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: claim.key, type: name, taskQueue: queue,
                    input: payload,
                    attemptMilliseconds: max(1, timeout.milliseconds),
                    attemptCountMax: retry.attemptCountMax == .max ? 0 : retry.attemptCountMax,
                    initialBackoffMilliseconds: max(1, retry.initialBackoff.milliseconds),
                    backoffFactor: max(1, retry.backoffFactor), backoffMillisecondsMax: retry.backoffMax.milliseconds,
                    totalMilliseconds: retry.durationMax.map { max(1, $0.milliseconds) } ?? 0,
                    heartbeatMilliseconds: heartbeat.map { max(1, $0.milliseconds) } ?? 0,
                    onMaxAttempts: execution.value.choice(retry).rawValue, call: claim.marks))
        }
        return try await result(of: record, nil)
    }

    // MARK: - Values

    func result<Output>(of record: HistoryEvent, _ errors: TypedErrors?) async throws -> Output {
        if record.failure.isEmpty, let value = record.value {
            return try await read(record) { try values.decode(Output.self, value) }.get()
        }
        if let errors, let value = record.value {
            let typed = try await read(record) { () -> any Error in
                guard let error = errors.decode(value) else {
                    throw WorkflowFailure("its error is no `Failure` of the child")
                }
                return error
            }
            if case .success(let error) = typed { throw error }
        }
        throw StepFailed(step: record.key, attempts: record.attempt, message: record.failure)
    }
}
