import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTransport

extension WorkflowCallError {
    var isUsedID: Bool { if case .call(let status) = self { status.code == .alreadyExists } else { false } }
}

// A node compares the JSON of two requests under one id. Equal values may differ in that, as a `Set` does, and as everything does that
// a codec has encrypted. So after a refusal, the client reads the first request, and compares the decoded values.
extension WorkflowClient {
    /// The newest run of the id, if its workflow was started with this type and input.
    func runStarted(
        as type: String, with input: some Sendable, id: String
    ) async throws(WorkflowCallError) -> WorkflowSummary? {
        guard !id.isEmpty, self is any MethodCaller, let start = try await firstStart(of: id, as: type) else {
            return nil
        }
        return try await payload(in: start.input, ifEqualTo: input) == nil ? nil : start.run
    }

    /// The newest run of the id and the input of its workflow's first run, if that was started with this type.
    func firstStart(of id: String, as type: String) async throws(WorkflowCallError) -> (
        run: WorkflowSummary, input: ArraySlice<UInt8>
    )? {
        let newest: WorkflowSummary
        do throws(WorkflowCallError) {
            newest = try await describeWorkflow(DescribeWorkflowRequest(workflowID: id, pageByteCount: 1)).summary
        } catch {
            // The id of a removed run stays taken, and the node's refusal says so.
            guard case .call(let status) = error, status.code == .notFound else { throw error }
            return nil
        }
        guard var start = try await startEvent(of: id, run: newest.runUUID) else { return nil }
        if !start.text(RunStartField.continuedExecutionRunID).isEmpty {
            let firstRun = start.text(RunStartField.firstExecutionRunID)
            guard let first = try await startEvent(of: id, run: firstRun) else { return nil }
            start = first
        }
        let firstType = NumberedFields(start.bytes(RunStartField.workflowType)).text(TypeNameField.name)
        return firstType.isExactly(type) ? (newest, start.bytes(RunStartField.input)) : nil
    }

    /// The method's name and the arguments of a call, as JSON. Nil: the run is no call of this class, or is unreadable.
    func firstValues(ofCall id: String, class className: String) async throws(WorkflowCallError) -> [Payload]? {
        guard let start = try await startEvent(of: id, run: ""),
            NumberedFields(start.bytes(RunStartField.workflowType)).text(TypeNameField.name).isExactly(className)
        else { return nil }
        return try await plainValues(in: start.bytes(RunStartField.input))
    }

    /// As JSON. Nil: one is unreadable.
    func plainValues(in list: ArraySlice<UInt8>) async throws(WorkflowCallError) -> [Payload]? {
        guard let input = try? Temporal.Payloads(decoding: Array(list)) else { return nil }
        var whole: [Payload] = []
        for payload in input.payloads { whole.append(try await loaded(Payload(payload)) ?? .null) }
        let values = try? whole.map { try codec?.plain($0) ?? $0 }
        return values?.allSatisfy { $0.encoding == Payload.jsonEncoding } == true ? values : nil
    }

    /// The stored value of the signal or update that has this id, if it has the same name and an equal value.
    func firstPayload(
        of kind: RunMessageKind, _ name: String, _ value: some Sendable, id: String, to workflowID: String
    ) async throws(WorkflowCallError) -> Payload? {
        guard !id.isEmpty, self is any MethodCaller else { return nil }
        // From the newest run backwards. The node has refused the id, so one of the last day's runs has it.
        var run = ""
        repeat {
            var previous = ""
            var token: [UInt8] = []
            repeat {
                guard let page = try await events(of: workflowID, run: run, after: token) else { return nil }
                for event in page.events {
                    if let start = event.runStart { previous = start.text(RunStartField.continuedExecutionRunID) }
                    guard let first = event.message(kind), first.id.isExactly(id) else { continue }
                    return first.name.isExactly(name) ? try await payload(in: first.input, ifEqualTo: value) : nil
                }
                token = page.token
            } while !token.isEmpty
            run = previous
        } while !run.isEmpty
        return nil
    }

    private func payload<Value>(in list: ArraySlice<UInt8>, ifEqualTo value: Value) async throws(WorkflowCallError)
        -> Payload?
    {
        let stored = Payload(list: Array(list)) ?? .null
        let whole = try await loaded(stored)
        guard let first = try? decode(Value.self, whole, "the first request") else { return nil }
        return ValueDifference.path(value, first) == nil ? stored : nil
    }

    private func startEvent(of workflowID: String, run: String) async throws(WorkflowCallError) -> NumberedFields? {
        try await events(of: workflowID, run: run, after: [], count: 1)?.events.first?.runStart
    }

    /// Nil: the run is gone, or this caller may not read it. The node's refusal then stands.
    func events(
        of workflowID: String, run: String, after token: [UInt8], count: Int32 = 0
    ) async throws(WorkflowCallError) -> (events: [NumberedFields], token: [UInt8])? {
        let request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespaceName, execution: .init(workflowID: workflowID, runID: run), maximumPageSize: count,
            nextPageToken: token)
        do throws(WorkflowCallError) {
            let page = try await send(request, kind: .read)
            return (NumberedFields(page.history[...]).parts(HistoryField.events), page.nextPageToken)
        } catch {
            guard case .call(let status) = error, [.notFound, .permissionDenied].contains(status.code) else {
                throw error
            }
            return nil
        }
    }
}

enum RunMessageKind { case signal, update }

// The fields of an event. The types of all events would double the messages of Temporal's API that a client compiles.
extension NumberedFields {
    fileprivate var runStart: NumberedFields? { parts(EventField.workflowExecutionStartedEventAttributes).last }

    fileprivate func message(_ kind: RunMessageKind) -> (id: String, name: String, input: ArraySlice<UInt8>)? {
        switch kind {
        case .signal:
            guard let signal = parts(EventField.workflowExecutionSignaledEventAttributes).last else { return nil }
            return (
                signal.text(ReceivedSignalField.requestID), signal.text(ReceivedSignalField.signalName),
                signal.bytes(ReceivedSignalField.input)
            )
        case .update:
            guard let accepted = parts(EventField.workflowExecutionUpdateAcceptedEventAttributes).last,
                let input = accepted.parts(AcceptedUpdateField.acceptedRequest).last?.parts(UpdateField.input).last
            else { return nil }
            return (
                accepted.text(AcceptedUpdateField.protocolInstanceID), input.text(UpdateInputField.name),
                input.bytes(UpdateInputField.args)
            )
        }
    }
}
