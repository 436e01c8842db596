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
final class PartReconciler: GroupService {
    private struct Watch {
        var survey = BatchParts.Survey(hasAllParts: false)
        /// Nil while calls are on their way.
        var next: Nanoseconds? = 0
    }

    /// For so long the call that has started a job starts its parts alone, so that no shard selects its runs twice.
    private static let callerMilliseconds: Int64 = 2_000
    /// How long the home of a batch job waits before it asks the shards again. It asks sooner while the job is new.
    private static let partPauseMillisecondsMax: Int64 = 1_000

    private unowned let workflows: Workflows
    private var watches: [LogIndex: Watch] = [:]

    init(_ workflows: Workflows) { self.workflows = workflows }

    func reconcile(now: Nanoseconds) {
        let jobs = workflows.group.isLeader ? workflows.engine[Batches.self]?.running.filter(\.awaitsParts) ?? [] : []
        watches = watches.filter { number, watch in watch.next == nil || jobs.contains { $0.number == number } }
        for job in jobs {
            let watch = watches[job.number] ?? Watch()
            guard let next = watch.next, next <= now, !watch.survey.hasAllParts || job.part?.hasEnded == true,
                let namespace = workflows.engine.namespaces[number: job.namespace]
            else { continue }
            watches[job.number] = Watch(next: nil)
            let (age, clock) = (workflows.group.milliseconds - job.startedMilliseconds, workflows.node.clock)
            BatchParts(workflows: workflows).reconcile(job, in: namespace.name) { first in
                age >= Self.callerMilliseconds && !watch.survey.started.contains(first)
            } completion: { [weak self] survey in
                let pause = UInt64(clamping: min(age / 10, Self.partPauseMillisecondsMax))
                self?.watches[job.number] = Watch(survey: survey, next: clock.now + .milliseconds(pause))
            }
        }
    }
}
