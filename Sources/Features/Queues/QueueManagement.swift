import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The calls that set rates, weights and limits. The engine has these settings, and the task dispatcher obeys them.
package final class QueueManagement: Feature {
    package init(_ stored: StoredState?, in engine: ExecutionMachine) {}

    package static func start(in workflows: Workflows, _ router: Router) {
        QueueCalls(workflows: workflows).register(on: router)
        workflows.add(RunCounter(workflows))
    }
}
