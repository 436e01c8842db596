import ArgumentParser
import RaftoralBase
import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// The options of the runs that a schedule starts.
struct ScheduledWorkflowOptions: ParsableArguments {
    @Option(help: "The prefix of the workflow ids. A new schedule uses its own id.") var workflowID: String?
    @OptionGroup var run: WorkflowRunOptions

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
    /// A Temporal workflow may take no argument, but a Swift workflow always has an input.
    var emptyInput: [UInt8] {
        taskQueue?.name == Execution.functionQueue ? RaftoralBase.Payload(data: Array("null".utf8)).list : []
    }
}
