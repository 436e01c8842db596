import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCredentials
import RaftoralModel
import RaftoralProtobuf
import RaftoralReactor
import RaftoralRuntime
import RaftoralTransport

/// A cluster that runs elsewhere, over the network. Sendable: its calls hop to its loop.
///
/// ```swift
/// let cluster = try RaftoralClient(peers: [HostPort(host: "raftoral.example", port: 5001)])
/// let greeting = try await cluster.start(Greet.self, "Ada").result()
/// await cluster.close()
/// ```
///
/// It keeps one connection to each node that it needs. A call goes to the nearest node that is well (a write to the
/// leader, when it is known); when that does not answer, the next one is asked, until the call's deadline. Nothing
/// happens twice by that: every write carries an id by which the cluster knows its repetitions. Every call carries
/// `TraceContext.current` of the task that makes it.
public final class RaftoralClient: WorkflowClient {
    public let codec: (any PayloadCodec)?
    public let store: (any PayloadStore)?
    private let loop: EventLoop
    /// Nil: the loop is the program's.
    private let thread: LoopThread?
    private let bound: LoopOwned<ClusterChannel>
    private let timeout: Nanoseconds

    /// A client with a thread of its own, which `close` ends.
    ///
    /// - Parameters:
    ///   - peers: names or addresses of some nodes, at least one. A name that stands for several addresses is several
    ///     peers, and is resolved anew from time to time.
    ///   - timeout: of every call that does not wait for the end of a run.
    ///   - limits: `limits.client` has the pauses, and how long calls are repeated.
    ///   - security: the files of TLS and credentials; nil: cleartext.
    ///   - codec: the one that the nodes have.
    ///   - store: the one that the nodes have.
    public convenience init(
        peers: [HostPort], timeout: Duration = .seconds(15), limits: Limits = Limits(),
        security: ClientSecurityFiles? = nil, codec: (any PayloadCodec)? = nil, store: (any PayloadStore)? = nil
    ) throws {
        let thread = try LoopThread(name: "raftoral client")
        var generator = SystemRandomNumberGenerator()
        var environment = thread.loop.environment(disk: FileDisk(), randomSeed: generator.next())
        do { environment = try security?.securing(peers).applied(to: environment) ?? environment } catch {
            thread.loop.stop()
            throw error
        }
        self.init(peers, thread.loop, timeout, limits, environment, codec, store, thread)
    }

    /// A client on a loop of the program.
    public convenience init(
        peers: [HostPort], on loop: EventLoop, timeout: Duration = .seconds(15), limits: Limits = Limits(),
        codec: (any PayloadCodec)? = nil, store: (any PayloadStore)? = nil
    ) {
        var generator = SystemRandomNumberGenerator()
        let environment = loop.environment(disk: FileDisk(), randomSeed: generator.next())
        self.init(peers, loop, timeout, limits, environment, codec, store)
    }

    /// As above, by TLS and with credentials. Reads the files.
    public convenience init(
        peers: [HostPort], on loop: EventLoop, timeout: Duration = .seconds(15), limits: Limits = Limits(),
        security: ClientSecurityFiles, codec: (any PayloadCodec)? = nil, store: (any PayloadStore)? = nil
    ) throws(SecurityFailure) {
        var generator = SystemRandomNumberGenerator()
        let environment = loop.environment(disk: FileDisk(), randomSeed: generator.next())
        self.init(peers, loop, timeout, limits, try security.securing(peers).applied(to: environment), codec, store)
    }

    private init(
        _ peers: [HostPort], _ loop: EventLoop, _ timeout: Duration, _ limits: Limits, _ environment: Environment,
        _ codec: (any PayloadCodec)?, _ store: (any PayloadStore)?, _ thread: LoopThread? = nil
    ) {
        self.loop = loop
        self.thread = thread
        self.codec = codec
        self.store = store
        self.timeout = timeout.nanoseconds
        bound = LoopOwned(ClusterChannel(peers: peers, environment: environment, limits: limits), by: loop)
    }

    deinit {
        guard let thread else { return }
        thread.loop.submit { [bound] in
            bound.value.close()
            thread.loop.stop()
        }
    }

    /// Closes all connections; open calls fail with UNAVAILABLE. A loop of the program has to be stopped after this, not before.
    public func close() async {
        try? await loop.hop { [bound] in bound.value.close() }
        await thread?.end()
    }

    // MARK: - Workflows

    public func startWorkflow(
        _ request: StartWorkflowRequest
    ) async throws(WorkflowCallError) -> StartWorkflowResponse {
        var request = request
        if request.requestID.isEmpty { request.requestID = Self.makeRequestID() }
        return try await call(WorkflowServicePath.start, request, StartWorkflowResponse.self, kind: .write)
    }

    /// Without `timeout` as long as it takes, through failures of nodes.
    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Duration?
    ) async throws(WorkflowCallError) -> GetWorkflowResultResponse {
        try await waitingForRun { () throws(WorkflowCallError) in
            try await call(
                WorkflowServicePath.result, request, GetWorkflowResultResponse.self, kind: .read,
                timeout: timeout?.nanoseconds)
        }
    }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(WorkflowCallError) -> DescribeWorkflowResponse {
        try await DescribeWorkflowResponse.read(request) { page throws(WorkflowCallError) in
            try await call(WorkflowServicePath.describe, page, DescribeWorkflowResponse.self, kind: .read)
        }
    }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(WorkflowCallError) -> TerminateWorkflowResponse {
        try await call(WorkflowServicePath.terminate, request, TerminateWorkflowResponse.self, kind: .write)
    }

    public func deleteWorkflow(
        _ request: DeleteWorkflowRequest
    ) async throws(WorkflowCallError) -> DeleteWorkflowResponse {
        try await call(WorkflowServicePath.delete, request, DeleteWorkflowResponse.self, kind: .write)
    }

    public func signalWorkflow(
        _ request: SignalWorkflowRequest
    ) async throws(WorkflowCallError) -> SignalWorkflowResponse {
        var request = request
        if request.requestID.isEmpty { request.requestID = Self.makeRequestID() }
        return try await call(WorkflowServicePath.signal, request, SignalWorkflowResponse.self, kind: .write)
    }

    public func cancelWorkflow(
        _ request: CancelWorkflowRequest
    ) async throws(WorkflowCallError) -> CancelWorkflowResponse {
        try await call(WorkflowServicePath.cancel, request, CancelWorkflowResponse.self, kind: .write)
    }

    public func listWorkflows(
        _ request: ListWorkflowsRequest
    ) async throws(WorkflowCallError) -> ListWorkflowsResponse {
        try await call(WorkflowServicePath.list, request, ListWorkflowsResponse.self, kind: .read)
    }

    /// Waits as `workflowResult` does.
    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(WorkflowCallError) -> GetWorkflowProgressResponse {
        try await waitingForRun { () throws(WorkflowCallError) in
            try await call(
                WorkflowServicePath.progress, request, GetWorkflowProgressResponse.self, kind: .read, timeout: nil)
        }
    }

    public func queryWorkflow(_ request: QueryWorkflowRequest) async throws(WorkflowCallError) -> QueryWorkflowResponse
    {
        try await call(WorkflowServicePath.query, request, QueryWorkflowResponse.self, kind: .read)
    }

    /// Waits as `workflowResult` does.
    public func updateWorkflow(
        _ request: UpdateWorkflowRequest
    ) async throws(WorkflowCallError) -> UpdateWorkflowResponse {
        var request = request
        if request.requestID.isEmpty { request.requestID = Self.makeRequestID() }
        return try await waitingForRun { () throws(WorkflowCallError) in
            try await call(
                WorkflowServicePath.update, request, UpdateWorkflowResponse.self, kind: .write, timeout: nil)
        }
    }

    // MARK: - Variables

    /// Writes a variable; returns its revision.
    public func put(_ key: String, _ value: [UInt8]) async throws(WorkflowCallError) -> UInt64 {
        let request = PutRequest(key: key, value: value, requestID: Self.makeRequestID())
        return try await call(VariableServicePath.put, request, PutResponse.self, kind: .write).revision
    }

    /// Nil: there is none. `isStale`: the node's own state is good enough, which may be a little old.
    public func get(_ key: String, isStale: Bool = false) async throws(WorkflowCallError) -> [UInt8]? {
        let answer = try await call(
            VariableServicePath.get, GetRequest(key: key, stale: isStale), GetResponse.self, kind: .read)
        return answer.found ? answer.value : nil
    }

    // MARK: - Everything else

    /// Any call of proto/raftoral.proto, with the client's timeout. `kind` says whether it may be repeated.
    public func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, kind: CallKind
    ) async throws(WorkflowCallError) -> Response {
        try await call(path, request, response, kind: kind, timeout: timeout)
    }

    private func call<Request: WireMessage, Response: WireMessage>(
        _ path: String, _ request: Request, _ response: Response.Type, kind: CallKind, timeout: Nanoseconds?
    ) async throws(WorkflowCallError) -> Response {
        let metadata = StepTracing.callerTrace.map(Metadata.init) ?? Metadata()
        return try await loop.call(with: bound) { channel throws(GRPCStatus) in
            try await channel.call(path, request, response, kind: kind, timeout: timeout, metadata: metadata)
        }
    }

    /// 128 random bits: no two requests of any clients have the same.
    private static func makeRequestID() -> String {
        var generator = SystemRandomNumberGenerator()
        // A function would keep any id but the 32 digits of a UUID for a day.
        return String(generator.next() | 1 << 63, radix: 16) + String(generator.next() | 1 << 63, radix: 16)
    }
}

extension RaftoralClient: MethodCaller {
    package func callMethod<Request: MethodRequest>(_ request: Request, kind: CallKind) async throws(WorkflowCallError)
        -> Request.Answer
    {
        try await call(Request.methodPath, request, Request.Answer.self, kind: kind, timeout: timeout)
    }
}
