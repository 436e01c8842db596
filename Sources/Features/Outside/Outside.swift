import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// Nexus over HTTP, in both directions. It has no state: operations and callbacks are part of their runs.
package final class Outside: Feature {
    package init(_ stored: StoredState?, in engine: ExecutionMachine) {}

    package static func start(in workflows: Workflows, _ router: Router) {
        let carrier = URLCarrier(workflows.node)
        workflows.nexus.externalCarrier = carrier
        workflows.add(carrier)
        router.serve(IncomingTasks(workflows).run)
        router.serve(CallbackResends(workflows: workflows).serve)
        router.serveOtherHTTP = NexusRoutes(workflows: workflows, router: router).serve
    }
}
