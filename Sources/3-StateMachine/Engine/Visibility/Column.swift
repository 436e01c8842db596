import RaftoralTemporalMessages

/// The attributes that every run has. They are columns of `run_states`.
package enum Column: String, CaseIterable, Sendable {
    case workflowID = "WorkflowId"
    case runID = "RunId"
    case type = "WorkflowType"
    case queue = "TaskQueue"
    case status = "ExecutionStatus"
    case parentID = "ParentWorkflowId"
    case parentRunID = "ParentRunId"
    case rootID = "RootWorkflowId"
    case rootRunID = "RootRunId"
    case start = "StartTime"
    case execution = "ExecutionTime"
    case close = "CloseTime"
    case duration = "ExecutionDuration"
    case eventCount = "HistoryLength"
    case historyByteCount = "HistorySizeBytes"

    package var type: Temporal.IndexedValueType {
        switch self {
        case .start, .execution, .close: .datetime
        case .duration, .eventCount, .historyByteCount: .int
        default: .keyword
        }
    }
}
