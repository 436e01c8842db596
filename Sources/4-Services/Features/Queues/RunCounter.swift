import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralWorkflows

/// A new limit also counts the runs that began before it. The leader proposes an entry for each of them, and meanwhile no other run of
/// the type begins. A new leader starts again: to count a run twice changes nothing.
final class RunCounter: GroupService {
    /// Runs that are counted for a new limit at the same time.
    private static let runCountMax: Int64 = 512

    private unowned let workflows: Workflows
    private let group: any Group
    private let job: LeaderJob

    init(_ workflows: Workflows) {
        (self.workflows, group, job) = (workflows, workflows.group, LeaderJob(workflows.group))
    }

    func tick() {
        guard workflows.engine.namespaces.mayBeCounting, let attempt = job.begin() else { return }
        for namespace in workflows.engine.namespaces.all {
            guard let limit = namespace.record.queues.first(where: { $0.countingIndex > 0 }) else { continue }
            return count(limit, in: namespace, after: 0, attempt)
        }
        workflows.engine.namespaces.mayBeCounting = false
        attempt.end()
    }

    private func count(
        _ limit: QueueSettings, in namespace: Namespace, after last: LogIndex, _ attempt: LeaderJob.Attempt
    ) {
        let number = namespace.number
        // Later runs count by themselves. So does one that continues a run which is not counted yet.
        group.readStore(after: limit.countingIndex, until: nil) { database throws(StorageError) in
            try database.all(
                """
                SELECT run FROM run_states INDEXED BY states_by_type WHERE namespace = ? AND type = ? AND closed_ms = ?
                AND run > ? AND run < ? ORDER BY run LIMIT ?
                """,
                [
                    .int(number), .text(limit.name), .integer(RunTables.openMilliseconds), .index(last),
                    .index(limit.countingIndex), .integer(Self.runCountMax),
                ]
            ) { LogIndex($0.number(0)) }
        } completion: { [self] result in
            guard let runs = try? result.get(), attempt.isCurrent, namespace.isOwned else { return attempt.end() }
            guard let next = runs.last else {
                let end = ExecutionCommand.EndCount(type: limit.name, countingIndex: limit.countingIndex)
                return group.propose(.endCount(end), in: namespace.name) { _ in attempt.end() }
            }
            runs.forAll { run, end in
                group.propose(.admit(run: run, onlyCounts: true)) { end((try? $0.get() != .refused(.moved)) == true) }
            } completion: { [self] failedCount in
                if failedCount > 0 { attempt.end() } else { count(limit, in: namespace, after: next, attempt) }
            }
        }
    }
}
