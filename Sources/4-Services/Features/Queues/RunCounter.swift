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
    private var isBusy = false

    init(_ workflows: Workflows) { (self.workflows, group) = (workflows, workflows.group) }

    func tick() {
        guard !isBusy, group.isLeader, workflows.engine.namespaces.mayBeCounting else { return }
        for namespace in workflows.engine.namespaces.all {
            guard let limit = namespace.record.queues.first(where: { $0.countingIndex > 0 }) else { continue }
            isBusy = true
            return count(limit, in: namespace, after: 0)
        }
        workflows.engine.namespaces.mayBeCounting = false
    }

    private func count(_ limit: QueueSettings, in namespace: Namespace, after last: LogIndex) {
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
            guard let runs = try? result.get(), group.isLeader, namespace.isOwned else {
                isBusy = false
                return
            }
            guard let next = runs.last else {
                let end = ExecutionCommand.EndCount(type: limit.name, countingIndex: limit.countingIndex)
                return group.propose(.endCount(end), in: namespace.name) { [self] _ in isBusy = false }
            }
            var (leftCount, hasFailed) = (runs.count, false)
            for run in runs {
                group.propose(.admit(run: run, onlyCounts: true)) { [self] result in
                    if case .failure = result { hasFailed = true }
                    if case .success(.refused(.moved)) = result { hasFailed = true }
                    leftCount -= 1
                    guard leftCount == 0 else { return }
                    if hasFailed { isBusy = false } else { count(limit, in: namespace, after: next) }
                }
            }
        }
    }
}
