import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages

/// One run: its identity, its stored state and its history. Its `RunPart`s have the rules of the features.
public final class Execution {
    public let id: RunID
    /// Swift code inside a node executes the run, and no worker.
    public let isSwiftWorkflow: Bool
    package let kind: RunKind
    /// The stored state, without the open activities and timers. `wholeState` has those, too.
    public internal(set) var state: ExecutionState
    public internal(set) var history = EventLog()
    /// The estimated size of the state and the whole history.
    private(set) var byteCount = 0
    /// The run as the runtimes of nodes know it; nil when workers execute it. An ended one is without its records.
    public internal(set) var function: WorkflowRun?
    /// The run that begins in the same entry in which this one has ended.
    var successor: Successor?
    /// The run has completed with unread signals in this entry, and their stored starts may begin another one.
    var mayPassStarts = false
    /// The engine's totals count the run as ended.
    var isCountedAsClosed = false
    /// The run is a stray that the engine's totals no longer count.
    var isDropped = false
    /// The deadline that the engine's heap has for this run.
    var knownDeadline: Int64?
    /// The number of events that the store has, or has been given.
    var storedEventCount: Int64 = 0
    /// The part of the history that `Namespace.storedByteCount` includes.
    var countedHistoryByteCount = 0
    var cached = RunCache.Entry()
    /// The last entry that has changed the run since it came into memory.
    package internal(set) var changedIndex: LogIndex = 0
    /// Cached from the state of `hold`.
    package internal(set) var isHeld = false
    /// Below level 7: entries no longer find the run.
    var isForgotten = false
    /// The run was read from cold storage.
    package internal(set) var isExported = false
    /// Nil outside a machine, and when the namespace has been deleted before the run was fetched.
    package internal(set) var namespace: Namespace?
    /// Cached size of the payloads of the buffered events.
    private(set) var bufferedByteCount = 0
    /// Cached size of the start request.
    private var requestByteCount = 0
    // Some parts keep values beside the stored state.
    var activityMemory = ActivityPart.Memory()
    var timerMemory = PendingList<PendingTimer>()
    var signalMemory = SignalPart.Memory()
    var outboxMemory = OutboxPart.Memory()
    var operationMemory = OperationPart.Memory()
    var slotMemory = SlotPart.Memory()
    var versionMemory = VersionPart.Memory()
    var callMemory = CallPart.Memory()
    var swiftMemory = SwiftPart.Memory()
    /// The `Rebuild.flaw` of the reset that has made the run.
    var resetMemory: String?
    package lazy var workflowHash = StableHash.workflow(
        state.request.workflowID, in: namespaceName, hasObjects: namespace?.hasObjects ?? call.isOne)

    init(id: RunID, state: consuming ExecutionState) {
        self.id = id
        isSwiftWorkflow = state.function != nil
        kind = state.kind
        self.state = state
        reduceParts((), Parts.Load())
        requestByteCount = request.byteCount
        for event in self.state.bufferedEvents { bufferedByteCount += event.attributes?.payloadByteCount ?? 0 }
    }

    /// The state as the store keeps it.
    public var wholeState: ExecutionState {
        if activities.isEmpty, timers.isEmpty { return state }
        var whole = state
        activities.store(in: &whole)
        timers.store(in: &whole)
        return whole
    }

    public var namespaceName: String { namespace?.name ?? defaultNamespace }
    package var namespaceID: String { namespace?.record.id ?? "" }
    var attributeTypes: SearchAttributeTypes { namespace?.record.searchAttributes ?? [:] }

    public var request: Temporal.StartWorkflowExecutionRequest { state.request }
    public var isRunning: Bool { if case .running = state.status { true } else { false } }
    public var execution: Temporal.WorkflowExecution { .init(workflowID: request.workflowID, runID: state.runID) }

    // MARK: - Events

    /// Adds an event that does not wait for the end of a workflow task. Returns its id.
    @discardableResult
    func append(
        _ attributes: EventAttributes, _ change: borrowing Change, userMetadata: [UInt8] = [], links: [[UInt8]] = []
    ) -> Int64 {
        add(
            noted(attributes, change), at: change.now, index: taskID(change), userMetadata: userMetadata, links: links,
            by: change.principal)
    }

    /// Takes note of an event that enters the history now, and completes it.
    private func noted(_ attributes: EventAttributes, _ change: borrowing Change) -> EventAttributes {
        guard change.rules.fillsAllFields else { return attributes }
        ExternalPayloads(run: self).count(in: attributes)
        chosenIDs.note(attributes, id: history.nextEventID, change.rules)
        return attributes.naming(namespaceID)
    }

    /// Adds events of the outside world, at once or once the workflow task that is out has ended, and has a worker look at them.
    /// - Parameter firstTime: of the first event, if it has happened before this entry.
    func record(
        _ events: [EventAttributes], firstTime: Temporal.Timestamp? = nil, links: [[UInt8]] = [],
        needsWorker: Bool = true, _ change: inout Change
    ) {
        var time = firstTime
        if workflowTask.isStarted, !change.injectedBugs.contains(.appendsDuringTasks) {
            for attributes in events { buffer(attributes, time: time.take(), links: links, change) }
            if isBufferOverfull(change.rules) { workflowTask.interrupt(&change) }
            return
        }
        let isTransient = workflowTask.dropIfTransient()
        var startedIDs = StartedEventIDs()
        for attributes in events { appendLinked(attributes, &startedIDs, change, time: time.take(), links: links) }
        if isSwiftWorkflow, events.contains(where: \.isMessage) { swift.cancelWaitTimers(change) }
        if needsWorker || isTransient { workflowTask.schedule(&change) }
    }

    func record(_ event: EventAttributes, links: [[UInt8]] = [], needsWorker: Bool = true, _ change: inout Change) {
        record([event], links: links, needsWorker: needsWorker, &change)
    }

    /// The event enters the history after the commands of the workflow task.
    func buffer(
        _ attributes: EventAttributes, time: Temporal.Timestamp? = nil, links: [[UInt8]] = [],
        _ change: borrowing Change
    ) {
        state.bufferedEvents.append(
            Temporal.HistoryEvent(
                eventTime: time ?? Temporal.Timestamp(milliseconds: change.now), eventType: attributes.eventType,
                links: links, principal: change.principal,
                attributes: attributes))
        bufferedByteCount += attributes.payloadByteCount
    }

    /// Adds the buffered events to the history, the ends of activities and children last. Returns whether there were any.
    func flushBufferedEvents(_ change: borrowing Change) -> Bool {
        let events = state.bufferedEvents
        guard !events.isEmpty else { return false }
        state.bufferedEvents = []
        bufferedByteCount = 0
        var startedIDs = StartedEventIDs()
        for event in events where event.attributes?.isEnd == false { append(buffered: event, &startedIDs, change) }
        for event in events where event.attributes?.isEnd == true { append(buffered: event, &startedIDs, change) }
        return true
    }

    private func append(
        buffered event: Temporal.HistoryEvent, _ startedIDs: inout StartedEventIDs, _ change: borrowing Change
    ) {
        guard let attributes = event.attributes else { return }
        appendLinked(attributes, &startedIDs, change, time: event.eventTime, links: event.links, by: event.principal)
    }

    /// The end of an activity or a child names the event of its start, whose id is known only now.
    /// - Parameter principal: of a buffered event, which an earlier entry has caused.
    func appendLinked(
        _ attributes: EventAttributes, _ startedIDs: inout StartedEventIDs, _ change: borrowing Change,
        time: Temporal.Timestamp? = nil, links: [[UInt8]] = [], by principal: [UInt8]? = nil
    ) {
        var attributes = noted(attributes, change)
        if let activity = attributes.endedActivity, let started = startedIDs[activity] {
            attributes.setStartedEventID(started)
        }
        if let child = attributes.endedChild.flatMap(children.remove) {
            attributes.setStartedEventID(child.startedEventID)
        }
        let eventID = add(
            attributes, at: time?.milliseconds ?? change.now, index: taskID(change), links: links,
            by: principal ?? change.principal)
        switch attributes {
        case .workflowExecutionOptionsUpdatedEventAttributes(let options):
            state.didAttach(options.attachedRequestID, eventID: eventID)
        case .activityTaskStartedEventAttributes(let started): startedIDs.insert(eventID, for: started.scheduledEventID)
        case .childWorkflowExecutionStartedEventAttributes(let started): children.didRecord(started, eventID: eventID)
        default: break
        }
    }

    /// The `task_id` of the events that the entry adds, or 0 if they have none.
    func taskID(_ change: borrowing Change) -> LogIndex {
        change.rules.numbersChanges || isSwiftWorkflow ? change.index : 0
    }

    /// - Parameter index: of the log entry that brings the event.
    func add(
        _ attributes: EventAttributes, at milliseconds: Int64, index: LogIndex, userMetadata: [UInt8] = [],
        links: [[UInt8]] = [], by principal: [UInt8] = []
    ) -> Int64 {
        history.append(
            attributes, at: milliseconds, index: index, userMetadata: userMetadata, links: links, by: principal)
        let id = history.count
        if isSwiftWorkflow {
            swift.follow(
                Temporal.HistoryEvent(
                    eventID: id, eventTime: .init(milliseconds: milliseconds), eventType: attributes.eventType,
                    taskID: Int64(index.rawValue), userMetadata: userMetadata, links: links, principal: principal,
                    attributes: attributes))
        }
        return id
    }

    // MARK: - The end

    /// The run waits for a limit or a key before its first task.
    var waitsToBegin: Bool { waitsForLimit || call.lacksKey }

    /// A second request leaves no event.
    func requestCancel(
        _ request: Temporal.RequestCancelWorkflowExecutionRequest, _ change: inout Change,
        from other: Temporal.WorkflowExecution? = nil, initiatedEventID: Int64 = 0
    ) -> ExecutionResult {
        swift.retryRefusal(change.rules)
        guard !state.isCancelRequested else {
            ending.didRepeatCancel()
            return .done
        }
        state.isCancelRequested = true
        // A Swift workflow that has not begun has nothing to undo.
        if isSwiftWorkflow, state.firstTaskMilliseconds > change.now {
            close(.canceled, .workflowExecutionCanceled(), change)
            return .done
        }
        // A blocked run ends with this entry, and needs no task.
        if !ending.isBlocked(change) { endBackoff(change) }
        record(
            .workflowExecutionCancelRequested(
                cause: request.reason, externalInitiatedEventID: initiatedEventID, externalWorkflowExecution: other,
                identity: request.identity), links: request.links, &change)
        // A run that waits for a limit or a key has not begun either. Nor has a Swift run that was paused before its time or its slot.
        let hasNotBegun =
            waitsToBegin || isSwiftWorkflow && isPaused && state.firstTaskMilliseconds > 0 && !awaitsParent
        if hasNotBegun, change.rules.cancelsWaitingRuns { close(.canceled, .workflowExecutionCanceled(), change) }
        return .done
    }

    func terminate(
        _ request: Temporal.TerminateWorkflowExecutionRequest, _ change: inout Change
    ) -> ExecutionResult {
        closeForcibly(
            .terminated,
            .workflowExecutionTerminated(reason: request.reason, details: request.details, identity: request.identity),
            links: request.links, &change)
        return .done
    }

    /// Terminates the run in the name of the server.
    func terminate(because reason: String, _ change: inout Change) {
        _ = terminate(.init(reason: reason, identity: ExecutionMachine.identity), &change)
    }

    /// The run is over; nothing of it is under way any more.
    func close(
        _ status: Temporal.WorkflowExecutionStatus, _ attributes: EventAttributes, links: [[UInt8]] = [],
        _ change: borrowing Change
    ) {
        append(attributes, change, links: links)
        children.notifyParentAndChildren(attributes)
        state.status = status
        state.closedMilliseconds = change.now
        state.closedIndex = change.index
        state.eventCount = history.count
        state.historyByteCount = Int64(history.byteCount)
        state.bufferedEvents = []
        bufferedByteCount = 0
        state.expiresMilliseconds = 0
        reportToRemoteSchedule()
        reduceParts((), Parts.Close(change: copy change))
        invariant(!isRunning && workflowTask.phase == .idle && activities.isEmpty, "an ended run has no task")
    }

    /// Ends the run from outside. A workflow task that is out ends with it.
    func closeForcibly(
        _ status: Temporal.WorkflowExecutionStatus, _ attributes: EventAttributes, links: [[UInt8]] = [],
        _ change: inout Change
    ) {
        workflowTask.closeForcibly(change)
        _ = flushBufferedEvents(change)
        close(status, attributes, links: links, change)
    }

    /// Events in the history of a Temporal workflow. Beyond this, it is terminated, and a function stalls.
    static let eventCountMax: Int64 = 51_200
    /// The history of a Temporal workflow. Beyond this, it is terminated, and a function stalls.
    static let historyByteCountMax = 50 << 20
    /// Events that arrive during a workflow task. Beyond this, the task fails and is repeated.
    static let bufferedEventCountMax = 100
    /// Payloads of the events that arrive during a workflow task. Beyond this, the task fails and is repeated.
    static let bufferedByteCountMax = 2 << 20
    /// The same for a durable function. Each of the steps and children that the SDKs keep open adds up to 2 events.
    static let functionBufferedEventCountMax = 4_096
    /// The payloads of these events.
    static let functionBufferedByteCountMax = 16 << 20

    private func isBufferOverfull(_ rules: Rules) -> Bool {
        let isWide = rules.buffersFanOuts && sdk.isOfFunction
        return state.bufferedEvents.count > (isWide ? Self.functionBufferedEventCountMax : Self.bufferedEventCountMax)
            || bufferedByteCount > (isWide ? Self.functionBufferedByteCountMax : Self.bufferedByteCountMax)
    }

    func endIfTooLong(_ change: inout Change) {
        let limits = keptLimits
        // Functions have limits for what they record. Only signals of other workflows can go far beyond them.
        let isTooLong =
            isSwiftWorkflow
            ? history.byteCount >= 2 * change.limits.historyByteCountPerRunMax
            : history.count >= limits.eventCount || history.byteCount >= limits.historyByteCount
        guard isTooLong, !room.stalls(change.rules) else { return }
        if swift.stallsWhenTooLong { return swift.stallForLength(change) }
        let exceeded = isSwiftWorkflow || history.byteCount >= limits.historyByteCount ? "size" : "count"
        let reason = "Workflow history \(change.rules.fillsAllFields ? exceeded : "size / count") exceeds limit."
        terminate(because: reason, &change)
    }

    // MARK: - Figures

    func didChangeRequest() { requestByteCount = request.byteCount }

    /// The size of the state that commands and reports of activities can grow outside the history.
    var openByteCount: Int { activities.openByteCount + timers.byteCount + outbox.byteCount }

    /// The measured memory of a run's objects, and of its entries in the tables of the cache.
    static let memoryByteCountMin = 2_000

    package var memoryByteCount: Int {
        let parts = byteCount - history.byteCount - 8 * Int(history.count)
        return Self.memoryByteCountMin + parts + 2 * (activities.openByteCount + timers.byteCount)
            + history.memoryByteCount + (function?.byteCount ?? 0)
    }

    func refreshByteCount() {
        var count = 600 + history.byteCount + 8 * Int(history.count) + requestByteCount
        count += (state.bufferedEvents.count + state.attachedRequests.count) * 100 + bufferedByteCount
        byteCount = reduceParts(count, Parts.ByteCount())
    }

    /// What a run keeps for its open activities, timers and messages. Commands and heartbeats beyond it are refused.
    /// Failures of attempts may add 4 KiB for each activity.
    static let openByteCountMax = 16 << 20

    /// A run from before `Rules.boundsState` may be beyond the limit already, and continues as long as it does not grow.
    func hasRoom(for byteCount: Int, _ change: borrowing Change) -> Bool {
        byteCount <= 0 || !change.rules.boundsState || openByteCount + byteCount <= Self.openByteCountMax
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    var byteCount: Int {
        let names = workflowID.utf8.count + (workflowType?.name.utf8.count ?? 0)
        return names + input.count + header.count + listedByteCount + userMetadata.count
    }

    /// The size of the memo and the search attributes, which lists show.
    var listedByteCount: Int {
        var count = 0
        for (key, value) in memo?.fields ?? [:] { count += key.utf8.count + value.count }
        return count + (searchAttributes?.byteCount ?? 0)
    }
}

extension ExecutionState {
    /// An ended run stays in the store as long as this holds, also when it has expired or was deleted.
    package var hasWorkAfterEnd: Bool { owesWork || isRetainedCall || kind == .object && hold != nil }
    /// Other runs, callers or limits still wait for something of the run.
    var owesWork: Bool { hasUndeliveredMessages || hasOpenCalls || keepsSlots }
}
