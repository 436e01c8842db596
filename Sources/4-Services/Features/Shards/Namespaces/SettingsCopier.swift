import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// On the leader of a shard: fetches the settings from the home of the namespace. It also answers such calls.
final class SettingsCopier {
    private typealias Completion = (GRPCStatus?) -> Void

    private let workflows: Workflows
    /// A namespace has one copy at a time. These callers wait for the next, because the present one may have read older settings.
    private var waiters: [Namespace.Number: [Completion]] = [:]

    init(_ workflows: Workflows) { self.workflows = workflows }

    func sync(_ call: any ServiceCall, _ request: SyncShardRequest) {
        let (workflows, name) = (workflows, request.shardNamespace)
        let report = {
            guard !request.deployments.isEmpty else { return call.respond(SyncShardResponse()) }
            workflows.read(name, for: call) {
                call.respond(SyncShardResponse(versions: workflows.usages(of: request.deployments, in: $0)))
            }
        }
        guard let shard = workflows.engine.namespaces[name] else { return call.failAsMoved() }
        guard !shard.isHome, shard.record.settingsRevision != request.revision || shard.awaitsLimits else {
            return report()
        }
        let isCopying = waiters[shard.number] != nil
        waiters[shard.number, default: []].append { $0.map(call.fail) ?? report() }
        if !isCopying { serveWaiters(of: shard.number) }
    }

    private func serveWaiters(of number: Namespace.Number) {
        guard let served = waiters.removeValue(forKey: number), !served.isEmpty else { return }
        waiters[number] = []
        copy(number) { [self] failure in
            for completion in served { completion(failure) }
            serveWaiters(of: number)
        }
    }

    private func copy(_ number: Namespace.Number, completion: @escaping Completion) {
        guard let shard = workflows.engine.namespaces[number: number], let router = workflows.router else {
            return completion(.moved)
        }
        let own = shard.record
        let request = FetchSettingsRequest(
            shardNamespace: own.name, digests: shard.settingsDigests,
            deployments: shard.deployments?.all.map(\.name) ?? [])
        router.callGroup(.namespaceNumber(number), request, timeout: workflows.patience()) { [self] result in
            if case .failure(let status) = result { return completion(status) }
            guard case .copySettings(var changes)? = try? ExecutionCommand(decoding: result.get().changes) else {
                return completion(GRPCStatus(.internalError, "the settings of '\(own.name)' cannot be read"))
            }
            guard changes.revision >= 0 else {
                return completion(GRPCStatus(.unavailable, "the first shard of '\(own.name)' is being recovered"))
            }
            guard changes != .init(id: changes.id, revision: own.settingsRevision) || own.mayLackLimits else {
                return completion(nil)
            }
            changes.copyCount = own.copyCount
            workflows.group.propose(.copySettings(changes), in: own.name) { [self, changes] result in
                switch result {
                case .success(.done): changes.isPartial ? copy(number, completion: completion) : completion(nil)
                case .success:
                    completion(GRPCStatus(.unavailable, "a split or a former leader has just changed the shard"))
                case .failure(let error): completion(error.status)
                }
            }
        }
    }

    func fetch(_ call: any ServiceCall, _ request: FetchSettingsRequest) {
        workflows.read(request.shardNamespace, for: call) { shard in
            let changes = shard.settings(missingFrom: Set(request.digests), deployments: request.deployments)
            call.respond(FetchSettingsResponse(changes: ExecutionCommand.copySettings(changes).encoded()))
        }
    }
}
