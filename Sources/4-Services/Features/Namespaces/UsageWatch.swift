import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTelemetry
import RaftoralWorkflows

/// Has the metrics on the usage of namespaces. On the leader, it reports in the log when a namespace crosses its quota of bytes,
/// or a shard its ceiling.
///
/// Replicas delete expired runs at different times, so `apply` reads only the reported sum. The quota of bytes
/// therefore applies one tick and one entry late.
final class UsageWatch: GroupService {
    /// Namespaces whose usage is in the metrics: those with a quota or a limit first, and then the largest.
    private static let measuredNamespaceCountMax = 500
    /// Reports of stored bytes that the leader proposes at the same time.
    private static let usageReportCountMax = 64
    /// How often the leader updates its state store while a namespace is at its quota of bytes. Only that frees deleted runs.
    private static let fullStoreIntervalMilliseconds: UInt64 = 1_000

    private unowned let workflows: Workflows
    private let reports: LeaderJob
    private let storeUpdates: LeaderJob

    init(_ workflows: Workflows) {
        (self.workflows, reports, storeUpdates) = (workflows, LeaderJob(workflows.group), LeaderJob(workflows.group))
    }

    func tick() {
        guard reports.leads else { return }
        for namespace in workflows.engine.namespaces.limited where namespace.needsReport {
            guard reports.attemptCount < Self.usageReportCountMax, let attempt = reports.begin(namespace.number) else {
                continue
            }
            let report = ExecutionCommand.LimitNamespace(storedByteCount: namespace.ownByteCount)
            workflows.group.propose(.limitNamespace(report), in: namespace.name) { _ in attempt.end() }
        }
    }

    func reconcile(now _: Nanoseconds) {
        let engine = workflows.engine
        guard engine.cache.changedCount > 0, engine.namespaces.limited.contains(where: \.isOutOfBytes),
            let attempt = storeUpdates.begin()
        else { return }
        workflows.group.readStore(after: engine.changedIndex, until: nil) { _ throws(StorageError) in
            true
        } completion: { _ in
            attempt.end(pause: .milliseconds(Self.fullStoreIntervalMilliseconds))
        }
    }

    func collect(into exposition: inout Exposition) {
        func rank(_ namespace: Namespace) -> (Int, Int64) {
            (namespace.record.limits.isEmpty ? 0 : 1, namespace.storedByteCount)
        }
        let namespaces = workflows.engine.namespaces.all.ordered { rank($0) > rank($1) }
        for namespace in namespaces.prefix(Self.measuredNamespaceCountMax) {
            func labels(_ quota: NamespaceLimit) -> [(name: String, value: String)] {
                [("namespace", namespace.name), ("resource", quota.rawValue)]
            }
            let usage: [(NamespaceLimit, Int)] = [
                (.running, namespace.runningCount), (.storedBytes, Int(namespace.storedByteCount)),
            ]
            for (quota, value) in usage {
                exposition.gauge(
                    "raftoral_namespace_usage", "Running workflows and stored bytes of a namespace.", value,
                    labels(quota))
            }
            for quota in NamespaceLimit.allCases where quota.isQuota {
                exposition.gauge(
                    "raftoral_namespace_quota", "The quotas of a namespace; 0 is none.", Int(namespace.record[quota]),
                    labels(quota))
            }
        }
    }
}
