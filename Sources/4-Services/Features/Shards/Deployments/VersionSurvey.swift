import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// How the runs of all shards of a namespace use the versions of some worker deployments.
struct VersionSurvey {
    private(set) var runCounts: [VersionUse: Int] = [:]
    /// Why a shard is not counted.
    private(set) var failure: String?
    /// The following three are empty for a namespace that is not spread.
    private(set) var drainageMilliseconds: [WorkerVersion: Int64] = [:]
    private(set) var polled: Set<WorkerVersion> = []
    /// A shard has had a pinned run of these during the survey.
    private var pinned: Set<WorkerVersion> = []

    /// False only if no shard had a pinned run at one and the same moment.
    func mayHavePinnedRuns(_ version: WorkerVersion) -> Bool {
        failure != nil || pinned.contains(version) || runCounts[VersionUse(version, isPinned: true)] != nil
    }

    /// Fails the call if a shard may need the version. In a namespace that is not spread, the entry checks that.
    func allowsDeletion(of version: WorkerVersion, skipsDrainage: Bool, for call: any ServiceCall) -> Bool {
        let refusal = "version '\(version.label)' cannot be deleted since"
        if let failure {
            call.failAsUnavailableEverywhere("\(refusal) \(failure): try again when it is back")
            return false
        }
        guard !skipsDrainage, pinned.contains(version) else { return true }
        call.fail(
            .failedPrecondition,
            "\(refusal) it is draining: open workflows are pinned to it, or have tasks that it executes. Wait for them, or move them"
        )
        return false
    }

    fileprivate init(of namespace: Namespace) { runCounts = namespace.deployments?.runCounts ?? [:] }

    /// One round could miss a parent that starts its child in a shard that has answered, and ends before its own shard answers.
    /// So a count of 0 has to last from the first round to the second.
    init(first: [HashRange: SyncShardResponse], second: [HashRange: SyncShardResponse], failure: String?) {
        self.failure = failure
        for (range, answer) in second {
            // A shard that was halved between the rounds has passed its counts and their times on to both halves.
            let earlier = first.first { $0.key.contains(range.first) }?.value.versions ?? []
            let times = Dictionary(
                earlier.filter { $0.pinnedCount == 0 }.map { (WorkerVersion($0.version), $0.drainageMilliseconds) }
            ) { $1 }
            for usage in answer.versions {
                let version = WorkerVersion(usage.version)
                for (count, isPinned) in [(usage.pinnedCount, true), (usage.unpinnedCount, false)] where count > 0 {
                    runCounts[VersionUse(version, isPinned: isPinned), default: 0] += Int(Int32(clamping: count))
                }
                drainageMilliseconds[version] = max(drainageMilliseconds[version] ?? 0, usage.drainageMilliseconds)
                if usage.mayHaveWorkers { polled.insert(version) }
                if usage.pinnedCount > 0 || times[version] != usage.drainageMilliseconds { pinned.insert(version) }
            }
        }
    }
}

extension Workflows {
    /// Call it at the home. All shards that answer have its settings afterwards, so a client can rely on its answer.
    func survey(
        _ deployments: [String], in home: Namespace, for call: any ServiceCall,
        _ body: @escaping (VersionSurvey) -> Void
    ) {
        guard home.isSpread, !deployments.isEmpty, !engine.injectedBugs.contains(.drainsAtHome) else {
            return body(VersionSurvey(of: home))
        }
        let timeout = { min(self.patience(of: call), .milliseconds(Self.shardWaitMillisecondsMax)) }
        syncShards(of: home.record, reporting: deployments, timeout: timeout()) { [self] first, failure in
            guard failure == nil else { return body(VersionSurvey(first: first, second: first, failure: failure)) }
            syncShards(of: home.record, reporting: deployments, timeout: timeout()) {
                body(VersionSurvey(first: first, second: $0, failure: $1))
            }
        }
    }

    /// A shard's answer to a survey.
    func usages(of names: [String], in shard: Namespace) -> [VersionUsage] {
        guard let deployments = shard.deployments else { return [] }
        return names.prefix(DeploymentCalls.pageCountMax).compactMap { deployments[$0] }.flatMap { record in
            record.versions.map { version in
                let name = WorkerVersion(deployment: record.name, build: version.buildID)
                return VersionUsage(
                    version: name.text,
                    pinnedCount: Int64(deployments.runCounts[VersionUse(name, isPinned: true)] ?? 0),
                    unpinnedCount: Int64(deployments.runCounts[VersionUse(name, isPinned: false)] ?? 0),
                    drainageMilliseconds: version.drainageMilliseconds,
                    mayHaveWorkers: mayHaveWorkers(version, of: record))
            }
        }
    }

    /// The version may be inactive by the time of the entry, which sees only the runs of the home.
    func refusesDeletion(ofActive version: WorkerVersion, in name: String, _ call: any ServiceCall) -> Bool {
        guard engine.namespaces[name]?.isSpread == true else { return false }
        call.fail(
            .failedPrecondition,
            "version '\(version.label)' cannot be deleted since it is current or ramping: route its tasks to another one first"
        )
        return true
    }
}
