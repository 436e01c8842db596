import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralWorkflows

/// Proposes `GrantKey` for the free keys that have waiting calls.
final class KeyGranter: TimedJob {
    /// Proposals that give keys of objects to their calls, at one time.
    private static let grantCountMax = 256

    private unowned let workflows: Workflows
    private let job: LeaderJob

    init(_ workflows: Workflows) {
        self.workflows = workflows
        job = LeaderJob(workflows.group)
    }

    var nextDueMilliseconds: Int64? { workflows.engine.objects.callsWithFreeKeys().isEmpty ? nil : 0 }
    var inFlightCount: Int { job.attemptCount }

    func tick() {
        guard job.leads, workflows.group.takesCommands else { return }
        for run in workflows.engine.objects.callsWithFreeKeys() where job.attemptCount < Self.grantCountMax {
            guard let attempt = job.begin(run) else { continue }
            workflows.group.propose(.grantKey(run: run)) {
                attempt.end(pause: (try? $0.get()) == .done ? 0 : .seconds(1))
            }
        }
    }
}
