import FoundationEssentials
import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralTransport

extension WorkflowClient {
    /// One object of a class that an app in Python or TypeScript defines.
    ///
    /// ```swift
    /// let account = cluster.object("Account", key: "ada", taskQueue: "bank")
    /// let cents: Int = try await account.call("add", 5, id: "pay-7")
    /// ```
    ///
    /// - Parameters:
    ///   - objectClass: the name of the class.
    ///   - key: 1 to 256 bytes of UTF-8, without U+0000.
    ///   - taskQueue: the queue of the app.
    public func object(_ objectClass: String, key: String, taskQueue: String) -> ObjectHandle {
        ObjectHandle(client: self, object: ObjectID(className: objectClass, key: key), taskQueue: taskQueue)
    }
}

/// Calls and reads one object. Its values pass the client's codec.
public struct ObjectHandle: Sendable {
    fileprivate let client: any WorkflowClient
    fileprivate let object: ObjectID
    fileprivate let taskQueue: String

    private var namespace: String { client.namespaceName }

    /// The last stored state, or nil if the key has none. It needs no worker, and waits for no call.
    public func read<State: Decodable>(as type: State.Type = State.self) async throws(WorkflowCallError) -> State? {
        guard let value = try await stored().state else { return nil }
        return try client.decode(
            type, Payload(Temporal.Payload(metadata: value.metadata, data: value.data)), "the state")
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

    private func requireValidName() throws(WorkflowCallError) {
        if let problem = object.problem { throw .call(GRPCStatus(code: .invalidArgument, message: problem)) }
    }

    private func stored() async throws(WorkflowCallError) -> ReadObjectResponse {
        try requireValidName()
        let request = ReadObjectRequest(namespace: namespace, objectClass: object.className, key: object.key)
        return try await client.send(request, kind: .read)
    }

    /// Returns the workflow id of the call.
    private func send(_ method: String, _ arguments: [any Encodable & Sendable], id: String?, delay: Duration)
        async throws(WorkflowCallError) -> String
    {
        try requireValidName()
        guard id?.hasNUL != true else {
            throw .call(GRPCStatus(code: .invalidArgument, message: "the id of a call has U+0000: give another id"))
        }
        var input = try client.encode(method, "the method's name").list
        for argument in arguments { input += try client.encode(argument, "an argument of \(method)").list }
        // A cluster without objects would start an ordinary workflow. It refuses a read, and says why.
        let limits = try await client.send(GetWorkerLimitsRequest(namespace: namespace), kind: .read)
        if !limits.hasObjects { _ = try await stored() }
        let requestID = UUID().uuidString.lowercased()
        let request = Temporal.StartWorkflowExecutionRequest(
            namespace: namespace, workflowID: object.workflowID(ofCall: id ?? requestID),
            workflowType: .init(name: object.className), taskQueue: .init(name: taskQueue, kind: .normal), input: input,
            requestID: requestID, workflowStartDelay: delay == .zero ? nil : Temporal.Duration(span: delay))
        _ = try await client.send(request, kind: .write)
        return request.workflowID
    }
}
