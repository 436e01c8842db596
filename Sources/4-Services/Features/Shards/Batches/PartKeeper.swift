import RaftoralBase
import RaftoralCluster
import RaftoralEngineMessages
import RaftoralWorkflows

/// The leader of a home calls the shards until each has its part of a batch job, and again from the end of its own part on.
///
/// - A batch job has a part in each shard, which selects its runs and takes its steps like a whole job. The home's
///   leader repeats `SyncBatchPart` until all parts have ended, and then records their sum.
/// - A shard remembers an ended part while the job runs at the home, and so do both its halves. Otherwise the part
///   would start again.
/// - A halving waits until the shard runs no job, because a job's selection and counts cannot be divided. New jobs are
///   still accepted: one of them may be an urgent repair.
/// - Parts select their runs at slightly different times. One that cannot start soon fails, because it would select
///   workflows that nobody meant.
final class PartKeeper {
    /// For so long the call that has started a job starts its parts alone, so that no shard selects its runs twice.
    private static let callerMilliseconds: Int64 = 2_000
    /// How long the home of a batch job waits before it asks the shards again. It asks sooner while the job is new.
    private static let partPauseMillisecondsMax: Int64 = 1_000

    private var surveys: [LogIndex: BatchParts.Survey] = [:]

    func compare(_ workflows: Workflows, by reconciler: ShardReconciler) {
        let jobs = workflows.group.isInCharge ? workflows.engine[Batches.self]?.running.filter(\.awaitsParts) ?? [] : []
        surveys = surveys.filter { number, _ in jobs.contains { $0.number == number } }
        for job in jobs where surveys[job.number]?.hasAllParts != true || job.part?.hasEnded == true {
            guard let namespace = workflows.engine.namespaces[number: job.namespace] else { continue }
            let (age, started) = (
                workflows.group.milliseconds - job.startedMilliseconds, surveys[job.number]?.started ?? []
            )
            reconciler.compare(job.number, in: .batchParts) { end in
                BatchParts(workflows: workflows).reconcile(job, in: namespace.name) { first in
                    age >= Self.callerMilliseconds && !started.contains(first)
                } completion: { [self] survey in
                    surveys[job.number] = survey
                    end(.again(after: .milliseconds(UInt64(clamping: min(age / 10, Self.partPauseMillisecondsMax)))))
                }
            }
        }
    }
}
