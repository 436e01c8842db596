import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// What a history has done to the world, and has not undone. docs/internals/formats.md describes the histories of durable functions.
struct StepsInEffect {
    struct Compensation {
        let name: String
        /// Nil: the SDK could not tell which step it undoes.
        let undoneID: String?
    }

    struct Child {
        let type: String
        let workflowID: String
        var hasCompleted = false
    }

    /// The field of `WorkflowTaskCompletedMetadata`, which a node only passes on.
    private static let sdkNameField: UInt64 = 3
    /// The step of `ctx.now()`, which has no effect.
    private static let clockStep = "now"

    /// All that began and did not fail, by its first event. An attempt that has timed out or was cancelled may have acted.
    private(set) var titles: [Int64: String] = [:]
    private(set) var incompleteCompensations: [Int64: Compensation] = [:]
    private(set) var children: [Int64: Child] = [:]
    private(set) var parentID: String?
    private(set) var isFunction = false
    private var hasPredecessor = false
    private var hasEndedEarly = false
    private var eventIDsOfSteps: [String: Int64] = [:]

    /// The run has ended without a result, and no earlier run has done part of its work. So `titles` has all that remains of it.
    var isWholeFailure: Bool { hasEndedEarly && !hasPredecessor }

    mutating func read(_ event: Temporal.HistoryEvent) {
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            parentID = start.parentWorkflowExecution?.workflowID
            hasPredecessor = !start.continuedExecutionRunID.isEmpty
        case .workflowTaskCompletedEventAttributes(let task):
            if NumberedFields(task.sdkMetadata[...]).text(Self.sdkNameField).hasPrefix("raftoral-") {
                isFunction = true
            }
        case .activityTaskScheduledEventAttributes(let step): begin(step, event.eventID)
        case .activityTaskFailedEventAttributes(let end): titles[end.scheduledEventID] = nil
        case .activityTaskCompletedEventAttributes(let end):
            let undoneID = incompleteCompensations.removeValue(forKey: end.scheduledEventID)?.undoneID
            if let eventID = undoneID.flatMap({ eventIDsOfSteps[$0] }) { titles[eventID] = nil }
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal):
            titles[event.eventID] = "signal \(signal.signalName)"
        case .signalExternalWorkflowExecutionFailedEventAttributes(let end): titles[end.initiatedEventID] = nil
        case .childWorkflowExecutionStartedEventAttributes(let start):
            children[start.initiatedEventID] = Child(
                type: start.workflowType?.name ?? "", workflowID: start.workflowExecution?.workflowID ?? "")
        case .childWorkflowExecutionCompletedEventAttributes(let end):
            children[end.initiatedEventID]?.hasCompleted = true
        case .workflowExecutionFailedEventAttributes, .workflowExecutionCanceledEventAttributes,
            .workflowExecutionTimedOutEventAttributes, .workflowExecutionTerminatedEventAttributes:
            hasEndedEarly = true
        default: return
        }
    }

    private mutating func begin(_ step: Temporal.ActivityTaskScheduledEventAttributes, _ eventID: Int64) {
        let name = step.activityType?.name ?? step.activityID
        if step.activityID.hasPrefix("undo "), step.activityID.utf8.contains(UInt8(ascii: "#")) {
            let undone = (try? Temporal.Payloads(decoding: step.input))?.payloads.first?.metadata["undoes"]
            incompleteCompensations[eventID] = Compensation(
                name: name, undoneID: undone.map { String(decoding: $0, as: UTF8.self) })
        } else if name != Self.clockStep {
            titles[eventID] = "step \(name)"
            eventIDsOfSteps[step.activityID] = eventID
        }
    }
}
