import RaftoralBase
import RaftoralMessages

/// A request of Raftoral's own API that names a run. All names that it gives must be those of one run.
package protocol RunRequest {
    var workflowID: String { get }
    var runID: RunID? { get }
    var runUUID: String { get }
}

extension RunRequest {
    /// False: it is for the newest run of its workflow.
    var namesRun: Bool { runID != nil || !runUUID.isEmpty }
}

extension GetWorkflowResultRequest: RunRequest {}
extension DescribeWorkflowRequest: RunRequest {}
extension TerminateWorkflowRequest: RunRequest {}
extension DeleteWorkflowRequest: RunRequest {}
extension SignalWorkflowRequest: RunRequest {}
extension CancelWorkflowRequest: RunRequest {}
extension GetWorkflowProgressRequest: RunRequest {}
extension QueryWorkflowRequest: RunRequest {}
extension UpdateWorkflowRequest: RunRequest {}
