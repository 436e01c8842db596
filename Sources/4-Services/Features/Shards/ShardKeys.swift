import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Says which id takes a call to its shard of a spread namespace. It starts after the features that serve these calls.
package struct ShardKeys: FeatureCalls {
    private let router: Router

    package static func start(in _: Workflows, _ router: Router) {
        ShardKeys(router: router).locateOwnCalls()
        ShardKeys(router: router).locateTemporalCalls()
    }

    private func locateOwnCalls() {
        locate(GetWorkflowResultRequest.self) { $0.workflowID }
        locate(DescribeWorkflowRequest.self) { $0.workflowID }
        locate(TerminateWorkflowRequest.self) { $0.workflowID }
        locate(DeleteWorkflowRequest.self) { $0.workflowID }
        locate(SignalWorkflowRequest.self) { $0.workflowID }
        locate(CancelWorkflowRequest.self) { $0.workflowID }
        locate(GetWorkflowProgressRequest.self) { $0.workflowID }
        locate(QueryWorkflowRequest.self) { $0.workflowID }
        locate(UpdateWorkflowRequest.self) { $0.workflowID }
        locate(PlanRepairRequest.self) { $0.workflowID }
        locate(RepairRunRequest.self) { $0.workflowID }
        locate(HoldRunRequest.self) { $0.workflowID }
    }

    private func locateTemporalCalls() {
        locate(Temporal.StartWorkflowExecutionRequest.self) { $0.workflowID }
        locate(Temporal.SignalWithStartWorkflowExecutionRequest.self) { $0.workflowID }
        locate(Temporal.GetWorkflowExecutionHistoryRequest.self) { $0.execution?.workflowID }
        locate(Temporal.GetWorkflowExecutionHistoryReverseRequest.self) { $0.execution?.workflowID }
        locate(Temporal.RecordActivityTaskHeartbeatByIdRequest.self) {
            $0.workflowID.isEmpty ? $0.activityID : $0.workflowID
        }
        locate(Temporal.RespondActivityTaskCompletedByIdRequest.self) {
            $0.workflowID.isEmpty ? $0.activityID : $0.workflowID
        }
        locate(Temporal.RespondActivityTaskFailedByIdRequest.self) {
            $0.workflowID.isEmpty ? $0.activityID : $0.workflowID
        }
        locate(Temporal.RespondActivityTaskCanceledByIdRequest.self) {
            $0.workflowID.isEmpty ? $0.activityID : $0.workflowID
        }
        locate(Temporal.RequestCancelWorkflowExecutionRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.SignalWorkflowExecutionRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.TerminateWorkflowExecutionRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.PauseWorkflowExecutionRequest.self) { $0.workflowID }
        locate(Temporal.UnpauseWorkflowExecutionRequest.self) { $0.workflowID }
        locate(Temporal.StartNexusOperationExecutionRequest.self) { $0.operationID }
        locate(Temporal.DescribeNexusOperationExecutionRequest.self) { $0.operationID }
        locate(Temporal.PollNexusOperationExecutionRequest.self) { $0.operationID }
        locate(Temporal.RequestCancelNexusOperationExecutionRequest.self) { $0.operationID }
        locate(Temporal.TerminateNexusOperationExecutionRequest.self) { $0.operationID }
        locate(Temporal.DeleteNexusOperationExecutionRequest.self) { $0.operationID }
        locate(Temporal.ResetStickyTaskQueueRequest.self) { $0.execution?.workflowID }
        locate(Temporal.QueryWorkflowRequest.self) { $0.execution?.workflowID }
        locate(Temporal.DescribeWorkflowExecutionRequest.self) { $0.execution?.workflowID }
        locate(Temporal.UpdateWorkflowExecutionRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.ResetWorkflowExecutionRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.PauseActivityExecutionRequest.self) { $0.workflowID.isEmpty ? $0.activityID : $0.workflowID }
        locate(Temporal.UnpauseActivityExecutionRequest.self) { $0.workflowID.isEmpty ? $0.activityID : $0.workflowID }
        locate(Temporal.ResetActivityExecutionRequest.self) { $0.workflowID.isEmpty ? $0.activityID : $0.workflowID }
        locate(Temporal.UpdateActivityExecutionOptionsRequest.self) {
            $0.workflowID.isEmpty ? $0.activityID : $0.workflowID
        }
        locate(Temporal.StartActivityExecutionRequest.self) { $0.activityID }
        locate(Temporal.DescribeActivityExecutionRequest.self) { $0.activityID }
        locate(Temporal.PollActivityExecutionRequest.self) { $0.activityID }
        locate(Temporal.RequestCancelActivityExecutionRequest.self) { $0.activityID }
        locate(Temporal.TerminateActivityExecutionRequest.self) { $0.activityID }
        locate(Temporal.DeleteActivityExecutionRequest.self) { $0.activityID }
        locate(Temporal.PauseActivityRequest.self) { $0.execution?.workflowID }
        locate(Temporal.UnpauseActivityRequest.self) { $0.execution?.workflowID }
        locate(Temporal.ResetActivityRequest.self) { $0.execution?.workflowID }
        locate(Temporal.UpdateActivityOptionsRequest.self) { $0.execution?.workflowID }
        locate(Temporal.UpdateWorkflowExecutionOptionsRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.DeleteWorkflowExecutionRequest.self) { $0.workflowExecution?.workflowID }
        locate(Temporal.PollWorkflowExecutionUpdateRequest.self) { $0.updateRef?.workflowExecution?.workflowID }
        locate(Temporal.ExecuteMultiOperationRequest.self) { request in
            guard case .startWorkflow(let start)? = request.operations.first?.operation else { return nil }
            return start.workflowID
        }
    }

    /// A request without the id is invalid, or names its run in another way.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    private func locate<Request: MethodRequest>(_: Request.Type, by id: @escaping (Request) -> String?) {
        router.locate { (request: Request) in
            guard let id = id(request), !id.isEmpty else { return .unknown }
            return .hash(StableHash.workflow(id, in: request.namespaceName))
        }
    }
}
