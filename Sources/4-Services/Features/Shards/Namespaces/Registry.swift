import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// The calls by which a node of group 1 asks and changes the other groups. `RegistryCopy` answers them.
struct Registry {
    typealias Completion = (Result<SyncRegistryResponse, GRPCStatus>) -> Void

    /// How long a list of namespaces, or a change of a Nexus endpoint, waits for a group that does not answer.
    static let registryWaitMillisecondsMax: UInt64 = 3_000

    let workflows: Workflows
    weak var router: Router?

    var otherGroups: [GroupID] { Array(workflows.group.membership.workflowGroups.dropFirst()) }
    var patience: Nanoseconds { .milliseconds(workflows.node.limits.node.proposalTimeoutMilliseconds) }

    /// Adds no entry to either log, so no entry of group 1 may rely on the answer.
    func ask(_ group: GroupID, _ request: SyncRegistryRequest, completion: @escaping Completion) {
        _ = router?.call(
            request, in: group, timeout: .milliseconds(Self.registryWaitMillisecondsMax), completion: completion)
    }

    func tell(_ group: GroupID, _ request: SyncRegistryRequest, completion: @escaping Completion) {
        _ = router?.callGroup(.group(group), request, timeout: patience, completion: completion)
    }

    /// Gives `completion` the answers of all groups, or the first failure.
    func gather(
        from groups: [GroupID], by send: (GroupID, @escaping Completion) -> Void,
        completion: @escaping (Result<[SyncRegistryResponse], GRPCStatus>) -> Void
    ) {
        var (answers, waiter) = ([SyncRegistryResponse](), Optional(completion))
        if groups.isEmpty { completion(.success([])) }
        for group in groups {
            send(group) { result in
                switch result {
                case .success(let answer): answers.append(answer)
                case .failure(let status):
                    waiter.take()?(
                        .failure(GRPCStatus(status.code, "group \(group) does not answer: \(status.message)")))
                }
                if answers.count == groups.count { waiter.take()?(.success(answers)) }
            }
        }
    }

    /// The records of the namespaces that these stubs stand for, as far as their groups answer.
    func records(of stubs: [NamespaceRecord], completion: @escaping ([Namespace.Number: NamespaceRecord]) -> Void) {
        guard !stubs.isEmpty else { return completion([:]) }
        let places = NamespacePlaces(workflows.group.membership)
        let asked = Dictionary(grouping: stubs, by: places.home(of:))
        var (found, openCount): ([Namespace.Number: NamespaceRecord], Int) = ([:], asked.count)
        for (group, stubs) in asked.ordered(by: { $0.key < $1.key }) {
            ask(group, SyncRegistryRequest(askedNumbers: stubs.map(\.number))) { result in
                for record in (try? result.get())?.namespaces ?? [] { found[record.number] = record }
                openCount -= 1
                if openCount == 0 { completion(found) }
            }
        }
    }

    // MARK: - Endpoints

    /// Any node of group 1 may do this, even one that is cut off: it reads the originals after it has seen the copy, and the changes
    /// apply only to that copy.
    /// - Parameter completion: gets true if the copy was equal to the originals at some time since the call.
    func copyEndpoints(to group: GroupID, completion: @escaping (Bool) -> Void) {
        let digest = workflows.engine.endpoints.digest
        ask(group, SyncRegistryRequest(comparesEndpoints: true, endpointDigest: digest)) {
            continueCopy(after: $0, of: digest, to: group, completion)
        }
    }

    private func continueCopy(
        after result: Result<SyncRegistryResponse, GRPCStatus>, of digest: UInt64, to group: GroupID,
        _ completion: @escaping (Bool) -> Void
    ) {
        guard case .success(let copy) = result else { return completion(false) }
        guard copy.endpointDigest != digest else { return completion(true) }
        workflows.group.readBarrier { barrier in
            guard case .success = barrier else { return completion(false) }
            let endpoints = workflows.engine.endpoints
            var request = SyncRegistryRequest(.copyEndpoints(endpoints.changes(for: copy.endpointDigests)))
            let wanted = endpoints.digest
            (request.comparesEndpoints, request.endpointDigest) = (true, wanted)
            tell(group, request) { result in
                guard (try? result.get())?.endpointDigest != copy.endpointDigest else {
                    return completion(copy.endpointDigest == wanted)
                }
                continueCopy(after: result, of: wanted, to: group, completion)
            }
        }
    }

    /// So a workflow in any group finds an endpoint as soon as its creation returns. A group that is down gets it later.
    func copyEndpointsToAll(then completion: @escaping () -> Void) {
        let groups = otherGroups
        guard !groups.isEmpty else { return completion() }
        var (openCount, waiter): (Int, (() -> Void)?) = (groups.count, completion)
        let timer = workflows.node.clock.schedule(after: .milliseconds(Self.registryWaitMillisecondsMax)) {
            waiter.take()?()
        }
        for group in groups {
            copyEndpoints(to: group) { _ in
                openCount -= 1
                guard openCount == 0 else { return }
                timer.cancel()
                waiter.take()?()
            }
        }
    }
}

/// Where the committed splits have taken the shards of namespaces. Unlike the map, this also finds the last groups of a deleted one.
struct NamespacePlaces {
    private var places: [Namespace.Number: [(place: NamespacePlace, group: GroupID)]] = [:]

    private let removed: [GroupID]

    init(_ membership: MembershipState) {
        removed = membership.groups.filter { $0.phase == .removed }.map(\.groupID)
        for record in membership.groups where record.hasServed {
            for place in record.namespaces { places[place.number, default: []].append((place, record.groupID)) }
        }
        // Only the claims tell the other shards of a stub that a recovery has lost.
        for claim in membership.claims {
            for place in claim.namespaces where !place.hashRange.isWhole {
                places[place.number, default: []].append((place, claim.groupID))
            }
        }
    }

    /// In the order of their ranges. A shard keeps its first hash, and moves only to a higher group.
    func groups(of stub: NamespaceRecord) -> [GroupID] {
        let later = (places[stub.number] ?? []).filter { stub.number == 0 || $0.place.id == stub.id }
        let shards =
            stub.firstShards.map { ($0.range.first, $0.group) } + later.map { ($0.place.hashRange.first, $0.group) }
        return Dictionary(shards, uniquingKeysWith: max).ordered { $0.key < $1.key }.map(\.value).filter {
            !removed.contains($0)
        }
    }

    func home(of stub: NamespaceRecord) -> GroupID { groups(of: stub).first ?? .firstWorkflows }
}

extension MembershipState {
    /// What the groups other than the first have published, as stubs.
    var claimedStubs: [NamespaceRecord] {
        claims.filter { $0.groupID != .firstWorkflows }.flatMap { claim in
            claim.namespaces.map {
                var stub = NamespaceRecord(number: $0.number, name: $0.name, id: $0.id, groupID: claim.groupID)
                stub.hashRange = $0.hashRange
                return stub
            }
        }
    }
}

extension SyncRegistryRequest {
    init(_ step: ExecutionCommand.ChangeRegistry.Step) {
        self.init(change: ExecutionCommand.changeRegistry(.init(step: step)).encoded())
    }
}

extension SyncRegistryResponse {
    var namespaces: [NamespaceRecord] { records.compactMap { try? NamespaceRecord(decoding: $0) } }
}
