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
        let timeout = workflows.surveyTimeout
        router.serve(calls.getWaits).whenSpread = { [unowned router] in
            ShardDiagnosis(router: router, timeout: timeout).getWaits($0, $1)
        }
        router.serve(calls.getFailures).whenSpread = { [unowned router] in
            ShardDiagnosis(router: router, timeout: timeout).getFailures($0, $1)
        }
        router.serve(calls.getStuckChildren)
        router.serve(calls.getBlockedRuns)
        router.serve(calls.searchWorkflows, merging: IDSearch.merge)
        router.serve(calls.listQueues, merging: ListQueuesResponse.init(merging:))
    }
}
