import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

typealias ForeignName = Temporal.WorkflowExecution

/// One read of a run on the source, and what the cut-over needs to know of it. The cluster decides whether the run is well-formed.
struct SourceRun {
    let name: ForeignName
    let history: [UInt8]
    var descriptionBytes: [UInt8] = []
    private(set) var description = Temporal.DescribeWorkflowExecutionResponse()
    private(set) var start = Temporal.WorkflowExecutionStartedEventAttributes()
    /// It is `Int64.max` while the run has not ended.
    private(set) var closedMicroseconds = Int64.max
    /// The id of the import that has terminated the run.
    private(set) var fenceID: String?
    private(set) var startedMicroseconds: Int64 = 0
    private(set) var isTerminatedByParent = false
    private(set) var hasSuccessor = false
    private(set) var isCancelRequested = false
    private(set) var completedTaskCount = 0
    private(set) var lastTaskMicroseconds: Int64 = 0
    private var taskCountAtPolicy = Int.max
    /// Its parent, children, predecessor and successor.
    private(set) var relatives: [ForeignName] = []
    /// The receivers of the signals and cancel requests that failed, each with the time of its last failure.
    private(set) var unreached: [UTF8Key: Int64] = [:]
    private(set) var activityQueues: Set<UTF8Key> = []
    /// The shortest timeout of each activity type.
    private(set) var scheduleToStartMilliseconds: [String: Int64] = [:]
    /// When an activity or a child has last timed out, unless a worker has acted on that.
    private(set) var unseenTimeoutMicroseconds: Int64?
    private(set) var unansweredSignalCount = 0
    /// Starts of children and cancel requests, which can be repeated without harm.
    private var unansweredCount = 0

    init(_ name: ForeignName, history: [UInt8]) {
        (self.name, self.history) = (name, history)
        var fields = ProtobufFields(history[...])
        while let field = try? fields.next(), case .bytes(let bytes) = field.value {
            if let event = try? Temporal.HistoryEvent(decoding: Array(bytes)) { take(event) }
        }
        relatives.removeAll { $0.runID.isEmpty }
    }

    /// Returns nil if there is no such run. An empty run id means the newest run.
    static func read(_ name: ForeignName, from source: TemporalSource) async throws -> SourceRun? {
        guard var found = try await source.describe(workflowID: name.workflowID, runID: name.runID) else { return nil }
        let runID = name.runID.isEmpty ? found.value.info.name.runID : name.runID
        guard let history = try await source.history(workflowID: name.workflowID, runID: runID) else { return nil }
        var run = SourceRun(ForeignName(workflowID: name.workflowID, runID: runID), history: history)
        if found.value.info.isRunning, !run.isRunning {
            // The run has ended between the two calls, and an attempt may have begun before that.
            guard let last = try await source.describe(workflowID: name.workflowID, runID: runID) else { return nil }
            found = last
        }
        (run.descriptionBytes, run.description) = (found.bytes, found.value)
        return run
    }

    var isRunning: Bool { closedMicroseconds == .max }
    var parent: ForeignName? { start.parentWorkflowExecution }
    /// Whether a worker has acted on a cancel request of the parent close policy.
    var hasObeyedPolicy: Bool { completedTaskCount > taskCountAtPolicy }
    var hasMessageInFlight: Bool { unansweredCount + unansweredSignalCount > 0 }
    var hasTaskUnderWay: Bool { description.pendingWorkflowTask?.state == .started }
    var startedActivities: [Temporal.PendingActivityInfo] { description.startedActivities }

    /// Whether this run continues the child that `parent` waits for.
    func continues(_ child: Temporal.PendingChildExecutionInfo, of parent: ForeignName) -> Bool {
        guard child.workflowID.isExactly(name.workflowID) else { return false }
        return self.parent == parent && start.parentInitiatedEventID == child.initiatedID
            || !child.runID.isEmpty && [name.runID, start.firstExecutionRunID].contains(child.runID)
    }

    func transferred(from source: TemporalSource, _ stage: HoldStage = .unspecified, parentIsFenced: Bool = false)
        -> TransferredRun
    {
        TransferredRun(
            workflowID: name.workflowID, runID: name.runID, history: history, description: descriptionBytes,
            stage: stage, parentIsFenced: parentIsFenced, sourceNamespace: source.namespace)
    }

    private mutating func take(_ event: Temporal.HistoryEvent) {
        let time = event.eventTime?.clampedMicroseconds ?? 0
        switch event.attributes {
        case .workflowExecutionStartedEventAttributes(let started):
            (start, startedMicroseconds) = (started, time)
            relatives += [
                parent ?? ForeignName(),
                ForeignName(workflowID: name.workflowID, runID: started.continuedExecutionRunID),
            ]
        case .workflowTaskCompletedEventAttributes:
            (completedTaskCount, lastTaskMicroseconds) = (completedTaskCount + 1, time)
            unseenTimeoutMicroseconds = nil
        case .activityTaskTimedOutEventAttributes, .childWorkflowExecutionTimedOutEventAttributes:
            unseenTimeoutMicroseconds = time
        case .activityTaskScheduledEventAttributes(let activity):
            activityQueues.insert(UTF8Key(activity.taskQueue?.name ?? ""))
            if case let timeout = activity.scheduleToStartTimeout.milliseconds, timeout > 0 {
                scheduleToStartMilliseconds.merge([activity.activityType.name: timeout], uniquingKeysWith: min)
            }
        case .workflowExecutionCancelRequestedEventAttributes(let request):
            isCancelRequested = true
            if request.externalWorkflowExecution != nil, request.externalInitiatedEventID <= 0 {
                taskCountAtPolicy = completedTaskCount
            }
        case .startChildWorkflowExecutionInitiatedEventAttributes,
            .requestCancelExternalWorkflowExecutionInitiatedEventAttributes:
            unansweredCount += 1
        case .startChildWorkflowExecutionFailedEventAttributes,
            .externalWorkflowExecutionCancelRequestedEventAttributes:
            unansweredCount -= 1
        case .childWorkflowExecutionStartedEventAttributes(let child):
            unansweredCount -= 1
            relatives.append(child.workflowExecution ?? ForeignName())
        case .requestCancelExternalWorkflowExecutionFailedEventAttributes(let failed):
            unansweredCount -= 1
            unreached[UTF8Key(failed.workflowExecution?.workflowID ?? "")] = time
        case .signalExternalWorkflowExecutionInitiatedEventAttributes: unansweredSignalCount += 1
        case .externalWorkflowExecutionSignaledEventAttributes: unansweredSignalCount -= 1
        case .signalExternalWorkflowExecutionFailedEventAttributes(let failed):
            unansweredSignalCount -= 1
            unreached[UTF8Key(failed.workflowExecution?.workflowID ?? "")] = time
        case .workflowExecutionCompletedEventAttributes(let end): close(at: time, next: end.newExecutionRunID)
        case .workflowExecutionFailedEventAttributes(let end): close(at: time, next: end.newExecutionRunID)
        case .workflowExecutionTimedOutEventAttributes(let end): close(at: time, next: end.newExecutionRunID)
        case .workflowExecutionContinuedAsNewEventAttributes(let end): close(at: time, next: end.newExecutionRunID)
        case .workflowExecutionCanceledEventAttributes: closedMicroseconds = time
        case .workflowExecutionTerminatedEventAttributes(let end):
            closedMicroseconds = time
            fenceID = ImportFence.importID(of: end)
            isTerminatedByParent = end.reason == "by parent close policy"
        default: break
        }
    }

    private mutating func close(at time: Int64, next: String) {
        (closedMicroseconds, hasSuccessor) = (time, !next.isEmpty)
        relatives.append(ForeignName(workflowID: name.workflowID, runID: next))
    }
}

extension Temporal.WorkflowExecution {
    var text: String { "workflow '\(workflowID)'" }
    /// The name of the newest run of the same workflow.
    var newest: ForeignName { ForeignName(workflowID: workflowID) }
}

extension Temporal.DescribeWorkflowExecutionResponse {
    var info: Temporal.WorkflowExecutionInfo { workflowExecutionInfo ?? .init() }
    var startedActivities: [Temporal.PendingActivityInfo] {
        pendingActivities.filter(\.isStarted)
    }
}

extension Temporal.WorkflowExecutionInfo {
    var name: ForeignName { execution ?? ForeignName() }
    var isRunning: Bool { status == .running || status == .paused }
    var closedMicroseconds: Int64 { isRunning ? .max : closeTime?.clampedMicroseconds ?? 0 }
}

extension Temporal.Timestamp {
    /// The time is limited to the years 1970 to 2242, so that it fits also as nanoseconds.
    var clampedMicroseconds: Int64 { min(max(seconds, 0), 1 << 33) * 1_000_000 + Int64(nanos / 1_000) }
}
