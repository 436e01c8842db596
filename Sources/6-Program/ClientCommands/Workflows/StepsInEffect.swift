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

    private struct Step {
        let kind: String
        let name: String
        /// Its key follows from this. A signal has none.
        var id: String?
        /// Its only attempt has said that it failed. After a timeout or any other error, only the answer may have been lost.
        var wasRefused = false
        var hasFailed = false
        var wasRetried = false

        var title: String { "\(kind) \(name)\(hasFailed ? " (failed, but may have acted)" : "")" }
    }

    /// The field of `WorkflowTaskCompletedMetadata`, which a node only passes on.
    private static let sdkNameField: UInt64 = 3
    /// The step of `ctx.now()`, which has no effect.
    private static let clockStep = "now"

    /// By their first events.
    private(set) var incompleteCompensations: [Int64: Compensation] = [:]
    private(set) var parentID: String?
    /// The run of which a reset or a repair has made this one.
    private(set) var baseRunID: String?
    private(set) var isFunction = false
    private(set) var hasCompleted = false
    /// The names of those that have completed.
    private(set) var compensations: Set<String> = []
    /// The ids of children that no second run can start.
    private(set) var singleUseIDs: Set<String> = []
    /// It was continued as new.
    private(set) var hasPredecessor = false
    private var hasEndedEarly = false
    private var steps: [Int64: Step] = [:]
    private var ownChildren: [Int64: Child] = [:]
    /// The names of completed compensations, by the ids of their steps.
    private var undoers: [String: String] = [:]
    /// Of the runs before resets.
    private var earlier: (titles: Set<String>, children: [Child]) = ([], [])

    /// The run has ended without a result, and no predecessor has done part of its work. So `titles` has all that remains of it.
    var isWholeFailure: Bool { hasEndedEarly && !hasPredecessor }

    var hasEnded: Bool { hasEndedEarly || hasCompleted }

    var titles: Set<String> { earlier.titles.union(titles(without: undoers)) }

    var children: [Child] { ownChildren.sorted { $0.key < $1.key }.map(\.value) + earlier.children }

    var undoneTitles: [String] {
        steps.values.compactMap { step in step.id.flatMap { undoers[$0] }.map { "\(step.name) (by \($0))" } }
    }

    private func titles(without undoers: [String: String]) -> [String] {
        steps.values.filter { !$0.wasRefused && $0.id.flatMap { undoers[$0] } == nil }.map(\.title)
    }

    /// A reset forgets steps, but does not undo them. It keeps their keys, so a later compensation counts for them.
    /// - Parameter base: nil if its history is not available.
    mutating func add(base: StepsInEffect?) {
        baseRunID = base?.baseRunID
        guard let base else {
            earlier.titles.insert("unknown steps before a reset")
            return
        }
        isFunction = isFunction || base.isFunction
        earlier.titles.formUnion(base.titles(without: undoers.merging(base.undoers) { own, _ in own }))
        earlier.children += base.children
        compensations.formUnion(base.compensations)
    }

    mutating func read(_ event: Temporal.HistoryEvent) {
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            parentID = start.parentWorkflowExecution?.workflowID
            hasPredecessor = !start.continuedExecutionRunID.isEmpty
        case .workflowTaskCompletedEventAttributes(let task):
            if NumberedFields(task.sdkMetadata[...]).text(Self.sdkNameField).hasPrefix("raftoral-") {
                isFunction = true
            }
        case .workflowTaskFailedEventAttributes(let task) where task.cause == .resetWorkflow: baseRunID = task.baseRunID
        case .activityTaskScheduledEventAttributes(let step): begin(step, event.eventID)
        case .activityTaskStartedEventAttributes(let start):
            steps[start.scheduledEventID]?.wasRetried = start.attempt > 1
        case .activityTaskFailedEventAttributes(let end):
            let wasRetried = steps[end.scheduledEventID]?.wasRetried == true
            steps[end.scheduledEventID]?.hasFailed = true
            steps[end.scheduledEventID]?.wasRefused = end.retryState == .nonRetryableFailure && !wasRetried
        case .activityTaskCompletedEventAttributes(let end):
            guard let compensation = incompleteCompensations.removeValue(forKey: end.scheduledEventID) else { return }
            compensations.insert(compensation.name)
            if let id = compensation.undoneID { undoers[id] = compensation.name }
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let signal):
            steps[event.eventID] = Step(kind: "signal", name: signal.signalName)
        case .signalExternalWorkflowExecutionFailedEventAttributes(let end):
            steps[end.initiatedEventID]?.wasRefused = true
        case .startChildWorkflowExecutionInitiatedEventAttributes(let child):
            if child.workflowIDReusePolicy == .rejectDuplicate { singleUseIDs.insert(child.workflowID) }
        case .childWorkflowExecutionStartedEventAttributes(let start):
            ownChildren[start.initiatedEventID] = Child(
                type: start.workflowType?.name ?? "", workflowID: start.workflowExecution?.workflowID ?? "")
        case .childWorkflowExecutionCompletedEventAttributes(let end):
            ownChildren[end.initiatedEventID]?.hasCompleted = true
        case .workflowExecutionFailedEventAttributes, .workflowExecutionCanceledEventAttributes,
            .workflowExecutionTimedOutEventAttributes, .workflowExecutionTerminatedEventAttributes:
            hasEndedEarly = true
        case .workflowExecutionCompletedEventAttributes: hasCompleted = true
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
            steps[eventID] = Step(kind: "step", name: name, id: step.activityID)
        }
    }
}
