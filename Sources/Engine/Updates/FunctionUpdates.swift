import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

// Updates of functions inside nodes. A function has no validators: it gets every update, and its answer may be a refusal.
extension Execution {
    func accept(
        _ request: Temporal.Request, _ updateID: String, _ change: inout Change
    ) throws(ExecutionRejection) {
        let encoded = request.encoded()
        guard history.byteCount + encoded.count <= change.limits.historyByteCountPerRunMax else {
            state.updates.removeLast()
            throw .invalid("the workflow's history has \(history.byteCount) bytes, and no space for the update")
        }
        let place = state.updates.count - 1
        registerCallbacks(ofUpdateAt: place, change)
        state.updates[place].request = nil
        state.updates[place].acceptedEventID = history.nextEventID
        record(
            [
                .workflowExecutionUpdateAcceptedEventAttributes(
                    .init(
                        protocolInstanceID: updateID, acceptedRequestMessageID: updateID + "/request",
                        acceptedRequestSequencingEventID: history.count, acceptedRequest: encoded))
            ], &change)
    }

    /// What the function has recorded is the answer to an update.
    func answerUpdate(_ answer: HistoryEvent, _ change: borrowing Change) {
        guard let updateID = function?.update(answeredBy: answer),
            let place = state.updates.firstIndex(where: { $0.updateID == updateID })
        else { return }
        let outcome: Temporal.Outcome.Value =
            answer.failure.isEmpty
            ? .success((answer.value ?? .null).list)
            : .failure(FunctionFailure(message: answer.failure, error: answer.value).encoded())
        state.updates[place].completedEventID = append(
            .workflowExecutionUpdateCompletedEventAttributes(
                .init(
                    meta: .init(updateID: updateID, identity: "raftoral"),
                    outcome: Temporal.Outcome(value: outcome).encoded(),
                    acceptedEventID: state.updates[place].acceptedEventID)), change)
        triggerCallbacks(of: state.updates[place], change)
    }
}

/// `temporal.api.update.v1.Request` as functions have it: a name, and the first argument.
struct FunctionUpdate {
    var name = ""
    var value = Payload.null

    init(_ encoded: [UInt8]) {
        guard let request = try? Temporal.Request(decoding: encoded),
            let input = try? Temporal.Input(decoding: request.input)
        else { return }
        name = input.name
        value = Payload(list: input.args) ?? .null
    }
}

/// The answer to an update, as functions and their callers have it.
public struct UpdateOutcome: Sendable {
    /// Beside a failure: the error itself, where its type is known.
    public var value: Payload?
    public var failure = ""

    /// - Parameter outcome: `temporal.api.update.v1.Outcome`
    public init(_ outcome: [UInt8]) {
        switch (try? Temporal.Outcome(decoding: outcome))?.value {
        case .success(let payloads): value = Payload(list: payloads) ?? .null
        case .failure(let encoded):
            let refused = FunctionFailure(encoded)
            (value, failure) = (refused.error, refused.message.isEmpty ? "unknown" : refused.message)
        case nil: failure = "the answer cannot be read"
        }
    }
}
