import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTransport
import RaftoralWorkflows

/// On the leader of a home: tells the shards the revision of its settings. So a shard gets a change whose call has ended early, or
/// that it has lost in a recovery. A shard that has the revision adds no log entry.
///
/// On the leader of any recovered shard, it bounds the wait for the settings.
///
/// - Group 1 has a stub of every spread namespace, also beside its own shard, because one record carries the creation
///   and deletion to all groups.
/// - All shards deliver their last callbacks before one is deleted, because a callback may wait for another shard.
/// - The home tells the shards its revision after each change, and every 5 s. One with another revision fetches the
///   differences. So a failover needs no further rule.
/// - A copy applies only if the shard has taken no other since it asked, so a late entry changes nothing. Revisions
///   cannot tell that, because a recovery may set the home back.
/// - A recovered home first takes the settings with the highest revision among all shards, because its old retention
///   could delete their runs.
/// - Each shard has its own expiry, export position, count for a new limit, and drainage, because they describe its own
///   runs.
/// - A version is drained if all shards count no pinned run in two rounds, and none has had one between them, because a
///   parent may start its child in a shard that has answered, and end before its own shard answers.
/// - A start of a child counts for the version that it inherits until it is answered, because its parent may have
///   ended.
///
/// Shards obey a change a moment apart. The deletion of a version is not atomic with its survey, so it can miss a run
/// that a client pins meanwhile. A group takes every copy, so it may exceed the size limits that it applies to its own
/// settings and deployments.
final class SettingsKeeper {
    /// Spread namespaces whose shards the leader of their home compares at the same time.
    private static let comparedNamespaceCountMax = 32
    /// How long a recovered shard holds back new workflows and activities while it cannot learn which limits its namespace has.
    private static let limitWaitMillisecondsMax: UInt64 = 10_000

    private var waitEndsAt: Nanoseconds?

    func compare(_ workflows: Workflows, by reconciler: ShardReconciler) {
        endLongWaits(now: workflows.node.clock.now, workflows)
        let job = reconciler.job(of: .settings)
        func revision(_ home: Namespace) -> UInt64 { UInt64(bitPattern: home.record.settingsRevision) }
        func dueTime(_ home: Namespace) -> Nanoseconds { job.dueTime(home.number, revision: revision(home)) }
        let homes = workflows.engine.namespaces.all.filter { $0.isSpread && $0.isHome }
        for home in homes.ordered(by: { dueTime($0) < dueTime($1) }) {
            reconciler.compare(
                home.number, revision: revision(home), in: .settings, countMax: Self.comparedNamespaceCountMax
            ) { end in
                if home.awaitsSettings { return recover(home, workflows) { end(.advanced) } }
                workflows.syncShards(of: home.record, timeout: .milliseconds(Workflows.shardWaitMillisecondsMax)) {
                    end($1 == nil ? .equal : .open)
                }
            }
        }
    }

    /// Most namespaces have lost no limit, so another group that is down must not stop them for good.
    private func endLongWaits(now: Nanoseconds, _ workflows: Workflows) {
        let waiting = workflows.engine.namespaces.all.filter(\.awaitsLimits)
        waitEndsAt = waiting.isEmpty ? nil : waitEndsAt ?? now + .milliseconds(Self.limitWaitMillisecondsMax)
        guard let waitEndsAt, now >= waitEndsAt else { return }
        for own in waiting.prefix(Self.comparedNamespaceCountMax).map(\.record) {
            let same = ExecutionCommand.CopySettings(
                id: own.id, copyCount: own.copyCount, revision: own.settingsRevision)
            workflows.group.propose(.copySettings(same), in: own.name) { [weak workflows] result in
                guard case .success(.done) = result else { return }
                workflows?.node.log(
                    .warning,
                    "a recovered shard continues with its old settings, and may lack a limit: bring the other groups back",
                    ["namespace": "\(own.name)"])
            }
        }
    }

    /// Older settings would take limits from the other shards, and a shorter retention would delete their runs.
    private func recover(_ home: Namespace, _ workflows: Workflows, end: @escaping () -> Void) {
        // The home may still have a range that it has given away.
        guard workflows.group.servesOwnGroup, let router = workflows.router else { return end() }
        let own = home.record
        let request = FetchSettingsRequest(
            shardNamespace: own.name, digests: home.settingsDigests,
            deployments: home.deployments?.all.map(\.name) ?? [])
        router.callShards(of: own.name, timeout: workflows.patience(), request: { _ in request }) { result in
            guard case .success(let shards) = result else { return end() }
            var copies: [ExecutionCommand.CopySettings] = []
            for shard in shards {
                guard case .copySettings(let copy)? = try? ExecutionCommand(decoding: shard.answer.changes) else {
                    return end()
                }
                copies.append(copy)
            }
            workflows.group.propose(.copySettings(own.newestSettings(among: copies)), in: own.name) { _ in end() }
        }
    }
}

extension Workflows {
    /// How long the description of a worker deployment waits for a shard that does not answer.
    static let shardWaitMillisecondsMax: UInt64 = 3_000

    /// How long to wait for another group, so that the caller gets the reason of a failure before its deadline.
    func patience(of call: (any ServiceCall)? = nil) -> Nanoseconds {
        let left = call?.deadline.map { $0 - min($0, node.clock.now) } ?? .max
        return max(1, min(left - left / 4, .milliseconds(node.limits.node.proposalTimeoutMilliseconds)))
    }

    /// Has all shards catch up with the home's settings. `completion` gets the answers, and why one is missing.
    func syncShards(
        of home: NamespaceRecord, reporting deployments: [String] = [], timeout: Nanoseconds,
        completion: @escaping ([HashRange: SyncShardResponse], _ failure: String?) -> Void
    ) {
        guard let router else { return completion([:], CommandError.shuttingDown.status.message) }
        let request = SyncShardRequest(
            shardNamespace: home.name, revision: home.settingsRevision, deployments: deployments)
        router.surveyShards(of: home.name, timeout: timeout, request: { _ in request }) { shards in
            var (answers, failure): ([HashRange: SyncShardResponse], String?) = ([:], nil)
            for shard in shards {
                switch shard.answer {
                case .success(let answer): answers[shard.range] = answer
                case .failure(let status): failure = "group \(shard.group) does not answer (\(status.message))"
                }
            }
            completion(answers, failure)
        }
    }

    /// As `execute`, for a command that changes the settings of a namespace. The call returns when all shards have the change.
    func changeSettings(
        _ command: ExecutionCommand, in name: String, for call: any ServiceCall,
        response: ((ExecutionResult) -> (any WireMessage)?)? = nil
    ) {
        let before = engine.namespaces[name]
        guard before?.awaitsSettings != true else {
            return call.fail(
                .unavailable, "namespace '\(name)' is recovering its settings: try again when all its groups answer")
        }
        dispatcher.propose(command, in: name, by: call.principal) { [self] outcome in
            guard let result = call.succeeded(outcome) else { return }
            let message = response?(result)
            let respond = { response == nil ? call.respond([]) : call.respond(to: outcome) { _ in message } }
            // A split may have frozen the namespace right after the entry.
            awaitCopies(of: engine.namespaces[name] ?? before, for: call, respond)
        }
    }

    /// Calls `respond` once all shards have the settings of their home. If one does not answer, the call fails.
    func awaitCopies(of home: Namespace?, for call: any ServiceCall, _ respond: @escaping () -> Void) {
        guard let home, home.isSpread else { return respond() }
        let name = home.name
        syncShards(of: home.record, timeout: patience(of: call)) { _, failure in
            guard let failure else { return respond() }
            let reason = "namespace '\(name)' is changed, but \(failure): it gets the change when it is back"
            call.failAsUnavailableEverywhere(reason)
        }
    }
}
