import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Says what is stuck and why. It has no state: the store has what each run waits for, and the leader knows who polls.
package final class Diagnosis: Feature {
    package init(_ stored: StoredState?, in engine: ExecutionMachine) {}

    package static func start(in workflows: Workflows, _ router: Router) {
        let facts = OwnFacts(workflows)
        workflows.add(facts)
        workflows.add(ProblemWatch(workflows))
        router.serve(facts.getNodeReport)
        let cluster = ClusterSurvey(workflows.node, router)
        DiagnosisCalls(workflows: workflows, router: router, cluster: cluster).register()
    }
}
