import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// After a rewind, the leader goes once through the open runs from before, and marks their started attempts.
final class AttemptDoubter: GroupService {
    private static let pageRunCount = 256

    private unowned let workflows: Workflows
    private let job: LeaderJob
    private var checkedIndex: LogIndex = 0

    init(_ workflows: Workflows) { (self.workflows, job) = (workflows, LeaderJob(workflows.group)) }

    func tick() {
        guard workflows.engine.isDoubting, workflows.group.takesCommands, let attempt = job.begin() else { return }
        markNextPage(attempt)
    }

    private func markNextPage(_ attempt: LeaderJob.Attempt) {
        let (group, end) = (workflows.group, workflows.engine.rewoundIndex)
        group.readStore(after: 0, until: attempt.cancellation) {
            [id = group.id, checkedIndex] database throws(StorageError) in
            let runs = try database.all(
                "SELECT run FROM run_waits WHERE run > ? AND run < ? ORDER BY run LIMIT ?",
                [.index(checkedIndex), .index(end), .int(Self.pageRunCount)]
            ) { LogIndex($0.number(0)) }
            var affected: [LogIndex] = []
            for index in runs {
                guard case .success(let run)? = try RunReader(database, group: id).runWithoutEvents(index) else {
                    continue
                }
                if run.activities.open.contains(where: { $0.needsDoubt(before: end) }) { affected.append(index) }
            }
            return (runs.last, affected)
        } completion: { [self] (result: Result<(LogIndex?, [LogIndex]), StorageError>) in
            guard attempt.isCurrent, let (last, affected) = try? result.get() else {
                return attempt.end(pause: .seconds(1))
            }
            guard let last else {
                return group.propose(.endDoubting(rewoundIndex: end)) { _ in attempt.end(pause: .seconds(1)) }
            }
            affected.forAll { run, done in
                group.propose(.doubtAttempts(run: run)) { done((try? $0.get() != .refused(.moved)) == true) }
            } completion: { [self] failedCount in
                guard failedCount == 0, attempt.isCurrent else { return attempt.end(pause: .seconds(1)) }
                checkedIndex = last
                markNextPage(attempt)
            }
        }
    }
}
