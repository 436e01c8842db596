import RaftoralArguments
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The options of the runs that a schedule starts.
struct ScheduledWorkflowOptions: ArgumentGroup {
    @Option(help: "The prefix of the workflow ids. A new schedule uses its own id.") var workflowID: String?
    @Include var run: WorkflowRunOptions

    var isGiven: Bool { workflowID != nil || run.isGiven }

    /// Changes only what is given.
    func apply(to action: inout Temporal.NewWorkflowExecutionInfo) {
        var start = Temporal.StartWorkflowExecutionRequest()
        exchangeOptions(&action, &start)
        run.apply(to: &start)
        exchangeOptions(&action, &start)
        if let workflowID { action.workflowID = workflowID }
    }

    private func exchangeOptions(
        _ action: inout Temporal.NewWorkflowExecutionInfo, _ start: inout Temporal.StartWorkflowExecutionRequest
    ) {
        swap(&action.workflowExecutionTimeout, &start.workflowExecutionTimeout)
        swap(&action.workflowRunTimeout, &start.workflowRunTimeout)
        swap(&action.workflowTaskTimeout, &start.workflowTaskTimeout)
        swap(&action.retryPolicy, &start.retryPolicy)
        swap(&action.memo, &start.memo)
        swap(&action.searchAttributes, &start.searchAttributes)
        swap(&action.userMetadata, &start.userMetadata)
        swap(&action.priority, &start.priority)
        swap(&action.versioningOverride, &start.versioningOverride)
    }
}

extension Temporal.NewWorkflowExecutionInfo {
    /// A Temporal workflow takes any number of arguments, but a Swift workflow has exactly one input.
    mutating func fitInput(givenCount: Int) throws(ClientFailure) {
        guard taskQueue?.name == Execution.functionQueue else { return }
        guard givenCount <= 1 else {
            throw ClientFailure("a Swift workflow takes one argument. For a Temporal workflow, give its --task-queue")
        }
        if input.isEmpty { input = RaftoralBase.Payload(data: Array("null".utf8)).list }
    }
}
