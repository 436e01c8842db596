import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

/// A run that SDK workers advance. Its rules stand in the other files of this module, one for each feature.
public final class Execution {
    public let id: RunID
    /// A function inside a node executes it, and no worker.
    public let isFunction: Bool
    package let kind: RunKind
    /// Without its activities and timers, which the next two have.
    public internal(set) var state: ExecutionState
    public internal(set) var activities: PendingList<PendingActivity>
    public internal(set) var timers: PendingList<PendingTimer>
    public internal(set) var history = EventLog()
    /// Of its state and its whole history, about.
    private(set) var byteCount = 0
    /// The run as the runtimes of nodes know it; nil when workers execute it. An ended one is without its records.
    public internal(set) var function: WorkflowRun?
    /// The owner under which the machine has it.
    var knownOwner: RunOwner?
    /// What the runtimes have to hear of.
    var functionEffects: [Effect] = []
    /// What begins in the same step in which this run has ended.
    var successor: Successor?
    /// The machine has taken note of its end.
    var isCountedAsClosed = false
    /// The deadline under which the machine has it.
    var knownDeadline: Int64?
    /// Events that a store has, or has been given.
    var storedEventCount: Int64 = 0
    /// Its place in this node's cache.
    var cached = RunCache.Entry()
    /// Below level 7: entries find it no more.
    package internal(set) var isForgotten = false
    /// Nil outside a machine, and when the namespace has been deleted before the run was fetched.
    package internal(set) var space: Namespace?
    /// Of the payloads of buffered events.
    private(set) var bufferedByteCount = 0
    /// Of what rarely changes.
    private var requestByteCount = 0
    /// Of the messages in the outbox.
    private(set) var outboxByteCount = 0
    /// Of `state.signalRequestIDs`; and the same ids, once there are many.
    var signalIDByteCount = 0
    var signalIndex: Set<UTF8Key>?
    /// Attempts that waited for a worker and wait no more, until the machine has made effects of them.
    var withdrawnActivities: [Int64] = []
    /// When the machine last took note of it.
    var hasOperations: Bool
    /// Of attempts that are over, until the machine has counted them.
    var freedSlots: [Slot] = []
    /// Under which the machine has counted it.
    var countedSlot: Slot?
    var countedVersion = VersionUse.unversioned
    package lazy var workflowHash = StableHash.workflow(state.request.workflowID, in: namespace)

    init(id: RunID, state: ExecutionState) {
        self.id = id
        self.state = state
        isFunction = state.function != nil
        hasOperations = !state.operations.isEmpty
        kind = state.kind
        activities = PendingList(state.activities)
        timers = PendingList(state.timers)
        self.state.activities = []
        self.state.timers = []
        for id in state.signalRequestIDs { signalIDByteCount += id.utf8.count }
        didChangeOutbox()
        requestByteCount = state.request.byteCount
        for event in state.bufferedEvents { bufferedByteCount += event.attributes?.payloadByteCount ?? 0 }
    }

    /// As it is stored.
    public var wholeState: ExecutionState {
        if activities.isEmpty, timers.isEmpty { return state }
        var whole = state
        if !activities.isEmpty { whole.activities = Array(activities) }
        if !timers.isEmpty { whole.timers = Array(timers) }
        return whole
    }

    public var namespace: String { space?.name ?? defaultNamespace }
    package var namespaceID: String { space?.record.id ?? "" }
    var attributeTypes: SearchAttributeTypes { space?.record.searchAttributes ?? [:] }

    public var request: Temporal.StartWorkflowExecutionRequest { state.request }
    public var isRunning: Bool { state.status == .running }
    public var execution: Temporal.WorkflowExecution {
        Temporal.WorkflowExecution(workflowID: request.workflowID, runID: state.runID)
    }

    /// A worker has the workflow task: what happens meanwhile gets its place in the history when the task ends.
    var isTaskOut: Bool { state.workflowTask?.startedIndex ?? 0 > 0 }

    // MARK: - Events

    /// Adds an event that does not wait for the end of a workflow task. Returns its id.
    @discardableResult
    func append(
        _ attributes: Temporal.HistoryEvent.Attributes, _ change: borrowing Change, userMetadata: [UInt8] = [],
        links: [[UInt8]] = []
    ) -> Int64 {
        add(noted(attributes, change), at: change.now, index: taskID(change), userMetadata: userMetadata, links: links)
    }

    /// Takes note of an event that enters the history now, and completes it.
    private func noted(
        _ attributes: Temporal.HistoryEvent.Attributes, _ change: borrowing Change
    ) -> Temporal.HistoryEvent.Attributes {
        guard change.rules.fillsAllFields else { return attributes }
        countExternalPayloads(in: attributes)
        return attributes.naming(namespaceID)
    }

    /// Adds events of the outside world, at once or once the workflow task that is out has ended, and has a worker look at them.
    /// - Parameter firstTime: of the first event, if it has happened before this entry.
    func record(
        _ events: [Temporal.HistoryEvent.Attributes], firstTime: Temporal.Timestamp? = nil, links: [[UInt8]] = [],
        needsWorker: Bool = true, _ change: inout Change
    ) {
        var time = firstTime
        if isTaskOut, !change.injectedBugs.appendsDuringTasks {
            for attributes in events { buffer(attributes, time: time.take(), links: links, change) }
            if state.bufferedEvents.count > Self.bufferedEventCountMax || bufferedByteCount > Self.bufferedByteCountMax
            {
                takeBackWorkflowTask(&change)
            }
            return
        }
        let isTransient = state.workflowTask?.isTransient == true
        // The ids of a further attempt's events are taken by these.
        if isTransient { state.workflowTask = nil }
        var startedIDs: [Int64: Int64] = [:]
        for attributes in events { appendLinked(attributes, &startedIDs, change, time: time.take(), links: links) }
        if isFunction, events.contains(where: \.isMessage) { cancelWaitTimers(change) }
        if isTransient { state.nextAttempt = 1 }
        if needsWorker || isTransient { scheduleWorkflowTask(&change) }
    }

    /// The event gets its place after the commands of the workflow task.
    func buffer(
        _ attributes: Temporal.HistoryEvent.Attributes, time: Temporal.Timestamp? = nil, links: [[UInt8]] = [],
        _ change: borrowing Change
    ) {
        state.bufferedEvents.append(
            Temporal.HistoryEvent(
                eventTime: time ?? Temporal.Timestamp(milliseconds: change.now), eventType: attributes.eventType,
                links: links,
                attributes: attributes))
        bufferedByteCount += attributes.payloadByteCount
    }

    /// Gives the buffered events their places: those that end an activity or a child come behind the others. Returns whether there were any.
    func flushBufferedEvents(_ change: borrowing Change) -> Bool {
        let events = state.bufferedEvents
        guard !events.isEmpty else { return false }
        state.bufferedEvents = []
        bufferedByteCount = 0
        var startedIDs: [Int64: Int64] = [:]
        for event in events where event.attributes?.isEnd == false { append(buffered: event, &startedIDs, change) }
        for event in events where event.attributes?.isEnd == true { append(buffered: event, &startedIDs, change) }
        return true
    }

    private func append(
        buffered event: Temporal.HistoryEvent, _ startedIDs: inout [Int64: Int64], _ change: borrowing Change
    ) {
        guard let attributes = event.attributes else { return }
        appendLinked(attributes, &startedIDs, change, time: event.eventTime, links: event.links)
    }

    /// The end of an activity or a child names the event of its start, whose id is known only now.
    func appendLinked(
        _ attributes: Temporal.HistoryEvent.Attributes, _ startedIDs: inout [Int64: Int64], _ change: borrowing Change,
        time: Temporal.Timestamp? = nil, links: [[UInt8]] = []
    ) {
        var attributes = noted(attributes, change)
        if let activity = attributes.endedActivity, let started = startedIDs[activity] {
            attributes.setStartedEventID(started)
        }
        if let place = attributes.endedChild.flatMap(place(ofChild:)) {
            attributes.setStartedEventID(state.children[place].startedEventID)
            state.children.remove(at: place)
        }
        let eventID = add(attributes, at: time?.milliseconds ?? change.now, index: taskID(change), links: links)
        if case .workflowExecutionOptionsUpdatedEventAttributes(let options) = attributes {
            state.didAttach(options.attachedRequestID, eventID: eventID)
        }
        if case .activityTaskStartedEventAttributes(let started) = attributes {
            startedIDs[started.scheduledEventID] = eventID
        }
        if case .childWorkflowExecutionStartedEventAttributes(let started) = attributes,
            let place = place(ofChild: started.initiatedEventID)
        {
            state.children[place].startedEventID = eventID
            state.children[place].execution.runID = started.workflowExecution?.runID ?? ""
        }
    }

    /// For the events that the entry adds. 0: they have none.
    func taskID(_ change: borrowing Change) -> LogIndex { change.rules.numbersChanges || isFunction ? change.index : 0 }

    /// - Parameter index: of the log entry that brings the event.
    func add(
        _ attributes: Temporal.HistoryEvent.Attributes, at milliseconds: Int64, index: LogIndex,
        userMetadata: [UInt8] = [], links: [[UInt8]] = []
    ) -> Int64 {
        var event = Temporal.HistoryEvent(
            eventID: history.nextEventID, eventTime: Temporal.Timestamp(milliseconds: milliseconds),
            eventType: attributes.eventType, userMetadata: userMetadata, links: links, attributes: attributes)
        // SDKs that do not know the event pass over it.
        switch event.eventType {
        case .nexusOperationCancelRequestCompleted, .nexusOperationCancelRequestFailed: event.workerMayIgnore = true
        case .workflowExecutionOptionsUpdated, .workflowExecutionPaused, .workflowExecutionUnpaused:
            event.workerMayIgnore = true
        default: break
        }
        event.taskID = Int64(index.rawValue)
        history.append(event)
        if isFunction { follow(event) }
        return event.eventID
    }

    // MARK: - The end

    /// The run is over; nothing of it is under way any more.
    func close(
        _ status: Temporal.WorkflowExecutionStatus, _ attributes: Temporal.HistoryEvent.Attributes,
        links: [[UInt8]] = [], _ change: borrowing Change
    ) {
        append(attributes, change, links: links)
        notifyParentAndChildren(attributes)
        if !state.callbacks.isEmpty {
            triggerCallbacks(of: nil, change)
            triggerCallbacks(change)
        }
        if !state.operations.isEmpty { keepCancellations(change) }
        endWait()
        if state.borrowedIndex > 0 { repayLoan() }
        state.status = status
        state.closedMilliseconds = change.now
        state.closedIndex = change.index
        state.eventCount = history.count
        state.historyByteCount = Int64(history.byteCount)
        state.workflowTask = nil
        state.trouble = nil
        if !activities.isEmpty {
            for activity in activities {
                withdraw(activity)
                if !keepLingering(activity, at: status, change) { freeSlot(of: activity) }
            }
            if change.rules.recordsDetails { state.abandonedActivities = Array(activities) }
            activities = PendingList()
        }
        timers = PendingList()
        // What has waited for room may be void now.
        state.outboxMilliseconds = 0
        state.children = []
        state.bufferedEvents = []
        bufferedByteCount = 0
        for place in state.updates.indices {
            (state.updates[place].request, state.updates[place].attachedRequests) = (nil, [])
        }
        keepSignalIDs(last: recentSignalCount(change))
        state.expiresMilliseconds = 0
    }

    /// Ends the run from outside. A workflow task that is out ends with it.
    func closeForcibly(
        _ status: Temporal.WorkflowExecutionStatus, _ attributes: Temporal.HistoryEvent.Attributes,
        links: [[UInt8]] = [], _ change: inout Change
    ) {
        // The failure that a task repeats stays the last one of the history.
        if change.rules.dropsRepeatedTasks, state.workflowTask?.attempt ?? 0 > 1 { state.workflowTask = nil }
        if let task = state.workflowTask, task.startedIndex > 0 {
            let ids = storeEvents(of: task, change)
            append(
                .workflowTaskFailedEventAttributes(
                    Temporal.WorkflowTaskFailedEventAttributes(
                        scheduledEventID: ids.scheduled, startedEventID: ids.started, cause: .forceCloseCommand,
                        identity: task.identity)),
                change)
            state.workflowTask = nil
        }
        _ = flushBufferedEvents(change)
        close(status, attributes, links: links, change)
    }

    /// Events in the history of a Temporal workflow. Beyond this, it is terminated.
    static let eventCountMax: Int64 = 51_200
    /// The history of a Temporal workflow. Beyond this, it is terminated.
    static let historyByteCountMax = 50 << 20
    /// Events that arrive during a workflow task. Beyond this, the task fails and is repeated.
    static let bufferedEventCountMax = 100
    /// Payloads of the events that arrive during a workflow task. Beyond this, the task fails and is repeated.
    static let bufferedByteCountMax = 2 << 20

    func endIfTooLong(_ change: inout Change) {
        // Functions have limits for what they record. Only signals of other workflows can go far beyond them.
        let isTooLong =
            isFunction
            ? history.byteCount >= 2 * change.limits.historyByteCountPerRunMax
            : history.count >= Self.eventCountMax || history.byteCount >= Self.historyByteCountMax
        guard isTooLong else { return }
        let exceeded = isFunction || history.byteCount >= Self.historyByteCountMax ? "size" : "count"
        let attributes = Temporal.WorkflowExecutionTerminatedEventAttributes(
            reason: "Workflow history \(change.rules.fillsAllFields ? exceeded : "size / count") exceeds limit.",
            identity: "history-service")
        closeForcibly(.terminated, .workflowExecutionTerminatedEventAttributes(attributes), &change)
    }

    // MARK: - Figures

    func didChangeRequest() { requestByteCount = request.byteCount }

    func didChangeOutbox() { outboxByteCount = state.outbox.reduce(0) { $0 + $1.byteCount } }

    /// The message leaves with this entry, or with one of the next.
    func send(_ message: OutgoingMessage) {
        state.outbox.append(message)
        outboxByteCount += message.byteCount
    }

    func removeFirstMessage() {
        outboxByteCount -= state.outbox.removeFirst().byteCount
        (state.outboxMilliseconds, state.outboxWaitMilliseconds) = (0, 0)
    }

    /// Of what commands and reports of activities make grow outside the history.
    var openByteCount: Int { activities.byteCount + timers.byteCount + outboxByteCount }

    /// Of its objects, and the tables of the cache that it needs. Measured.
    static let memoryByteCountMin = 2_000

    package var memoryByteCount: Int {
        let parts = byteCount - history.byteCount - 8 * Int(history.count)
        return Self.memoryByteCountMin + parts + 2 * (activities.byteCount + timers.byteCount)
            + history.memoryByteCount + (function?.byteCount ?? 0)
    }

    func refreshByteCount() {
        var count = 600 + history.byteCount + 8 * Int(history.count) + requestByteCount + openByteCount
        count += state.bufferedEvents.count * 100 + bufferedByteCount
        count += state.signalRequestIDs.count * 60 + state.children.count * 200
        for place in state.updates.indices { count += state.updates[place].byteCount }
        // Only entries of level 7 add to these.
        if !state.signalMilliseconds.isEmpty { count += signalIDByteCount }
        count += state.attachedRequests.count * 100 + state.resetPoints.count * 200 + state.pauses.count * 300
        if state.trouble != nil { count += 2 * Trouble.messageByteCountMax }
        for operation in state.operations { count += operation.byteCount }
        for callback in state.callbacks { count += 500 + Int(callback.byteCount) }
        count += state.lingeringAttempts.count * 300
        for activity in state.abandonedActivities { count += activity.byteCount }
        if kind == .activity { count += standaloneActivity.byteCount }
        if kind == .operation { count += standaloneOperation.byteCount }
        byteCount = count
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    var byteCount: Int {
        let names = workflowID.utf8.count + (workflowType?.name.utf8.count ?? 0)
        return names + input.count + header.count + listedByteCount + userMetadata.count
    }

    /// Of the memo and the search attributes, which lists show.
    var listedByteCount: Int {
        var count = 0
        for (key, value) in memo?.fields ?? [:] { count += key.utf8.count + value.count }
        return count + (searchAttributes?.byteCount ?? 0)
    }
}
