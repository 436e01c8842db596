import RaftoralEngine
import RaftoralRouter
import RaftoralStorage
import RaftoralWorkflows

/// The calls that register, describe, change and delete namespaces. The engine has their state.
package final class NamespaceManagement: Feature {
    package init(_ stored: StoredState?, in engine: ExecutionMachine) {}

    package static func start(in workflows: Workflows, _ router: Router) {
        NamespaceCalls(workflows: workflows).register(on: router)
    }
}
