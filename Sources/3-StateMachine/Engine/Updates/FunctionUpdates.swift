import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// Updates of Swift runs. While the code waits with a validator, an update stays outside the history until the owner's verdict. Any
// other one is accepted at once, and its answer may be a refusal. A reset passes a waiting update to its run, a split keeps it, and
// after continue-as-new its caller sends it again.
extension UpdatePart {
    /// Precondition: the request is that of the last update.
    func admitToSwiftRun(_ request: Temporal.Request, _ change: inout Change) throws(ExecutionRejection) {
        let encoded = request.encoded()
        if let problem = lackOfSpace(for: encoded, change) {
            run.state.updates.removeLast()
            throw .invalid(problem)
        }
        guard run.function?.hasValidator(forUpdate: FunctionUpdate(encoded).name) == true else {
            return accept(encoded, at: all.count - 1, &change)
        }
        run.state.function?.parkedEventCount = 0
        run.swift.notifyOwner()
    }

    var awaitingValidators: [AdmittedUpdate] {
        all.compactMap { update in
            guard let request = update.request else { return nil }
            let asked = FunctionUpdate(request.encoded())
            return AdmittedUpdate(index: update.admittedIndex, name: asked.name, value: asked.value)
        }
    }

    func take(_ verdict: Command.UpdateVerdict, _ change: inout Change) -> CommandResult {
        guard let index = all.lastIndex(where: { $0.admittedIndex == verdict.admittedIndex }),
            let encoded = all[index].request?.encoded()
        else { return .alreadyRecorded }
        if let failure = verdict.failure.isEmpty ? lackOfSpace(for: encoded, change) : verdict.failure {
            reject(index, FunctionFailure(message: failure, error: verdict.value).encoded(), &change)
        } else {
            accept(encoded, at: index, &change)
        }
        run.swift.notifyOwner()
        return .recorded
    }

    private func lackOfSpace(for request: [UInt8], _ change: borrowing Change) -> String? {
        guard run.history.byteCount + request.count > change.limits.historyByteCountPerRunMax else { return nil }
        return "the workflow's history has \(run.history.byteCount) bytes, and no space for the update"
    }

    private func accept(_ encoded: [UInt8], at index: Int, _ change: inout Change) {
        let updateID = all[index].updateID
        registerCallbacks(ofUpdateAt: index, change)
        run.state.updates[index].request = nil
        run.state.updates[index].acceptedEventID = run.history.nextEventID
        run.record(
            .workflowExecutionUpdateAccepted(
                protocolInstanceID: updateID, acceptedRequestMessageID: updateID + "/request",
                acceptedRequestSequencingEventID: run.history.count, acceptedRequest: encoded), &change)
    }

    /// Completes the update that this record answers.
    func answerUpdate(_ answer: HistoryEvent, _ change: borrowing Change) {
        let rules = change.rules
        guard let updateID = run.function?.update(answeredBy: answer),
            let index = all.firstIndex(where: { rules.key(ofUpdate: $0.updateID) == rules.key(ofUpdate: updateID) })
        else { return }
        let outcome: Temporal.Outcome.Value =
            answer.failure.isEmpty
            ? .success((answer.value ?? .null).list)
            : .failure(FunctionFailure(message: answer.failure, error: answer.value).encoded())
        run.state.updates[index].completedEventID = run.append(
            .workflowExecutionUpdateCompleted(
                meta: .init(updateID: updateID, identity: "raftoral"),
                outcome: Temporal.Outcome(value: outcome).encoded(), acceptedEventID: all[index].acceptedEventID),
            change)
        run.callbacks.trigger(of: all[index], change)
    }

    /// The callers of unread updates send them to the next run. It inherits the ids of the others like those of signals, so that a
    /// repeated call finds its way back here.
    func release(updates unread: Set<UTF8Key>, _ change: borrowing Change) {
        for index in all.indices where all[index].phase != .admitted {
            let updateID = all[index].updateID
            if unread.contains(UTF8Key(updateID)) {
                run.state.updates[index].acceptedEventID = 0
            } else {
                run.signals.remember(Self.inheritedUpdatePrefix + updateID, change)
            }
        }
    }

    private static let inheritedUpdatePrefix = "raftoral/update/"

    /// Whether a run before this one has recently taken the update.
    package func inherits(update updateID: String, _ rules: Rules) -> Bool {
        run.signals.knows(Self.inheritedUpdatePrefix + updateID, rules)
            && !all.contains { $0.updateID.isExactly(updateID) }
    }
}

/// `temporal.api.update.v1.Request` as functions have it: a name, and the first argument.
package struct FunctionUpdate {
    package var name = ""
    var value = Payload.null

    package init(_ encoded: [UInt8]) {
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
