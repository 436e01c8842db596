import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTransport
import RaftoralWorkflow

/// A call from within the process: the same services and answers as over the wire, without the wire.
private final class LocalCall<Response: WireMessage>: ServiceCall {
    typealias Answer = Result<Response, GRPCStatus>

    var onCancel: (() -> Void)?
    private(set) var isCancelled = false
    let trace = StepTracing.callerTrace
    private let completion: (Answer) -> Void

    init(completion: @escaping (Answer) -> Void) { self.completion = completion }

    func respond(_ bytes: [UInt8]) {
        do {
            give(.success(try bytes.withUnsafeBytes { try Response(decoding: $0) }))
        } catch {
            fail(GRPCStatus(code: .internalError, message: "unreadable answer: \(error)"))
        }
    }

    func fail(_ status: GRPCStatus) { give(.failure(status)) }

    func giveUp(_ status: GRPCStatus) {
        guard !isCancelled else { return }
        onCancel?()
        fail(status)
    }

    private func give(_ answer: Answer) {
        guard !isCancelled else { return }
        isCancelled = true
        onCancel = nil
        completion(answer)
    }
}

/// What a client can ask of a node, from within its process. To be called on the node's loop. Bounds, statuses and
/// idempotency are those of the same calls over the wire; see docs/reference/wire.md.
extension Node {
    public func startWorkflow(_ request: StartWorkflowRequest) async throws(GRPCStatus) -> StartWorkflowResponse {
        try await local { WorkflowService(node: self, group: $0).start($1, request) }
    }

    /// Waits until the run ends, `timeout` passes (`DEADLINE_EXCEEDED`), or the task is cancelled (`CANCELLED`).
    public func workflowResult(
        _ request: GetWorkflowResultRequest, timeout: Nanoseconds? = nil
    ) async throws(GRPCStatus) -> GetWorkflowResultResponse {
        try await waitingForRun { () throws(GRPCStatus) in
            try await local(timeout: timeout) { WorkflowService(node: self, group: $0).result($1, request) }
        }
    }

    public func describeWorkflow(
        _ request: DescribeWorkflowRequest
    ) async throws(GRPCStatus) -> DescribeWorkflowResponse {
        try await local { WorkflowService(node: self, group: $0).describe($1, request) }
    }

    public func listWorkflows(_ request: ListWorkflowsRequest) async throws(GRPCStatus) -> ListWorkflowsResponse {
        try await local { WorkflowService(node: self, group: $0).list($1, request) }
    }

    public func terminateWorkflow(
        _ request: TerminateWorkflowRequest
    ) async throws(GRPCStatus) -> TerminateWorkflowResponse {
        try await local { WorkflowService(node: self, group: $0).terminate($1, request) }
    }

    public func signalWorkflow(_ request: SignalWorkflowRequest) async throws(GRPCStatus) -> SignalWorkflowResponse {
        try await local { WorkflowService(node: self, group: $0).signal($1, request) }
    }

    public func cancelWorkflow(_ request: CancelWorkflowRequest) async throws(GRPCStatus) -> CancelWorkflowResponse {
        try await local { WorkflowService(node: self, group: $0).cancel($1, request) }
    }

    /// Waits as `workflowResult` does.
    public func workflowProgress(
        _ request: GetWorkflowProgressRequest
    ) async throws(GRPCStatus) -> GetWorkflowProgressResponse {
        try await waitingForRun { () throws(GRPCStatus) in
            try await local { WorkflowService(node: self, group: $0).progress($1, request) }
        }
    }

    public func queryWorkflow(_ request: QueryWorkflowRequest) async throws(GRPCStatus) -> QueryWorkflowResponse {
        try await local { WorkflowService(node: self, group: $0).query($1, request) }
    }

    /// Waits as `workflowResult` does.
    public func updateWorkflow(_ request: UpdateWorkflowRequest) async throws(GRPCStatus) -> UpdateWorkflowResponse {
        try await waitingForRun { () throws(GRPCStatus) in
            try await local { WorkflowService(node: self, group: $0).update($1, request) }
        }
    }

    public func put(_ request: PutRequest) async throws(GRPCStatus) -> PutResponse {
        try await local { VariableService(node: self, group: $0).put($1, request) }
    }

    public func get(_ request: GetRequest) async throws(GRPCStatus) -> GetResponse {
        try await local { VariableService(node: self, group: $0).get($1, request) }
    }

    public func compareAndSwap(
        _ request: CompareAndSwapRequest
    ) async throws(GRPCStatus) -> CompareAndSwapResponse {
        try await local { VariableService(node: self, group: $0).compareAndSwap($1, request) }
    }

    public func delete(_ request: DeleteRequest) async throws(GRPCStatus) -> DeleteResponse {
        try await local { VariableService(node: self, group: $0).delete($1, request) }
    }

    /// Makes a backup of everything that was acknowledged before this call.
    public func beginBackup() async throws(GRPCStatus) -> BeginBackupResponse {
        try await local { _, call in backups.begin(isCancelled: { call.isCancelled }, completion: { call.complete($0) })
        }
    }

    public func readBackup(_ request: ReadBackupRequest) async throws(GRPCStatus) -> ReadBackupResponse {
        try await local { _, call in backups.read(request) { call.complete($0) } }
    }

    public func endBackup(_ request: EndBackupRequest) async throws(GRPCStatus) -> EndBackupResponse {
        backups.end(request)
    }

    // MARK: -

    func local<Response: WireMessage>(
        timeout: Nanoseconds? = nil, _ ask: (RaftGroup, any ServiceCall) -> Void
    ) async throws(GRPCStatus) -> Response {
        guard let group = groups[.firstWorkflows] else {
            throw GRPCStatus(code: .unimplemented, message: "node \(id) has no group of workflows")
        }
        var timer: (any ScheduledTimer)?
        defer { timer?.cancel() }
        let answer = await environment.executor.outcome { completion in
            let call = LocalCall<Response>(completion: completion)
            ask(group, call)
            timer = timeout.map { timeout in
                environment.clock.schedule(after: timeout) {
                    call.giveUp(GRPCStatus(code: .deadlineExceeded, message: "not within \(timeout / 1_000_000) ms"))
                }
            }
            return { call.giveUp(GRPCStatus(code: .cancelled, message: "the caller was cancelled")) }
        }
        return try answer.get()
    }
}
