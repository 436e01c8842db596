import RaftoralBase
import RaftoralCoreMessages
import RaftoralRuntime

/// Stands for the calls of one method where the type of a workflow is asked for. Nothing has a value of it.
public enum MethodRun<Class: ObjectClass, Output: Sendable>: Workflow {
    public typealias Failure = Class.Failure

    public static var _outputIsCodableOrVoid: Bool { true }

    /// Nobody can call this.
    public func run(_ input: Never, _ context: TypedWorkflowContext<Self>) async throws -> Output {}
}

/// A call of an object. It has a result, signals, queries and paused steps, as any workflow has.
public typealias StartedCall<Class: ObjectClass, Output: Sendable> = StartedWorkflow<MethodRun<Class, Output>>

extension WorkflowClient {
    /// Calls a method of an object, and awaits its result. A call that ends without one changes no state.
    ///
    /// ```swift
    /// let cents = try await cluster.call(Account.add, key: "ada", 500, id: payment.id)
    /// ```
    ///
    /// - Parameters:
    ///   - key: 1 to 256 bytes of UTF-8, without U+0000. No codec transforms it.
    ///   - id: makes a repetition harmless: until the call expires, the same id on this key gets the first outcome. Another method or
    ///     input fails with `ALREADY_EXISTS`. Nil makes one up.
    ///   - options: a call has all but `idReuse`, `terminatesRunning` and `priority`.
    @discardableResult
    public func call<Class, Input, Output>(
        _ method: ObjectMethod<Class, Input, Output>, key: String, _ input: Input, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws(WorkflowRunError<Class.Failure>) -> Output {
        let started: StartedCall<Class, Output>
        do { started = try await startCall(method, key: key, input, id: id, options: options) } catch {
            throw .call(error)
        }
        return try await started.result()
    }

    /// The same for a method without an input.
    @discardableResult
    public func call<Class, Output>(
        _ method: ObjectMethod<Class, Void, Output>, key: String, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws(WorkflowRunError<Class.Failure>) -> Output {
        try await call(method, key: key, (), id: id, options: options)
    }

    /// As `call(_:key:_:id:options:)`, but returns once the call is stored. A full backlog refuses it with `RESOURCE_EXHAUSTED`.
    @discardableResult
    public func startCall<Class, Input, Output>(
        _ method: ObjectMethod<Class, Input, Output>, key: String, _ input: Input, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> StartedCall<Class, Output> {
        let request: CallRequest
        do { request = try CallRequest(method, key: key, input, id: id, options) } catch {
            throw .invalid(error.message)
        }
        return StartedWorkflow(client: self, workflowID: try await start(request, options), runID: nil)
    }

    /// The same for a method without an input.
    @discardableResult
    public func startCall<Class, Output>(
        _ method: ObjectMethod<Class, Void, Output>, key: String, id: String? = nil,
        options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> StartedCall<Class, Output> {
        try await startCall(method, key: key, (), id: id, options: options)
    }

    /// A call that was started before, by whomever. It does not check that the call exists.
    ///
    /// - Parameter id: its own id, or its whole workflow id.
    public func startedCall<Class, Input, Output>(
        of method: ObjectMethod<Class, Input, Output>, key: String, id: String
    ) -> StartedCall<Class, Output> {
        let workflowID = ObjectID(className: Class.className, key: key).workflowID(ofCallOrWhole: id)
        return StartedWorkflow(client: self, workflowID: workflowID, runID: nil)
    }

    /// The last stored state of an object, or that of a new key. It needs no code of the class, and waits for no call.
    public func read<Class: ObjectClass>(_ objectClass: Class.Type, key: String) async throws(WorkflowCallError)
        -> Class.State
    {
        let stored = try await state(of: ObjectID(className: Class.className, key: key))
        do { return try TypedState<Class>(try stored.map { try codec?.plain($0) ?? $0 }).value } catch {
            throw .unreadable("the state: \(JSON.explain(error))")
        }
    }

    /// The keys that have a state and begin with `prefix`. It may miss keys that get their state meanwhile.
    public func keys(of objectClass: any ObjectClass.Type, prefix: String = "") -> ObjectKeyListing {
        let request = ListObjectsRequest(
            namespace: namespaceName, objectClass: objectClass.className, keyPrefix: prefix, pageSize: 1_000)
        return ObjectKeyListing(client: self, request: request)
    }
}

/// Keys of a class. The sequence fetches them page by page.
public struct ObjectKeyListing: AsyncSequence, Sendable {
    fileprivate let client: any WorkflowClient
    fileprivate let request: ListObjectsRequest

    public struct AsyncIterator: AsyncIteratorProtocol {
        fileprivate let client: any WorkflowClient
        /// Nil after the last page.
        fileprivate var request: ListObjectsRequest?
        fileprivate var page: ArraySlice<String> = []

        public mutating func next(isolation: isolated (any Actor)?) async throws(WorkflowCallError) -> String? {
            while page.isEmpty, let asked = request {
                let answer = try await client.send(asked, kind: .read)
                page = answer.objects.map(\.key)[...]
                request?.pageToken = answer.nextPageToken
                if answer.nextPageToken.isEmpty { request = nil }
            }
            return page.popFirst()
        }
    }

    public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(client: client, request: request) }
}
