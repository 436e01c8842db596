import RaftoralBase
import RaftoralMessages
import RaftoralModel

/// What becomes of a child that still runs when the run of its parent ends, or continues as new.
public enum ParentEndPolicy: Sendable {
    /// The child continues.
    case abandon
    /// The child is asked to end, and may undo what it has done.
    case cancel
    case terminate
}

// What a run has to do with others: signals, activities and children.
extension WorkflowContext {
    // MARK: - Signals

    /// The oldest signal that the run has not asked for yet; waits durably for one when there is none.
    ///
    /// A signal whose value does not fit is set aside: the log and the history name it, and the wait continues.
    @concurrent
    public func next<Value>(_ signal: WorkflowSignal<Value>) async throws -> Value {
        guard let value = try await receive(signal, durationMilliseconds: 0) else {
            throw WorkflowFailure("no signal \"\(signal.name)\" came")
        }
        return value
    }

    /// As `next(_:)`, but for `duration` at most. Nil: none has come.
    @concurrent
    public func next<Value>(_ signal: WorkflowSignal<Value>, within duration: Duration) async throws -> Value? {
        try await receive(signal, durationMilliseconds: max(1, duration.milliseconds))
    }

    private func receive<Value>(_ signal: WorkflowSignal<Value>, durationMilliseconds: UInt64) async throws -> Value? {
        var remaining = durationMilliseconds
        while true {
            let record = try await message(.signal, signal.name, durationMilliseconds: remaining)
            guard let payload = record.value else { return nil }
            remaining = rest(of: remaining, after: record)
            switch try await read(record, by: { try JSON.decode(Value.self, payload) }) {
            case .success(let value): return value
            case .failure(let error): if !execution.value.run.namesCalls { throw error }
            }
        }
    }

    /// What is left of the time of the wait that has just received this message. 0 stands for any time.
    func rest(of milliseconds: UInt64, after message: HistoryEvent) -> UInt64 {
        guard milliseconds > 0 else { return 0 }
        // An earlier wait, which was cancelled, may have received the message.
        let wait = execution.value.branches.caller.anchor.position.flatMap(execution.value.run.record)
        let waited = UInt64(clamping: wait?.begunMilliseconds.map { message.timeMilliseconds &- $0 } ?? 0)
        return milliseconds - min(milliseconds - 1, waited)
    }

    /// Waits for a signal or an update. 0 stands for any time.
    func message(
        _ kind: HistoryEventKind, _ name: String, durationMilliseconds: UInt64, validator: UpdateValidators.Check? = nil
    ) async throws -> HistoryEvent {
        var call = Call(kind, name)
        if validator != nil { call.traits = .hasValidator }
        return try await awaited(call, validator: validator) { run, epoch, claim in
            .signalWait(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: name,
                    durationMilliseconds: durationMilliseconds, isUpdate: kind == .update, call: claim.marks))
        }
    }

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
        try await activity(name, nil, queue, try JSON.encode(input), timeout, heartbeat, retry)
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
                    onMaxAttempts: execution.value.choice(retry)?.rawValue ?? "", call: claim.marks))
        }
        return try await result(of: record, nil)
    }

    // MARK: - Children

    /// Starts a workflow as a child of this one, and waits for its result. It ends with its parent. Errors of its type `Failure` are
    /// thrown as they are, others as `StepFailed`.
    ///
    /// - Parameter id: the child's workflow id. One run of an id at a time.
    @concurrent
    public func child<C: Workflow>(_ workflow: C.Type, _ input: C.Input, id: String) async throws -> C.Output {
        try await child(
            C.workflowType, version: C.version, on: Self.swiftQueue,
            try stored(input, as: "the input of child \"\(id)\""), id: id, TypedErrors(C.Failure.self))
    }

    /// Starts a workflow as a child of this one, exactly once, and returns when it has started.
    ///
    /// Throws `StepFailed` when a workflow with this id is running already.
    @concurrent
    public func startChild<C: Workflow>(
        _ workflow: C.Type, _ input: C.Input, id: String, onParentEnd policy: ParentEndPolicy = .abandon
    ) async throws {
        let _: Nothing = try await child(
            C.workflowType, version: C.version, on: Self.swiftQueue,
            try stored(input, as: "the input of child \"\(id)\""), id: id, nil, ParentEnd(policy))
    }

    /// As `startChild(_:_:id:onParentEnd:)`, for a workflow that SDK workers execute.
    @concurrent
    public func startChild(
        _ type: String, on queue: String, _ input: some Encodable & Sendable, id: String,
        onParentEnd policy: ParentEndPolicy = .abandon
    ) async throws {
        let _: Nothing = try await child(
            type, version: 0, on: queue, try JSON.encode(input), id: id, nil, ParentEnd(policy))
    }

    /// As `child(_:_:id:)`, for a workflow that SDK workers execute.
    @concurrent
    public func child<Output: Decodable & Sendable>(
        _ type: String, on queue: String, _ input: some Encodable & Sendable, id: String,
        returning output: Output.Type = Output.self
    ) async throws -> Output {
        try await child(type, version: 0, on: queue, try JSON.encode(input), id: id, nil)
    }

    /// One child for each input, all at the same time. Returns their results in the order of the inputs.
    ///
    /// Throws `WorkflowFailure` before any child starts if two of them get the same id.
    @concurrent
    public func children<C: Workflow>(
        _ workflow: C.Type, _ inputs: [C.Input], id: (C.Input) -> String
    ) async throws -> [C.Output] {
        let ids = inputs.map(id)
        var seen: Set<UTF8Key> = []
        if ownExecution?.run.namesCalls == true, let repeated = ids.first(where: { !seen.insert(UTF8Key($0)).inserted })
        {
            throw WorkflowFailure(
                unfit: "two children have the id \"\(repeated)\", so none has started: give each an id of its own")
        }
        return try await withThrowingTaskGroup(of: (Int, C.Output).self) { group in
            for (place, input) in inputs.enumerated() {
                let id = ids[place]
                group.addTask { (place, try await self.child(workflow, input, id: id)) }
            }
            var results: [Int: C.Output] = [:]
            for try await (place, result) in group { results[place] = result }
            return inputs.indices.compactMap { results[$0] }
        }
    }

    private static let swiftQueue = "raftoral/functions"

    /// - Parameter parentEnd: unless it is unspecified, the call waits only for the start.
    private func child<Output: Decodable & Sendable>(
        _ type: String, version: UInt32, on queue: String, _ payload: Payload, id: String,
        _ errors: TypedErrors?, _ parentEnd: ParentEnd = .unspecified
    ) async throws -> Output {
        let record = try await awaited(Call(parentEnd == .unspecified ? .child : .childStart, id)) {
            run, epoch, claim in
            .delegation(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: id, workflowID: id, type: type,
                    version: version,
                    taskQueue: queue, input: payload, parentEnd: parentEnd, call: claim.marks))
        }
        return try await result(of: record, errors)
    }

    // MARK: - Values

    private func result<Output: Decodable>(of record: HistoryEvent, _ errors: TypedErrors?) async throws -> Output {
        if record.failure.isEmpty, let value = record.value {
            return try await read(record) { try JSON.decode(Output.self, value) }.get()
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

extension ParentEnd {
    fileprivate init(_ policy: ParentEndPolicy) {
        switch policy {
        case .abandon: self = .abandon
        case .cancel: self = .cancel
        case .terminate: self = .terminate
        }
    }
}
