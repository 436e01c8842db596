import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Serves the calls that pause and unpause workflows. A pause is part of its run.
package enum WorkflowPauses: FeatureCalls {
    package static func start(in workflows: Workflows, _ router: Router) {
        router.serve { (call, request: Temporal.PauseWorkflowExecutionRequest) in
            guard call.accept(request.execution) else { return }
            workflows.execute(.pause(request: request), in: request.namespaceName, for: call)
        }
        router.serve { (call, request: Temporal.UnpauseWorkflowExecutionRequest) in
            guard call.accept(request.execution) else { return }
            workflows.execute(.unpause(request: request), in: request.namespaceName, for: call)
        }
    }
}
