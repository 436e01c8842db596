import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// What becomes of a child that still runs when the run of its parent ends, or continues as new.
public enum ParentEndPolicy: Sendable {
    /// The child continues.
    case abandon
    /// The child is asked to end, and may undo what it has done.
    case cancel
    case terminate
}

extension WorkflowContext {
    /// Starts a workflow as a child of this one, and waits for its result. Errors of its type `Failure` are thrown as they are, others
    /// as `StepFailed`.
    ///
    /// If the call or this run is cancelled, so is the child, and the call waits for its end. The end of this run cancels it, too.
    ///
    /// If the id has a run with the same type and input already, the call *joins* it: it gets that run's outcome, and never cancels
    /// it. If the id stands for another request, this run stalls. Give `options.idReuse` to run an id again.
    ///
    /// - Parameter id: the child's workflow id, which stands for one request.
    @concurrent
    public func child<C: Workflow>(_ workflow: C.Type, _ input: C.Input, id: String) async throws -> C.Output {
        try await child(workflow, input, id: id, options: StartOptions())
    }

    /// As `child(_:_:id:)`, with the options of a start.
    ///
    /// Throws `StepFailed` if the child times out, or if the cluster refuses an option, such as `terminatesRunning`. A child with
    /// `idReuse` joins no run: it throws `StepFailed` while its id is running, or if that option forbids another run.
    @concurrent
    public func child<C: Workflow>(_ workflow: C.Type, _ input: C.Input, id: String, options: StartOptions) async throws
        -> C.Output
    {
        try await child(
            C.workflowType, version: C.version, on: Self.swiftQueue,
            try stored(input, as: "the input of child \"\(id)\""), id: id, options, TypedErrors(C.Failure.self),
            key: C.runKey.text(for: input))
    }

    /// Starts a workflow as a child of this one, exactly once, and returns when it has started.
    ///
    /// If the id has a run with the same type and input already, the call starts nothing, and `policy` does not apply to that run.
    /// If the id stands for another request, this run stalls.
    @concurrent
    public func startChild<C: Workflow>(
        _ workflow: C.Type, _ input: C.Input, id: String, onParentEnd policy: ParentEndPolicy = .abandon
    ) async throws {
        try await startChild(workflow, input, id: id, onParentEnd: policy, options: StartOptions())
    }

    /// As `startChild(_:_:id:onParentEnd:)`, with options as for `child(_:_:id:options:)`.
    @concurrent
    public func startChild<C: Workflow>(
        _ workflow: C.Type, _ input: C.Input, id: String, onParentEnd policy: ParentEndPolicy = .abandon,
        options: StartOptions
    ) async throws {
        let _: Nothing = try await child(
            C.workflowType, version: C.version, on: Self.swiftQueue,
            try stored(input, as: "the input of child \"\(id)\""), id: id, options, nil, ParentEnd(policy),
            key: C.runKey.text(for: input))
    }

    /// As `startChild(_:_:id:onParentEnd:)`, for a workflow that SDK workers execute.
    @concurrent
    public func startChild(
        _ type: String, on queue: String, _ input: some Encodable & Sendable, id: String,
        onParentEnd policy: ParentEndPolicy = .abandon
    ) async throws {
        try await startChild(type, on: queue, input, id: id, onParentEnd: policy, options: StartOptions())
    }

    /// As `startChild(_:_:id:onParentEnd:options:)`, for a workflow that SDK workers execute.
    @concurrent
    public func startChild(
        _ type: String, on queue: String, _ input: some Encodable & Sendable, id: String,
        onParentEnd policy: ParentEndPolicy = .abandon, options: StartOptions
    ) async throws {
        let _: Nothing = try await child(
            type, version: 0, on: queue, try encoded(input, as: "the input of child \"\(id)\""), id: id, options, nil,
            ParentEnd(policy))
    }

    /// As `child(_:_:id:)`, for a workflow that SDK workers execute.
    @concurrent
    public func child<Output: Decodable & Sendable>(
        _ type: String, on queue: String, _ input: some Encodable & Sendable, id: String,
        returning output: Output.Type = Output.self
    ) async throws -> Output {
        try await child(type, on: queue, input, id: id, returning: output, options: StartOptions())
    }

    /// As `child(_:_:id:options:)`, for a workflow that SDK workers execute.
    @concurrent
    public func child<Output: Decodable & Sendable>(
        _ type: String, on queue: String, _ input: some Encodable & Sendable, id: String,
        returning output: Output.Type = Output.self, options: StartOptions
    ) async throws -> Output {
        try await child(
            type, version: 0, on: queue, try encoded(input, as: "the input of child \"\(id)\""), id: id, options, nil)
    }

    static let swiftQueue = "raftoral/functions"

    /// - Parameter parentEnd: unless it is unspecified, the call waits only for the start.
    private func child<Output: Sendable>(
        _ type: String, version: UInt32, on queue: String, _ payload: Payload, id: String,
        _ asked: StartOptions, _ errors: TypedErrors?, _ parentEnd: ParentEnd = .unspecified, key: String = ""
    ) async throws -> Output {
        let options = try self.options(asked, ofChild: id)
        let record = try await self.record(
            ofChild: type, version: version, on: queue, payload, id: id, options, parentEnd, key: key)
        return try await result(of: record, errors)
    }

    func options(_ asked: StartOptions, ofChild id: String) throws -> RunOptions? {
        try requireStorable(Array(asked.memo.keys) + Array(asked.searchAttributes.keys) + [asked.priority.fairnessKey])
        let made: RunOptions?
        do { made = try RunOptions(ofChild: asked) } catch {
            throw StepFailed(step: id, attempts: 1, message: describe(error))
        }
        return asked.idReuse == .allow && ownExecution?.run.format.joinsChildren == true
            ? RunOptions.allowingReuse(made) : made
    }

    /// - Parameter idSuffix: only the child's workflow id has it, so a replay may compute another one.
    func record(
        ofChild type: String, version: UInt32, on queue: String = WorkflowContext.swiftQueue, _ payload: Payload,
        id: String, idSuffix: String = "", _ options: RunOptions?, _ parentEnd: ParentEnd = .unspecified,
        key: String = ""
    ) async throws -> HistoryEvent {
        var header: [UInt8] = []
        if let execution = ownExecution, execution.run.format.callsObjects {
            header = execution.header(
                keys: execution.nextKeys(for: "child \(id)"), isAwaited: parentEnd == .unspecified)
        }
        return try await awaited(Call(parentEnd == .unspecified ? .child : .childStart, id)) { run, epoch, claim in
            .delegation(
                .init(
                    run: run, epoch: epoch, position: claim.position, key: id, workflowID: id + idSuffix, type: type,
                    version: version,
                    taskQueue: queue, input: payload, parentEnd: parentEnd, call: claim.marks, options: options,
                    header: header, runKey: key))
        }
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

extension RunOptions {
    package static func allowingReuse(_ options: RunOptions?) -> RunOptions {
        var reusing = options ?? RunOptions()
        reusing.idReuse = .allow
        return reusing
    }

    fileprivate init?(ofChild options: StartOptions) throws {
        for case let timeout? in [options.timeout, options.runTimeout] where timeout <= .zero {
            throw WorkflowFailure("the child has not started, because its timeout is not positive: use nil for none")
        }
        self.init(
            options, memo: try payloads(of: options.memo, "memo") { try JSON.encode($0) },
            searchAttributes: try payloads(of: options.searchAttributes, "search attribute") {
                try JSON.encode(searchAttribute: $0)
            })
    }
}
