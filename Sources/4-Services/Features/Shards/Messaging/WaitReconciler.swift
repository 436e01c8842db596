import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTransport
import RaftoralWorkflows

/// The leader goes through the runs that wait for children and Nexus operations, and asks the owners of those whether an end can
/// still come. A deletion, a reset, an import or the recovery of a group may have lost it. `SettleWaits` acts on the answers.
final class WaitReconciler: GroupService {
    /// The pause between two passes through all waiting runs, and the age from which a run is checked.
    private static let passMilliseconds: UInt64 = 10_000

    private struct Shard: Hashable {
        let namespace: UTF8Key
        let firstHash: UInt64
    }

    private unowned let workflows: Workflows
    private let job: LeaderJob
    private var cursor = WaitCursor()

    init(_ workflows: Workflows) { (self.workflows, job) = (workflows, LeaderJob(workflows.group)) }

    func reconcile(now _: Nanoseconds) {
        let (engine, group) = (workflows.engine, workflows.group)
        guard engine.runningCount > 0, group.takesCommands,
            let attempt = job.begin()
        else { return }
        let (id, newest) = (group.id, group.milliseconds - Int64(Self.passMilliseconds))
        group.readStore(after: 0, until: attempt.cancellation) { [cursor] database throws(StorageError) in
            try cursor.page(startedBefore: newest, RunReader(database, group: id), database)
        } completion: { [self] (result: Result<WaitCursor.Page, StorageError>) in
            guard attempt.isCurrent, let page = try? result.get() else {
                return attempt.end(pause: .milliseconds(Self.passMilliseconds))
            }
            cursor = page.next ?? WaitCursor()
            ask(for: page.runs, attempt) {
                attempt.end(pause: page.next == nil ? .milliseconds(Self.passMilliseconds) : .seconds(1))
            }
        }
    }

    private func ask(for runs: [Execution], _ attempt: LeaderJob.Attempt, completion: @escaping () -> Void) {
        guard let router = workflows.router else { return completion() }
        var commands = runs.map { Partners(of: $0).questionsAboutChildren }
        var (shards, places): ([Shard], [Shard: [(run: Int, partner: Int)]]) = ([], [:])
        for (index, run) in runs.enumerated() {
            guard let own = workflows.engine.namespaces[number: run.state.namespace],
                own.owns(id: run.request.workflowID)
            else { continue }
            let handlers = run.operations.open.compactMap(handler)
            let names = commands[index].partners.map { _ in own.name } + handlers.map(\.namespace)
            commands[index].partners += handlers.map(\.partner)
            for (place, name) in names.enumerated() {
                let hash = workflows.engine.namespaces.hash(of: commands[index].partners[place].workflowID, in: name)
                let shard = Shard(
                    namespace: UTF8Key(name), firstHash: router.firstHashes(of: name).last { $0 <= hash } ?? 0)
                if places[shard] == nil { shards.append(shard) }
                places[shard, default: []].append((index, place))
            }
        }
        shards.forAll { shard, done in
            let (name, asked) = (shard.namespace.text, places[shard] ?? [])
            let request = FindPartnersRequest(
                namespace: name, partners: asked.map { commands[$0.run].partners[$0.partner].encoded() })
            router.callGroup(.shard(name, hash: shard.firstHash), request, timeout: .seconds(5)) { result in
                for (place, bytes) in zip(asked, (try? result.get().partners) ?? []) {
                    if let partner = try? Partner(decoding: bytes) {
                        commands[place.run].partners[place.partner] = partner
                    }
                }
                if case .failure(let status) = result, status.code == .notFound {
                    // The namespace is gone, and its workflows with it.
                    for place in asked where !commands[place.run].partners[place.partner].requestID.isEmpty {
                        commands[place.run].partners[place.partner].fate = .gone
                    }
                }
                done(true)
            }
        } completion: { [self] _ in
            for (answered, run) in zip(commands, runs) where attempt.isCurrent {
                let command = ignoringForeignHandlers(in: answered, of: run)
                guard command.changes(run, isRewound: workflows.engine.rewoundIndex > 0) else { continue }
                // The next pass finds what is left.
                workflows.group.propose(.settleWaits(command)) { _ in }
            }
            completion()
        }
    }

    /// A handler that is found has the request id, wherever the endpoint leads now. One that is not may run in another cluster.
    private func ignoringForeignHandlers(in asked: ExecutionCommand.SettleWaits, of run: Execution)
        -> ExecutionCommand.SettleWaits
    {
        var command = asked
        let foreignIDs = run.operations.open.filter(mayHaveForeignHandler).map(\.scheduledEventID)
        command.partners.removeAll { [.gone, .unspecified].contains($0.fate) && foreignIDs.contains($0.eventID) }
        return command
    }

    private func mayHaveForeignHandler(_ operation: PendingOperation) -> Bool {
        switch workflows.engine.endpoints[id: operation.scheduled.endpointID]?.spec?.target?.variant {
        case .worker(let worker): worker.namespace != handler(of: operation)?.namespace
        case .external: true
        // After a loss, the endpoint may have vanished together with its handler.
        case nil: workflows.engine.rewoundIndex == 0 && workflows.group.membership.expelledNodeIDs.isEmpty
        }
    }

    /// All of Temporal's SDKs name the workflow that runs an operation in its token: `{"t":1,"ns":…,"wid":…}` in base64url.
    private func handler(of operation: PendingOperation) -> (namespace: String, partner: Partner)? {
        guard let json = Base64.decode(eitherAlphabet: Array(operation.token.utf8)),
            case let token = JSONReader(json[...], depthMax: 4),
            let namespace = token.member("ns"), let id = token.member("wid")
        else { return nil }
        return (
            namespace,
            Partner(eventID: operation.scheduledEventID, workflowID: id, requestID: operation.scheduled.requestID)
        )
    }
}
