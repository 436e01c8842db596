import RaftoralEngineMessages
import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

// The requests that find their shards by code of their own.

extension Temporal.ExecuteMultiOperationRequest: KeyedRequest {
    var shardKey: ShardKey {
        guard case .startWorkflow(let start)? = operations.first?.operation else { return .unknown }
        return ShardKey(id: start.workflowID, in: namespaceName)
    }
}

extension FailRefusedTaskRequest: KeyedRequest {
    var shardKey: ShardKey {
        let failure = try? Temporal.RespondWorkflowTaskFailedRequest(decoding: request)
        return ShardKey(task: failure?.taskToken ?? [], in: namespaceName)
    }
}

extension StartWorkflowRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _ router: Router, _ workflows: Workflows) {
        var named = self
        named.workflowID = workflows.workflowID(of: self)
        let hash = workflows.engine.namespaces.hash(of: named.workflowID, in: namespaceName)
        router.pass(call, named, to: .shard(namespaceName, hash: hash), byteCount: input?.data.count ?? 0)
    }
}

extension Temporal.ShutdownWorkerRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _: Router, _ workflows: Workflows) { workflows.lobbies?.shutDown(call, self) }
}

/// A worker does not start without the answer. So if the home is slow, any shard gives it from its copy of the settings.
protocol SettingsRequest: SpreadRequest {}

extension Temporal.DescribeNamespaceRequest: SettingsRequest {}
extension GetWorkerLimitsRequest: SettingsRequest {}

extension SettingsRequest {
    func spread(_ call: any ServiceCall, _ router: Router, _ workflows: Workflows) {
        var waiting: (any ServiceCall)? = call
        let askOthers = workflows.node.clock.schedule(after: .milliseconds(500)) { [weak router] in
            for hash in router?.firstHashes(of: namespaceName).dropFirst() ?? [] {
                router?.call(self, at: .shard(namespaceName, hash: hash), for: call, timeout: nil) {
                    if case .success(let answer) = $0 { waiting.take()?.respond(answer) }
                }
            }
        }
        router.call(self, at: .namespace(namespaceName), for: call, timeout: nil) {
            askOthers.cancel()
            if case .failure(let status) = $0, status.code == .notFound {
                return waiting.take()?.failForUnknownNamespace(namespaceName) ?? ()
            }
            waiting.take()?.complete($0)
        }
    }
}

extension ListWorkflowsRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _ router: Router, _: Workflows) {
        guard onlyCount else {
            return router.mergeList(call, self) { token in
                let text = String(decoding: token, as: UTF8.self)
                let position =
                    query.isEmpty ? RunID(text).map { ListPosition(before: $0.index) } : ListPosition(hexadecimal: text)
                return position?.encoded()
            }
        }
        var unpaged = self
        unpaged.pageToken = ""
        router.merge(call, unpaged) { .init(count: WorkflowCount(total: $0.compactMap(\.count?.total).reduce(0, &+))) }
    }
}

extension ListHeldRunsRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _ router: Router, _: Workflows) {
        router.passInTurn(call, self, by: \.pageToken, next: \.nextPageToken)
    }
}

extension ExportRunsRequest: SpreadRequest {
    func spread(_ call: any ServiceCall, _ router: Router, _: Workflows) {
        router.passInTurn(call, self, by: \.pageToken, next: \.nextPageToken) { token in
            // The client drops a cut run that the next page does not continue. So the upper half of a shard sends that run again.
            guard let position = try? ExportPosition(decoding: token), position.nextEventID > 0 else { return token }
            return ExportPosition(after: position.after &- 1, last: position.last).encoded()
        }
    }
}

extension ResendCallbacksRequest: SpreadRequest {
    static var changesAllShards: Bool { true }

    func spread(_ call: any ServiceCall, _ router: Router, _ workflows: Workflows) {
        if !workflowID.isEmpty {
            let hash = workflows.engine.namespaces.hash(of: workflowID, in: namespaceName)
            return router.pass(call, self, to: .shard(namespaceName, hash: hash))
        }
        if run.isEmpty {
            return router.passInTurn(call, self, by: \.pageToken.tokenBytes, next: \.nextPageToken.tokenBytes)
        }
        // Only the shard that has the run does not answer `NOT_FOUND`.
        router.surveyShards(of: namespaceName, for: call, timeout: nil, request: { _ in self }) { shards in
            func rank(_ result: Result<Answer, GRPCStatus>) -> Int {
                if case .failure(let status) = result { status.code == .notFound ? 0 : 1 } else { 2 }
            }
            if let best = shards.map(\.answer).max(by: { rank($0) < rank($1) }) { call.complete(best) }
        }
    }
}

extension String {
    fileprivate var tokenBytes: [UInt8] {
        get { Array(utf8) }
        set { self = String(decoding: newValue, as: UTF8.self) }
    }
}

extension OpenSessionRequest: KeyedRequest { var shardKey: ShardKey { .hash(key.shard) } }
extension ExchangeRunsRequest: KeyedRequest { var shardKey: ShardKey { .hash(key.shard) } }
extension CloseSessionRequest: KeyedRequest { var shardKey: ShardKey { .hash(key.shard) } }
