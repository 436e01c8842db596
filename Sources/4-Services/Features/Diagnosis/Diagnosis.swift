import RaftoralMessages
import RaftoralRouter
import RaftoralWorkflows

/// Says what is stuck and why. It has no state: the store has what each run waits for, and the leader knows who polls.
package enum Diagnosis: FeatureCalls {
    package static func start(in workflows: Workflows, _ router: Router) {
        let facts = OwnFacts(workflows)
        workflows.add(facts)
        workflows.add(ProblemWatch(workflows))
        router.serve(facts.getNodeReport)
        let overviews = OverviewCalls(
            workflows: workflows, router: router, cluster: ClusterSurvey(workflows.node, router))
        router.serve(overviews.getOverview)
        router.serve(overviews.getGroupOverview)
        let calls = DiagnosisCalls(workflows: workflows)
        router.serve(calls.getWaits)
        router.serve(calls.getFailures)
        router.serve(calls.getStuckChildren)
        router.serve(calls.getBlockedRuns)
        router.serve(calls.searchWorkflows)
        router.serve(calls.listQueues)
    }
}
