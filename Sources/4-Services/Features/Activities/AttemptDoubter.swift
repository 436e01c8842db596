import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// After a rewind, the leader goes once through the open runs from before, and marks their started attempts.
final class AttemptDoubter: GroupService {
    private unowned let workflows: Workflows
    private let job: LeaderJob
    private var checkedIndex: LogIndex = 0

    init(_ workflows: Workflows) { (self.workflows, job) = (workflows, LeaderJob(workflows.group)) }

    func tick() {
        guard workflows.engine.rewinds.isDoubting, workflows.group.takesCommands, let attempt = job.begin() else {
            return
        }
        markNextPage(attempt)
    }

    private func markNextPage(_ attempt: LeaderJob.Attempt) {
        let (group, end) = (workflows.group, workflows.engine.rewoundIndex)
        group.readStore(after: 0, until: attempt.cancellation) {
            [id = group.id, checkedIndex] database throws(StorageError) in
            try OpenRunPage(after: checkedIndex, before: end, of: id, in: database) { run in
                run.activities.open.contains { $0.needsDoubt(before: end) } ? run.id.index : nil
            }
        } completion: { [self] (result: Result<OpenRunPage<LogIndex>, StorageError>) in
            guard attempt.isCurrent, let page = try? result.get() else {
                return attempt.end(pause: .seconds(1))
            }
            guard let last = page.last else {
                return group.propose(.endDoubting(rewoundIndex: end)) { _ in attempt.end(pause: .seconds(1)) }
            }
            page.found.forAll { run, done in
                group.propose(.doubtAttempts(run: run)) { done((try? $0.get() != .refused(.moved)) == true) }
            } completion: { [self] failedCount in
                guard failedCount == 0, attempt.isCurrent else { return attempt.end(pause: .seconds(1)) }
                checkedIndex = last
                markNextPage(attempt)
            }
        }
    }
}
