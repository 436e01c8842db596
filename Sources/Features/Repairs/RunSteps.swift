import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralTemporalMessages

/// Something that a workflow has done to the world outside it.
struct RunStep {
    enum Kind: String {
        case step, activity, signal, cancellation
        case localActivity = "local activity"
        case child = "child workflow"
        case operation = "Nexus operation"
    }

    enum Outcome: String { case completed, failed, unfinished }

    let kind: Kind
    let name: String
    /// The id of an activity or a child, or the service of a Nexus operation.
    let key: String
    let eventID: Int64
    /// The `WorkflowTaskCompleted` event of the task that began it. In a Swift run, its own event.
    let taskID: Int64
    var startedID: Int64?
    var cancelRequestID = Int64.max
    var endID = Int64.max
    /// A cancelled step has ended, and is unfinished.
    var outcome = Outcome.unfinished
    var failure: FailureChain?
    /// The first run of a child that has started.
    var child: Temporal.WorkflowExecution?
    var isSwiftChild = false

    var title: String { "\(kind.rawValue) \(name.shortened(to: 100))" }
    /// The first event that a history must lack for the step to get another outcome. A child stays, and is repaired itself.
    var outcomeID: Int64 { kind == .child ? endID : startedID ?? endID }
}

/// The steps and workflow tasks of a history.
struct RunSteps {
    /// In the order of their first events.
    private(set) var all: [RunStep] = []
    /// The `WorkflowTaskCompleted` events.
    private(set) var taskIDs: [Int64] = []
    private(set) var timers: [(id: String, eventID: Int64)] = []
    /// The markers of patches and versions, with the start of their details.
    private(set) var patches: [(text: String, eventID: Int64)] = []
    /// The non-determinism error, unless a workflow task has completed or the run was reset since.
    private(set) var replayError: String?
    /// The local activities are those of an SDK that is built on Temporal's core, such as Python's or TypeScript's.
    private(set) var hasCoreMarkers = false
    /// Only a Swift run has them.
    private(set) var checkpoints: [(position: UInt32, eventID: Int64, hasResult: Bool)] = []
    /// The request to cancel the workflow itself.
    private(set) var cancelRequestID = Int64.max
    private var indexes: [Int64: Int] = [:]

    /// Precondition: the history is whole.
    init(of run: Execution) {
        for id in stride(from: 1, through: run.history.count, by: 1) {
            guard let whole = run.history.event(id), let event = whole.attributes else { continue }
            if run.isSwiftWorkflow, let record = whole.checkpoint { read(checkpoint: record, id) }
            readBeginning(event, id)
            readProgress(event, id)
        }
    }

    subscript(eventID: Int64) -> RunStep? { indexes[eventID].map { all[$0] } }

    func begun(from first: Int64, before end: Int64 = .max) -> [RunStep] {
        all.filter { $0.eventID >= first && $0.eventID < end }
    }

    func open(at eventID: Int64) -> [RunStep] { all.filter { $0.eventID < eventID && $0.endID >= eventID } }

    private mutating func read(checkpoint record: HistoryEvent, _ id: Int64) {
        let hasFailed = !record.failure.isEmpty
        checkpoints.append((record.position, id, !hasFailed && !record.isPending && record.kind != .answer))
        guard record.kind == .step else { return }
        add(.step, record.key, "", id)
        end(id, hasFailed ? .failed : .completed, id, Temporal.Failure(message: record.failure).encoded())
    }

    private mutating func readBeginning(_ event: EventAttributes, _ id: Int64) {
        switch event {
        case .workflowTaskCompletedEventAttributes:
            taskIDs.append(id)
            replayError = nil
        case .workflowTaskFailedEventAttributes(let task):
            let message = FailureChain(task.failure).message
            if task.cause == .nonDeterministicError || message.includes(ReplayError.code) { replayError = message }
            if task.cause == .resetWorkflow { replayError = nil }
        case .activityTaskScheduledEventAttributes(let step):
            add(.activity, step.activityType.name, step.activityID, id)
        case .startChildWorkflowExecutionInitiatedEventAttributes(let step):
            add(.child, step.workflowType.name, step.workflowID, id)
            change(id) { $0.isSwiftChild = step.taskQueue?.name == Execution.functionQueue }
        case .workflowExecutionCancelRequestedEventAttributes: cancelRequestID = id
        case .nexusOperationScheduledEventAttributes(let step): add(.operation, step.operation, step.service, id)
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let step): add(.signal, step.signalName, "", id)
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let step):
            add(.cancellation, step.workflowExecution?.workflowID ?? "", "", id)
        case .timerStartedEventAttributes(let timer): timers.append((timer.timerID, id))
        case .markerRecordedEventAttributes(let marker): read(marker, id)
        default: return
        }
    }

    private mutating func read(_ marker: Temporal.MarkerRecordedEventAttributes, _ id: Int64) {
        func text(_ key: String) -> String {
            let data = (try? Temporal.Payloads(decoding: marker.details[key] ?? []))?.payloads.first?.data ?? []
            return String(decoding: data.prefix(1_000), as: UTF8.self)
        }
        switch marker.markerName {
        case "core_patch", "Version": patches.append((marker.details.keys.ordered().map(text).joined(), id))
        case "core_local_activity", "LocalActivity":
            // The core, Go's SDK and Java's SDK each record the type in their own way.
            let names = [("data", "\"activity_type\":\""), ("data", "\"ActivityType\":\""), ("type", "\"")]
                .compactMap { text($0.0).text(after: $0.1, upTo: "\"") }
            add(.localActivity, names.first ?? "(unnamed)", "", id)
            end(id, marker.failure.isEmpty ? .completed : .failed, id, marker.failure)
            hasCoreMarkers = marker.markerName == "core_local_activity"
        default: return
        }
    }

    private mutating func readProgress(_ event: EventAttributes, _ id: Int64) {
        switch event {
        case .activityTaskStartedEventAttributes(let step): change(step.scheduledEventID) { $0.startedID = id }
        case .nexusOperationStartedEventAttributes(let step): change(step.scheduledEventID) { $0.startedID = id }
        case .childWorkflowExecutionStartedEventAttributes(let step):
            change(step.initiatedEventID) { $0.child = step.workflowExecution }
        case .activityTaskCancelRequestedEventAttributes(let step):
            change(step.scheduledEventID) { $0.cancelRequestID = id }
        case .nexusOperationCancelRequestedEventAttributes(let step):
            change(step.scheduledEventID) { $0.cancelRequestID = id }
        case .activityTaskFailedEventAttributes(let step): end(step.scheduledEventID, .failed, id, step.failure)
        case .activityTaskTimedOutEventAttributes(let step): end(step.scheduledEventID, .failed, id, step.failure)
        case .nexusOperationFailedEventAttributes(let step): end(step.scheduledEventID, .failed, id, step.failure)
        case .nexusOperationTimedOutEventAttributes(let step): end(step.scheduledEventID, .failed, id, step.failure)
        case .childWorkflowExecutionFailedEventAttributes(let step):
            end(step.initiatedEventID, .failed, id, step.failure)
        case .childWorkflowExecutionTimedOutEventAttributes, .childWorkflowExecutionTerminatedEventAttributes,
            .startChildWorkflowExecutionFailedEventAttributes, .signalExternalWorkflowExecutionFailedEventAttributes,
            .requestCancelExternalWorkflowExecutionFailedEventAttributes:
            end(event.reportedStep, .failed, id)
        case .activityTaskCanceledEventAttributes, .childWorkflowExecutionCanceledEventAttributes,
            .nexusOperationCanceledEventAttributes:
            end(event.reportedStep, .unfinished, id)
        case .nexusOperationCancelRequestCompletedEventAttributes, .nexusOperationCancelRequestFailedEventAttributes:
            return
        default: end(event.reportedStep, .completed, id)
        }
    }

    private mutating func add(_ kind: RunStep.Kind, _ name: String, _ key: String, _ id: Int64) {
        indexes[id] = all.count
        all.append(RunStep(kind: kind, name: name, key: key, eventID: id, taskID: taskIDs.last ?? id))
    }

    private mutating func change(_ eventID: Int64, _ body: (inout RunStep) -> Void) {
        if let index = indexes[eventID] { body(&all[index]) }
    }

    private mutating func end(_ eventID: Int64?, _ outcome: RunStep.Outcome, _ id: Int64, _ failure: [UInt8] = []) {
        change(eventID ?? 0) { step in
            (step.outcome, step.endID) = (outcome, id)
            if !failure.isEmpty { step.failure = FailureChain(failure) }
        }
    }
}
