import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// The journals of an import into a spread namespace. That of the home decides, and each shard counts its own runs.
///
/// - Each shard has a journal with its own counts, and takes the epoch and the phase from the home, because `apply`
///   knows only its own shard.
/// - A change of the journal returns when all shards have it. A shard with an unfinished import also asks the home
///   every second, because no shard may still obey an earlier command, and a call may end early.
/// - The home hears from all shards before it changes the phase, because a restore must not have the decision without
///   the runs.
/// - The home ends a release or a deletion last, because its phase then speaks for all shards.
struct ShardJournals {
    let workflows: Workflows
    let namespace: String

    /// A decision has to be later than the runs in all shards, or a restore could have it without them.
    func prepare(_ phase: JournalPhase, for call: any ServiceCall, then decide: @escaping () -> Void) {
        workflows.read(namespace, for: call) { home in
            guard home.isSpread, let journal = home.record.journal else { return decide() }
            sync(with: journal, for: call) { result in
                guard let shards = call.accept(ofPeer: result) else { return }
                // A recovery may have cost the home its decision. No shard could ever follow the opposite one.
                var next = journal
                next.phase = phase
                let decided = shards.first { $0.phase != .copying && $0.following(next) == nil }
                guard journal.phase == .copying, let decided else { return decide() }
                call.fail(
                    .failedPrecondition,
                    "another group has the import into namespace '\(namespace)' in the phase '\(decided.phase)': "
                        + "repeat the command that has led to it")
            }
        }
    }

    /// A change returns when all shards have it, so none of them is still open, or still takes the runs of an earlier command.
    func sum(
        _ journal: ImportJournal, isChanged: Bool, for call: any ServiceCall, _ body: @escaping (ImportJournal) -> Void
    ) {
        // A frozen namespace may be spread, too.
        guard !journal.id.isEmpty || journal.gate != nil,
            workflows.engine.namespaces[namespace]?.isSpread ?? workflows.engine.hasMoved(namespace)
        else { return body(journal) }
        sync(with: isChanged ? journal : nil, for: call) { call.accept(ofPeer: $0).map { body(journal.summing($0)) } }
    }

    /// The home ends a phase last, so its journal speaks for all shards.
    func askToEnd(_ journal: ImportJournal, completion: @escaping (_ mayEnd: Bool) -> Void) {
        guard let own = workflows.engine.namespaces[namespace] else { return completion(false) }
        guard own.isSpread, own.isHome else { return completion(true) }
        sync(with: journal) { result in
            completion((try? result.get().dropFirst())?.allSatisfy { $0.id == journal.id && !$0.holdsRuns } == true)
        }
    }

    /// Gives `completion` the journals of all shards.
    /// - Parameter home: what they have to follow first. Nil: they only answer.
    private func sync(
        with home: ImportJournal?, for call: (any ServiceCall)? = nil,
        completion: @escaping (Result<[ImportJournal], GRPCStatus>) -> Void
    ) {
        let request = SyncImportRequest(shardNamespace: namespace, journal: home?.withoutNotes.encoded() ?? [])
        workflows.router?.callShards(of: namespace, keepsTime: home != nil, timeout: workflows.patience(of: call)) {
            _ in
            request
        } completion: { result in
            completion(result.map { $0.map(\.answer.decoded) })
        }
    }

    /// Fetches a phase whose call has ended early, or that a recovery has lost. Only a difference adds log entries.
    func catchUp(keepsTime: Bool = false, completion: @escaping () -> Void) {
        workflows.router?.callGroup(
            .shard(namespace, hash: 0), SyncImportRequest(shardNamespace: namespace), timeout: workflows.patience(),
            keepsTime: keepsTime
        ) { result in
            guard let home = try? result.get().decoded,
                let own = workflows.engine.namespaces[namespace]?.record.journal,
                let next = own.following(home), next != own
            else { return completion() }
            guard keepsTime else { return catchUp(keepsTime: true, completion: completion) }
            workflows.group.propose(.beginImport(home: home), in: namespace) { _ in completion() }
        }
    }

    func answer(_ call: any ServiceCall, _ request: SyncImportRequest) {
        guard let home = try? ImportJournal(decoding: request.journal) else {
            return call.fail(.invalidArgument, "the journal cannot be read")
        }
        workflows.read(for: call) { engine in
            guard let shard = engine.namespaces[namespace] else { return call.failAsMoved() }
            let own = shard.record.journal ?? ImportJournal()
            guard !home.id.isEmpty || home.gate != nil, !shard.isHome, own.following(home) != own else {
                return call.respond(SyncImportResponse(journal: own.withoutNotes.encoded()))
            }
            workflows.execute(.beginImport(home: home), in: namespace, for: call) { result in
                guard case .journal(let journal) = result else { return nil }
                workflows.node.reconcileSoon()
                return SyncImportResponse(journal: journal.encoded())
            }
        }
    }
}

extension SyncImportResponse {
    fileprivate var decoded: ImportJournal { (try? ImportJournal(decoding: journal)) ?? ImportJournal() }
}

extension ImportJournal {
    fileprivate var withoutNotes: Self {
        var journal = self
        journal.notes = []
        return journal
    }

    /// The home's journal with the counts and the earliest deadline of all shards.
    func summing(_ shards: [Self]) -> Self {
        let parts = shards.filter { $0.id == id }
        var sum = self
        sum.endedCount = parts.reduce(0) { $0 &+ $1.endedCount }
        sum.heldCount = parts.reduce(0) { $0 &+ $1.heldCount }
        sum.releasedCount = parts.reduce(0) { $0 &+ $1.releasedCount }
        sum.deadlineMilliseconds = parts.map(\.deadlineMilliseconds).filter { $0 > 0 }.min() ?? 0
        // A recovery may have cost the home a revision.
        sum.gate = shards.reduce(self) { $1.gateRevision > $0.gateRevision ? $1 : $0 }.gate
        return sum
    }
}
