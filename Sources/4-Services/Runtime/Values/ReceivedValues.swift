import RaftoralBase
import RaftoralModel

// A value that others have made may never have fitted, which is their mistake. If earlier code has read it, the code has changed,
// and the run stalls. A marker behind the value tells each replay that it has never fitted.
extension WorkflowContext {
    private static var unfitMarker: Call { Call(.sideEffect, SDKName.unfitMarker) }

    /// No bytes at all stand for `null`. Precondition: the run's task is on the loop.
    func input<Value>(_ payload: Payload) throws -> Value {
        do { return try values.decode(Value.self, payload.data.isEmpty ? .null : payload) } catch {
            let execution = execution.value
            let subject = "the input does not fit workflow \"\(workflowType)\" version \(version)"
            guard execution.mayHaveBegun || execution.run.format.waitsWithUnfitInput else {
                throw WorkflowFailure(unfit: "\(subject): \(JSON.explain(error))")
            }
            throw execution.refuseInput("\(subject): \(execution.concealed(JSON.explain(error)))")
        }
    }

    /// Reads the record that the task has just received. A failure says that it has never fitted.
    func read<Value>(_ record: HistoryEvent, by decode: () throws -> Value) async throws -> Result<
        Value, WorkflowFailure
    > {
        let execution = execution.value
        var problem = ""
        if !execution.calls.expects(Self.unfitMarker) {
            do { return .success(try decode()) } catch { problem = JSON.explain(error) }
            // An activity or a child has acted, and a strict run does not count that as its failure.
            let hasActed = execution.calls.hasStrictRules && !record.kind.isMessage
            if execution.run.format.namesCalls,
                hasActed || execution.calls.isReplaying || execution.mayHaveReceived(record.index)
            {
                throw execution.stall(unfit: record, problem)
            }
        }
        var text = "the value of the \(record.kind) \"\(record.key)\" does not fit: \(problem)"
        if execution.run.format.namesCalls {
            if !problem.isEmpty, record.kind == .signal {
                log(.warning, "a signal does not fit", ["signal": record.key, "reason": execution.concealed(problem)])
            }
            text = try await computed(Self.unfitMarker) { [bounded = execution.runtime.bounded(text)] in bounded }
        }
        return .failure(WorkflowFailure(unfit: text))
    }

    /// Encodes a value that the code hands to others. A strict run stalls if it would not come back as it is.
    func stored<Value>(_ value: Value, as title: @autoclosure () -> String) throws -> Payload {
        handOver(value, as: title())
        do { return try values.encode(value) } catch let error as UnstorableValue {
            guard let execution = ownExecution else { throw error }
            throw execution.stall(error, of: title())
        }
    }

    /// Encodes a value for the worker of an SDK, from which it does not come back.
    func encoded<Value>(_ value: Value, as title: @autoclosure () -> String) throws -> Payload {
        handOver(value, as: title())
        return try JSON.encode(value, datesAsText: values.datesAsText)
    }

    /// A test cluster compares the value with that of a replay.
    func handOver<Value>(_ value: Value, as title: @autoclosure () -> String) {
        guard let execution = ownExecution else { return }
        execution.runtime.onValue?(execution, value, title())
    }
}

extension RunExecution {
    fileprivate var mayHaveBegun: Bool { mayHaveReceived(0) || calls.replayEnd > 0 }

    /// The run waits for code that takes what it begins with.
    func refuseInput(_ reason: String) -> CancellationError {
        if mayHaveBegun || isCheck { return stall(Stall(cause: .nonDeterminism, rest: ": \(reason)")) }
        runtime.decline(self, because: "\(reason). Deploy code that takes it, or cancel the run")
        return CancellationError()
    }

    func stall(unfit record: HistoryEvent, _ problem: String) -> CancellationError {
        stall(
            .divergence(
                at: record.position,
                "the value recorded for the \(Call(record).title) does not fit the code: \(concealed(problem))"))
    }

    @discardableResult
    func stall(_ error: UnstorableValue, of title: String) -> CancellationError {
        let problem = error.mayQuoteValues ? concealed(error.description) : error.description
        return stall(Stall(cause: .value, rest: " as \(title): \(problem)"))
    }
}
