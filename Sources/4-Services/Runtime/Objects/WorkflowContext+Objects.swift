import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import RaftoralProtobuf

// A call of an object is a child whose id acts once.
extension WorkflowContext {
    /// Calls a method of an object, and waits for its result.
    ///
    /// ```swift
    /// let cents = try await context.call(Account.add, key: "ada", 500)
    /// ```
    ///
    /// Errors of the class's `Failure` are thrown as they are, and others as `StepFailed`. So is the refusal to wait for a key that
    /// this run holds, or an ancestor that waits for it. A call that throws has changed no state.
    ///
    /// A cancellation is passed on to the call. If that completes anyway, this returns its result, and the next call throws.
    ///
    /// - Parameters:
    ///   - key: 1 to 256 bytes of UTF-8, without U+0000. No codec transforms it.
    ///   - id: acts once for its key, whoever gives it. Nil derives one from the run and the input, so a reset joins the call.
    ///   - options: a call has all but `idReuse`, `terminatesRunning` and `priority`.
    @discardableResult
    @concurrent
    public func call<Class, Input, Output>(
        _ method: ObjectMethod<Class, Input, Output>, key: String, _ input: Input, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws -> Output {
        let call = try prepare(try CallRequest(method, key: key, input, id: id, options), options, as: .awaited)
        var record = try await record(of: call)
        if record.failure.isEmpty, Output.self == Void.self { record.value = .null }
        // Another language may give any details to a failure, and a nested call may have failed with another type.
        let errors = TypedErrors(Class.Failure.self)
        return try await result(of: record, record.value.flatMap(errors.decode) == nil ? nil : errors)
    }

    /// The same for a method without an input.
    @discardableResult
    @concurrent
    public func call<Class, Output>(
        _ method: ObjectMethod<Class, Void, Output>, key: String, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws -> Output {
        try await call(method, key: key, (), id: id, options: options)
    }

    /// As `call(_:key:_:id:options:)`, but returns once the call is stored. The end of this run leaves it alone.
    ///
    /// - Returns: the workflow id of the call, for `cancelWorkflow(id:)`.
    @discardableResult
    @concurrent
    public func startCall<Class, Input, Output>(
        _ method: ObjectMethod<Class, Input, Output>, key: String, _ input: Input, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws -> String {
        let call = try prepare(try CallRequest(method, key: key, input, id: id, options), options, as: .started)
        let _: Nothing = try await result(of: try await record(of: call), nil)
        return call.delegation.workflowID
    }

    /// The same for a method without an input.
    @discardableResult
    @concurrent
    public func startCall<Class, Output>(
        _ method: ObjectMethod<Class, Void, Output>, key: String, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws -> String {
        try await startCall(method, key: key, (), id: id, options: options)
    }

    /// Records the last stored state of an object, or that of a new key. It does not hold the key, so check conditions within a method.
    @concurrent
    public func read<Class: ObjectClass>(_ objectClass: Class.Type, key: String) async throws -> Class.State {
        let object = ObjectID(className: Class.className, key: key)
        if let problem = object.problem { throw WorkflowFailure(unfit: problem) }
        let name = "read \(object.className) \(key)"
        let id = "\(try callingExecution().nextOccurrence(of: name))"
        let call = Call.step(Call.stored(name), id: id, isReadOnly: true)
        let body = encoding { [execution] _ in try await execution.value.storedState(of: object) }
        let json: String? = try await step(call, nil, .untilItSucceeds, nil, .eventLoop, body)
        do { return try TypedState<Class>(json.map { Payload(data: Array($0.utf8)) }).value } catch {
            let problem = execution.value.concealed(JSON.explain(error))
            throw execution.value.stall(
                Stall(cause: .nonDeterminism, rest: ": the state of '\(object.text)' does not fit the code: \(problem)")
            )
        }
    }

    fileprivate enum CallRole { case awaited, started, compensation }

    /// A call with its id and its values. It lacks only its place in the history.
    fileprivate struct PreparedCall: Sendable {
        let object: ObjectID
        let call: Call
        var delegation: Command.Delegation
        let isOfSaga: Bool
        /// Nil unless the run compares the call with the first one of its id.
        var compared: LoopBound<CallRequest>?
    }

    private func callingExecution() throws -> RunExecution {
        try requireOwnTask()
        let execution = execution.value
        guard execution.run.format.callsObjects else {
            let rest =
                ": a run from before the upgrade to 0.7 cannot call or read objects. Do that in a child, or continue as new"
            throw execution.stall(Stall(cause: .refusedCall, rest: rest))
        }
        return execution
    }

    fileprivate func prepare(_ request: CallRequest, _ asked: StartOptions, as role: CallRole) throws -> PreparedCall {
        let execution = try callingExecution()
        let object = request.object
        if role != .started, execution.heldObjects.contains(where: object.text.isExactly) {
            let reason = "Deadlock: this run, or one that waits for it, holds '\(object.text)'. Use startCall"
            throw StepFailed(step: request.title, attempts: 1, message: reason)
        }
        let (options, title) = (try options(asked, ofChild: request.title), "the input of \(request.title)")
        for value in request.values { handOver(value, as: title) }
        let arguments: [Payload]
        do { arguments = try request.arguments() } catch {
            throw execution.stall(error as? UnstorableValue ?? UnstorableValue(unreadable: error), of: title)
        }
        let salt = try execution.callSalt()
        let digest = request.digest(of: arguments, salt: salt)
        if let id = request.chosenID { try execution.claim(id, digest, isCompensation: role == .compensation) }
        let kind = role == .compensation ? "undo" : "call"
        let keys = execution.nextKeys(for: "\(kind) \(digest) \(request.chosenID ?? object.text)")
        let workflowID = request.chosenID ?? object.workflowID(ofCall: keys)
        var call = Call(role == .started ? .childStart : .child, workflowID)
        // A replay notices another input by the id, or else by this.
        if request.chosenID != nil { call.id = digest }
        if role == .compensation { call.traits = .isCompensation }
        var header = try request.header(addedTo: execution.header(keys: keys, isAwaited: role != .started))
        let isOfSaga = execution.openWork.sagaCount > 0
        if isOfSaga { header = header.setting(header: SDKName.sagaHeader, to: execution.run.objects.origin) }
        let delegation = Command.Delegation(
            run: execution.id, epoch: execution.epoch, key: workflowID, workflowID: workflowID, type: object.className,
            version: request.version, taskQueue: request.taskQueue, input: try JSON.encode(request.method),
            parentEnd: role == .started ? .abandon : .unspecified, options: options, header: header,
            arguments: arguments,
            salt: execution.run.objects.salt == nil ? try JSON.encode(salt) : nil)
        var prepared = PreparedCall(object: object, call: call, delegation: delegation, isOfSaga: isOfSaga)
        if request.chosenID != nil, execution.run.format.comparesCalls {
            prepared.compared = LoopBound(request, to: execution.executor.scheduler.loop)
        }
        return prepared
    }

    private func delegate(_ prepared: PreparedCall, compares: Bool) async throws -> HistoryEvent {
        try await awaited(prepared.call) { _, _, claim in
            var delegation = prepared.delegation
            delegation.position = claim.position
            delegation.call = claim.marks
            if compares { delegation.header = delegation.header.setting(header: SDKName.comparesHeader, to: "") }
            return .delegation(delegation)
        }
    }

    /// If a codec keeps the node from comparing the call with the first one of its id, the record has that first input. An equal call
    /// is then made again, and gets the outcome.
    private func comparedRecord(of prepared: PreparedCall) async throws -> HistoryEvent {
        var record = try await delegate(prepared, compares: prepared.compared != nil)
        guard let compared = prepared.compared, record.failure == RunObjects.uncomparedFailure else { return record }
        let first: [Payload] = try RunObjects.firstInput(in: record.value).map { stored in
            guard let plain = execution.value.decoded(stored, of: "the first input of the call") else {
                throw CancellationError()
            }
            return plain
        }
        let own = [prepared.delegation.input ?? .null] + prepared.delegation.arguments
        if compared.value.isSame(own, as: first) { return try await delegate(prepared, compares: false) }
        record.value = nil
        record.failure = RunObjects.usedIDFailure
        return record
    }

    fileprivate func record(of prepared: PreparedCall) async throws -> HistoryEvent {
        let id = prepared.delegation.workflowID
        if !prepared.call.isCompensation { WorkflowSaga.current?.lastCalls[UTF8Key(prepared.object.text)] = id }
        let record = try await comparedRecord(of: prepared)
        // An error would make this saga undo what the other run relies on.
        guard prepared.isOfSaga, record.failure == RunObjects.usedIDFailure else { return record }
        let rest =
            ": another run has made the call '\(id)' in its saga, and may have undone it, or another input has used its id. "
            + "Terminate this run, and see what the other one has done"
        throw execution.value.stall(Stall(cause: .ambiguousCall, rest: rest))
    }
}

extension WorkflowSaga {
    /// Registers a call as the compensation of this saga's last call of the same key.
    ///
    /// ```swift
    /// try await context.call(Account.add, key: source, -cents)
    /// try saga.undoCall(Account.add, key: source, cents)
    /// ```
    ///
    /// Register it directly after that call, because a call that has failed has changed nothing. If the compensation fails, the others
    /// still run, and the saga throws `CompensationFailed`.
    public func undoCall<Class, Input, Output>(
        _ method: ObjectMethod<Class, Input, Output>, key: String, _ input: Input, id: String? = nil,
        options: StartOptions = StartOptions()
    ) throws {
        var call: WorkflowContext.PreparedCall
        do {
            call = try context.prepare(
                try CallRequest(method, key: key, input, id: id, options), options, as: .compensation)
        } catch let error where !(error is CancellationError || error is WorkflowMisuse) {
            // An error would fail the saga, and leave the last call in effect.
            throw context.execution.value.stall(
                Stall(cause: .refusedCall, rest: ": a compensation: \(describe(error))"))
        }
        if let undone = lastCalls[UTF8Key(call.object.text)] {
            let json = try JSON.encode(undone).data
            call.delegation.header = call.delegation.header.setting(header: SDKName.undoesHeader, json: json)
        }
        let compensation = Compensation { [context, call] in
            // A cancellation that comes now must not reach the call.
            try await CancellationShield.$isActive.withValue(true) {
                let _: Nothing = try await context.result(of: try await context.record(of: call), nil)
            }
        }
        register(.bound(compensation))
    }

    /// The same for a method without an input.
    public func undoCall<Class, Output>(
        _ method: ObjectMethod<Class, Void, Output>, key: String, id: String? = nil,
        options: StartOptions = StartOptions()
    ) throws {
        try undoCall(method, key: key, (), id: id, options: options)
    }
}

extension RunExecution {
    /// The cluster cannot compare inputs that a codec has encoded.
    fileprivate func claim(_ id: String, _ digest: String, isCompensation: Bool) throws {
        guard let first = objects.chosen[UTF8Key(id)] else {
            objects.chosen[UTF8Key(id)] = (digest, isCompensation)
            return
        }
        if first.isCompensation != isCompensation {
            let rest =
                ": a call and a compensation both have the id '\(id)', so the later one would never act. Give each its own"
            throw stall(Stall(cause: .ambiguousCall, rest: rest))
        }
        if first.digest != digest { throw StepFailed(step: id, attempts: 1, message: RunObjects.usedIDFailure) }
    }

    /// The JSON of the state. Nil: the key has none.
    fileprivate func storedState(of object: ObjectID) async throws -> String? {
        guard let stored = try await runtime.objects.read(id, object) else { return nil }
        let payload = try plain(stored, isTaken: false)
        guard payload.encoding == Payload.jsonEncoding else {
            throw UnreadState(
                "the state has the encoding \"\(payload.encoding)\": give this program the codec of its class")
        }
        return String(decoding: payload.data, as: UTF8.self)
    }
}

/// The step that reads a state is tried again.
package struct UnreadState: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}
