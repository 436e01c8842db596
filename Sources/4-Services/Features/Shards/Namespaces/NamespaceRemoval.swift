import RaftoralBase
import RaftoralCluster
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// One attempt of group 1 to delete a namespace in all its groups, or to find that none has it.
struct NamespaceRemoval {
    typealias Completion = (Result<Void, GRPCStatus>) -> Void

    private let stub: NamespaceRecord
    private let registry: Registry
    private let groups: [GroupID]

    init(_ stub: NamespaceRecord, _ registry: Registry) {
        (self.stub, self.registry) = (stub, registry)
        groups = NamespacePlaces(registry.workflows.group.membership).groups(of: stub)
    }

    /// Succeeds if no group has a shard afterwards.
    func run(deletes: Bool, completion: @escaping Completion) {
        let question = SyncRegistryRequest(askedNumbers: [stub.number])
        let deletion = SyncRegistryRequest(deletedID: stub.id, askedNumbers: [stub.number])
        let finish = { (shardCount: Int) in completion(shardCount == 0 ? .success(()) : .failure(.moved)) }
        guard deletes else { return tell(question, completion, then: finish) }
        let last = SyncRegistryRequest(deletedID: stub.id, askedNumbers: [stub.number], deletesShard: true)
        guard groups.count > 1 else {
            // A recovery may have brought back a single shard of a spread namespace.
            return tell(deletion, completion) { $0 == 0 ? finish(0) : tell(last, completion, then: finish) }
        }
        // The last callbacks of a shard may wait for another shard. So all deliver them before any goes, and none does later.
        tell(question, completion) { shardCount in
            guard shardCount == groups.count else { return tell(last, completion, then: finish) }
            tell(deletion, completion) { _ in tell(last, completion, then: finish) }
        }
    }

    /// Gives `body` the number of shards that are left.
    private func tell(
        _ request: SyncRegistryRequest, _ failure: @escaping Completion, then body: @escaping (Int) -> Void
    ) {
        registry.gather(from: groups, by: { registry.tell($0, request, completion: $1) }) { result in
            guard case .success(let answers) = result else { return failure(result.map { _ in }) }
            // A shard may have left by a split whose outcome this node has not heard yet.
            let membership = registry.workflows.group.membership
            let knowsOutcomes = answers.map(\.planGroupID).allSatisfy { plan in
                membership.groups.contains { $0.groupID >= plan } && membership.record(of: plan)?.phase != .planned
            }
            guard knowsOutcomes, NamespacePlaces(membership).groups(of: stub) == groups else {
                return failure(.failure(.moved))
            }
            body(answers.count { $0.namespaces.contains { $0.id == stub.id } })
        }
    }
}
