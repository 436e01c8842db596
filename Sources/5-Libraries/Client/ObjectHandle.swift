import FoundationEssentials
import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTransport

extension WorkflowClient {
    /// One object of a class that this program has no `ObjectClass` for.
    ///
    /// ```swift
    /// let account = cluster.object("Account", key: "ada", taskQueue: "bank")
    /// let cents: Int = try await account.call("add", 5, id: "pay-7")
    /// ```
    ///
    /// - Parameters:
    ///   - objectClass: the name of the class.
    ///   - key: 1 to 256 bytes of UTF-8, without U+0000.
    ///   - taskQueue: the queue of the app, or `raftoral/functions` for a class in Swift.
    public func object(_ objectClass: String, key: String, taskQueue: String) -> ObjectHandle {
        ObjectHandle(client: self, object: ObjectID(className: objectClass, key: key), taskQueue: taskQueue)
    }
}

/// Calls and reads one object. Its values pass the client's codec.
public struct ObjectHandle: Sendable {
    fileprivate let client: any WorkflowClient
    fileprivate let object: ObjectID
    fileprivate let taskQueue: String

    /// The last stored state, or nil if the key has none. It needs no worker, and waits for no call.
    public func read<State: Decodable>(as type: State.Type = State.self) async throws(WorkflowCallError) -> State? {
        guard let value = try await client.state(of: object) else { return nil }
        return try client.decode(type, value, "the state")
    }

    /// Stores a call, and returns a handle to await or cancel it. A full backlog refuses it with `RESOURCE_EXHAUSTED`.
    ///
    /// - Parameters:
    ///   - method: the name of the method.
    ///   - arguments: its arguments, in order.
    ///   - output: the type of its result. Use an optional for a method that returns nothing.
    ///   - id: makes a repetition harmless: until the call expires, the same id on this key gets the first call. Nil makes one up.
    ///   - delay: how long the call waits before it asks for its key.
    public func start<Output: Decodable & Sendable>(
        _ method: String, _ arguments: any Encodable & Sendable..., returning output: Output.Type = Output.self,
        id: String? = nil, delay: Duration = .zero
    ) async throws(WorkflowCallError) -> WorkflowHandle<Output> {
        client.workflow(try await send(method, arguments, id: id, delay: delay), returning: output)
    }

    /// Starts a call, and awaits its result. A call that ends without one throws `WorkflowCallError.ended`, and changes no state.
    public func call<Output: Decodable & Sendable>(
        _ method: String, _ arguments: any Encodable & Sendable..., returning output: Output.Type = Output.self,
        id: String? = nil
    ) async throws(WorkflowCallError) -> Output {
        let workflowID = try await send(method, arguments, id: id, delay: .zero)
        return try await client.workflow(workflowID, returning: output).result()
    }

    /// Returns the workflow id of the call.
    private func send(_ method: String, _ arguments: [any Encodable & Sendable], id: String?, delay: Duration)
        async throws(WorkflowCallError) -> String
    {
        let options = StartOptions(delay: delay)
        let request: CallRequest
        do { request = try CallRequest(object, method, on: taskQueue, version: 0, arguments, id: id, options) } catch {
            throw .invalid(error.message)
        }
        return try await client.start(request, options)
    }
}

extension WorkflowCallError {
    static func invalid(_ reason: String) -> Self { .call(GRPCStatus(.invalidArgument, reason)) }
}

extension WorkflowClient {
    /// As it is stored. Nil: the key has none.
    func state(of object: ObjectID) async throws(WorkflowCallError) -> Payload? {
        if let problem = object.problem { throw .invalid(problem) }
        return try await send(ReadObjectRequest(object, in: namespaceName), kind: .read).payload
    }

    /// Returns the workflow id of the call.
    func start(_ call: CallRequest, _ options: StartOptions) async throws(WorkflowCallError) -> String {
        let requestID = UUID().uuidString.lowercased()
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: namespaceName, workflowID: call.chosenID ?? call.object.workflowID(ofCall: requestID),
            workflowType: .init(name: call.object.className), taskQueue: .init(name: call.taskQueue, kind: .normal),
            requestID: requestID)
        let values: [Payload]
        do {
            values = try [JSON.encode(call.method)] + call.arguments()
            request.header = try call.header()
        } catch { throw .unreadable("the input of \(call.title): \(error)") }
        let input = try await stored(json: values, "the input of \(call.title)", mayBeForeign: call.version == 0)
        request.input = input.flatMap(\.list)
        let isComparable = codec == nil && !input.contains(where: \.isReference)
        if call.version > 0 {
            request.header = request.header.setting(header: SwiftStart.versionHeader, to: "\(call.version)")
        }
        if let chosen = try RunOptions.make(options, for: self) {
            do throws(CommandRejection) { try request.set(chosen, runsIDsOnce: true) } catch {
                throw .invalid(error.description)
            }
        }
        // A cluster without objects would start an ordinary workflow. It refuses a read, and says why.
        let limits = try await send(GetWorkerLimitsRequest(namespace: namespaceName), kind: .read)
        if !limits.hasObjects { _ = try await state(of: call.object) }
        var refusal: WorkflowCallError?
        do throws(WorkflowCallError) {
            if try await send(request, kind: .write).started || isComparable || call.chosenID == nil {
                return request.workflowID
            }
        } catch {
            guard error.isUsedID else { throw error }
            refusal = error
        }
        // A node cannot compare what a codec or a store has, and takes a `Set` in another order for another value.
        guard let first = try await firstValues(ofCall: request.workflowID, class: call.object.className) else {
            if let refusal { throw refusal }
            return request.workflowID
        }
        if call.isSame(values, as: first) { return request.workflowID }
        throw refusal
            ?? .call(
                GRPCStatus(
                    .alreadyExists, "'\(request.workflowID)' is a call with another method or input: give another id"))
    }
}
