import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralProtobuf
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
    /// The id of an activity or a child, the service of a Nexus operation, or the idempotency key of a Swift step.
    let key: String
    let eventID: Int64
    /// The `WorkflowTaskCompleted` event of the task that began it. In a Swift run, its own event.
    let taskID: Int64
    /// The first event by which the step is known to have begun. Local activities and Swift steps are recorded only when they end.
    var begunID: Int64
    var startedID: Int64?
    var cancelRequestID = Int64.max
    var endID = Int64.max
    /// A cancelled step has ended, and is unfinished.
    var outcome = Outcome.unfinished
    var failure: FailureChain?
    /// The step may have had its effect, although no worker has reported its result.
    var isInDoubt = false
    /// False for a single attempt, and for a step that counts as one.
    var allowsRetries = true
    var wasRetried = false
    /// A run before a repair or a reset may have made attempts, of which this one knows nothing.
    var hadEarlierRun = false
    /// Its code or its namespace has asked that only an operator gives it further attempts.
    var choosesPause = false
    /// The step, its retry policy or an operator has declared the failure final.
    var isFinalFailure = false
    /// It has said that it has not acted. After any other failure, only the answer may have been lost.
    var wasRefused = false
    /// An operator has ended its pause by a failure, which says nothing of its effect.
    var wasGivenUp = false
    /// Of a compensation: the `key` of its step or call. Empty: the SDK could not tell.
    var undoneKey = ""
    /// The code has said that the step only reads.
    var isReadOnly = false
    /// What the code calls a call, an item or a batch, whose `name` is only a type. Empty for other steps.
    var ownTitle = ""
    /// The id that the code of a function has given to the step. Empty: it has none.
    var givenID = ""
    /// No second run can start this child.
    var hasSingleUseID = false
    /// An operator had paused the activity when its run ended.
    var isPaused = false
    var progress = ActivityPart.Progress.nothing
    /// The first run of a child that has started.
    var child: Temporal.WorkflowExecution?
    var isSwiftChild = false
    /// The child is a call of an object. A second start joins it.
    var isCall = false
    /// A second start of the child joins it, and so gets its first outcome.
    var mayJoin = false
    /// A saga has made the call to undo an earlier one.
    var isUndoingCall = false
    /// A Swift saga has run it as a compensation, which need not be bound to a step.
    var isUndoingStep = false
    /// The parent is a durable function, so a new start of this child gets the same idempotency keys.
    var inheritsKeys = false
    /// By which the handler of a Nexus operation reports its result.
    var requestID = ""
    /// The end of its parent asks this child to cancel itself.
    var isCancelledByEnd = false

    var title: String {
        isCall ? "call '\(key.shortened(to: 200))'" : "\(kind.rawValue) \(name.shortened(to: 100))"
    }
    /// Its code has made the failure final, and not an SDK on behalf of a service that has refused it.
    var hasFailedOnPurpose: Bool { isFinalFailure && failure?.isImposed != true }
    var hasEnded: Bool { endID != .max }
    /// The step of `ctx.now()` has no effect.
    var isClock: Bool { isOfFunction && name == "now" }
    /// The SDK's own signals, such as those of a map, reach nobody outside of the family.
    var hasNoEffect: Bool { isClock || isReadOnly || kind == .signal && name.hasPrefix(SDKName.reservedPrefix) }
    /// A child is judged by its own steps.
    var mayHaveActed: Bool {
        (hasEnded || isInDoubt) && !wasRefused && kind != .child && kind != .cancellation && !isClock && !isReadOnly
    }
    /// How the attempt has ended does not matter, because even a final error may come after the effect. Only activities are
    /// recorded before they begin.
    var isBegunSingleAttempt: Bool {
        !allowsRetries && !isClock && (kind != .activity || startedID != nil || isInDoubt)
    }
    /// Durable functions give their steps such ids, from which the idempotency keys follow.
    var isOfFunction: Bool { kind == .activity && key.includes("#") }
    /// Equal for two steps with one idempotency key. After a reset, a place may belong to a step with another id.
    var identity: UTF8Key {
        let numberByteCount = key.utf8.reversed().prefix { $0 != UInt8(ascii: "#") }.count
        return UTF8Key(
            givenID.isEmpty ? key : "\(String(decoding: key.utf8.dropLast(numberByteCount), as: UTF8.self))\n\(givenID)"
        )
    }
    var isCompensation: Bool {
        !undoneKey.isEmpty || isUndoingCall || isUndoingStep || isOfFunction && key.hasPrefix("undo ")
    }
    /// The events that a history must lack for the step to get another outcome. A child stays, and is repaired itself.
    var outcomeIDs: [Int64] { hasEnded ? [startedID, endID].compactMap { $0 } : [] }
}

/// The steps of a history.
struct RunSteps {
    /// In the order of their first events.
    private(set) var all: [RunStep] = []
    /// The Swift steps that have paused, and have no event yet.
    private(set) var paused: [RunStep] = []
    private(set) var timeline = RunTimeline()
    /// The markers of patches and versions, with the start of their details.
    private(set) var patches: [(text: String, eventID: Int64)] = []
    /// The local activities are those of an SDK that is built on Temporal's core, such as Python's or TypeScript's.
    private(set) var hasCoreMarkers = false
    private(set) var isOfFunction = false
    /// The run is a call that has changed the state of its object.
    private(set) var changesState = false
    /// The run that this one continues as new, or retries.
    private(set) var predecessorID: String?
    var hasPredecessor: Bool { predecessorID != nil }
    /// The code of its predecessor has done a part of its work.
    private(set) var continuesWork = false
    /// The run of which a reset or a repair has made this one.
    private(set) var baseRunID: String?
    /// The code has failed the workflow, and has said that a retry would not help.
    private(set) var hasFinalFailure: Bool
    let hasTimedOut: Bool
    private let namespaceChoice: OnMaxAttempts?
    /// The last event that marks a repair or a reset.
    private var resetID: Int64 = 0
    private var indexes: [Int64: Int] = [:]

    /// Precondition: the history is whole.
    init(of run: Execution, in scope: SearchScope? = nil) {
        namespaceChoice = scope?.pausesSteps == true ? .pause : nil
        hasTimedOut = run.state.status == .timedOut
        hasFinalFailure = run.state.function?.hasFinalFailure == true
        let keys = run.function.map(StepKeys.init)
        for id in stride(from: 1, through: run.history.count, by: 1) {
            guard let whole = run.history.event(id), let event = whole.attributes else { continue }
            let record = run.isSwiftWorkflow ? whole.checkpoint : nil
            timeline.read(whole, id, record)
            if let record, record.kind == .step { read(step: record, key: keys?[record] ?? "", id) }
            readBeginning(event, id)
            readProgress(event, id)
            if case .startChildWorkflowExecutionFailedEventAttributes(let failed) = event,
                run.swift.isRefusedJoin(failed)
            {
                forget(failed.initiatedEventID)
            }
            if let record, let begunID = timeline.firstEvent(afterBeginningOf: record.position) {
                change(id) { $0.begunID = min($0.begunID, begunID) }
            }
        }
        // These wait for the end of a workflow task.
        for event in run.state.bufferedEvents { timeline.read(event, run.history.nextEventID, nil) }
        for case .childWorkflowExecutionStartedEventAttributes(let start) in run.outbox.lateAnswers {
            change(start.initiatedEventID) { $0.child = start.workflowExecution }
        }
        readAttempts(of: run, isRewound: run.id.index < scope?.rewoundIndex ?? 0)
        if scope?.injectedBugs.contains(.repeatsSingleAttempts) == true {
            for index in all.indices { all[index].allowsRetries = true }
        }
        // Of the announced ones, only single attempts are more than any running step.
        let pauses = Dictionary(run.swift.unfinishedPauses.map { ($0.position, $0) }) { first, _ in first }
        paused = run.swift.openSteps.compactMap { open in
            let (pause, call) = (pauses[open.position], open.view.call)
            guard pause != nil || open.attempt > 0 && call.traits.contains(.runsOnce) else { return nil }
            return RunStep(
                kind: .step, name: open.name, key: keys?[open.position, number: call.keyNumber] ?? "", eventID: .max,
                taskID: .max, begunID: .max, isInDoubt: true, allowsRetries: pause?.step?.isSingleAttempt == false,
                undoneKey: pause?.undoneKey ?? "", isUndoingStep: call.traits.contains(.isCompensation))
        }
    }

    /// The history says which steps are undone.
    var recordsCompensations: Bool { isOfFunction || (all + paused).contains(where: \.isCompensation) }

    subscript(eventID: Int64) -> RunStep? { indexes[eventID].map { all[$0] } }

    func begun(from first: Int64, before end: Int64 = .max) -> [RunStep] {
        all.filter { $0.eventID >= first && $0.eventID < end }
    }

    func open(at eventID: Int64) -> [RunStep] { all.filter { $0.eventID < eventID && $0.endID >= eventID } }

    /// The history has nothing about the attempts of an activity until it ends, and never its heartbeat details.
    /// - Parameter isRewound: a restore may have lost the start of an attempt.
    private mutating func readAttempts(of run: Execution, isRewound: Bool) {
        for index in all.indices where all[index].kind == .activity && all[index].outcome != .completed {
            all[index].progress = run.activities.progress(ofFailed: all[index].eventID, endID: all[index].endID)
            if !all[index].hasEnded { all[index].isInDoubt = true }
            // The step of a function has its former key even if the code has begun it again.
            all[index].hadEarlierRun = all[index].eventID < resetID || resetID > 0 && all[index].isOfFunction
            // Neither the step of a function nor one that no worker has had can have heartbeat details.
            if all[index].isOfFunction || all[index].startedID == nil && !all[index].isInDoubt {
                all[index].progress = .nothing
            }
        }
        for activity in run.activities.unfinished {
            change(activity.scheduledEventID) {
                $0.isPaused = activity.pause != nil
                if activity.isSingleAttempt { $0.allowsRetries = false }
                // In an open run, a single attempt can begin before the reset takes effect.
                $0.isInDoubt =
                    activity.isStarted || activity.attempt > 1 || activity.isExhausted
                    || !$0.allowsRetries && (run.isRunning || isRewound)
                $0.progress = activity.heartbeatDetails.isEmpty ? .nothing : .kept
            }
        }
    }

    private mutating func read(step record: HistoryEvent, key: String, _ id: Int64) {
        add(.step, record.key, key, id)
        end(id, record.failure.isEmpty ? .completed : .failed, id, Temporal.Failure(message: record.failure).encoded())
        change(id) {
            // Its failure is only a text, which may be that of a timeout.
            $0.isInDoubt = !record.failure.isEmpty
            $0.isFinalFailure = record.isFinal
            $0.undoneKey = record.undoneKey
            $0.isUndoingStep = record.call.traits.contains(.isCompensation)
            $0.isReadOnly = record.call.traits.contains(.isReadOnly)
            $0.wasGivenUp = record.isFinal && record.hasUsedUpAttempts
            // Runs of earlier releases mark only the single attempts that pause.
            $0.allowsRetries =
                !record.call.traits.contains(.runsOnce) && !(record.hasUsedUpAttempts && record.attempt == 1)
        }
        joinAdjacentFailure(id)
    }

    /// Steps that are recorded only at their ends have run in parallel if they fail one after the other in the same way.
    private mutating func joinAdjacentFailure(_ id: Int64) {
        guard let step = self[id], let other = self[id - 1], step.outcome == .failed, other.outcome == .failed,
            other.kind == step.kind, other.name == step.name, other.failure?.pattern == step.failure?.pattern
        else { return }
        change(id) { $0.begunID = other.begunID }
    }

    private mutating func readBeginning(_ event: EventAttributes, _ id: Int64) {
        switch event {
        case .activityTaskScheduledEventAttributes(let step):
            add(.activity, step.activityType.name, step.activityID, id)
            let choice = step.retryPolicy?.onMaxAttempts ?? namespaceChoice
            change(id) {
                $0.allowsRetries = step.retryPolicy.map { $0.maximumAttempts != 1 } ?? false
                $0.choosesPause = choice == .pause
                $0.isReadOnly = step.retryPolicy?.nonRetryableErrorTypes.contains(SDKName.readOnlyEntry) == true
                guard $0.isOfFunction else { return }
                let ticket = (try? Temporal.Payloads(decoding: step.input))?.payloads.first
                $0.givenID = String(decoding: ticket?.metadata[SDKName.stepIDKey] ?? [], as: UTF8.self)
                guard $0.isCompensation else { return }
                $0.undoneKey = String(decoding: ticket?.metadata[SDKName.undoesKey] ?? [], as: UTF8.self)
            }
        case .startChildWorkflowExecutionInitiatedEventAttributes(let step):
            add(.child, step.workflowType.name, step.workflowID, id)
            let (title, isOfFunction) = (RunTitle(step), isOfFunction)
            let undoneKey = step.undoneEventID.flatMap { self[$0] }?.key ?? HeaderFields(step.header).undoneCallID
            change(id) {
                $0.ownTitle = title.isOrdinary ? "" : title.isBatch ? title.name : title.text
                $0.isSwiftChild = step.taskQueue?.name == Execution.functionQueue
                $0.isCancelledByEnd = step.parentClosePolicy == .requestCancel
                $0.isCall = ObjectID.isCall(step.workflowID, type: step.workflowType.name)
                $0.isUndoingCall = $0.isCall && CallerPart.isCompensation(control: step.control)
                if $0.isUndoingCall { $0.undoneKey = undoneKey ?? "" }
                guard !$0.isCall else { return }
                $0.inheritsKeys =
                    HeaderFields(step.header)[HeaderFields.keysName] != nil && (isOfFunction || !$0.isSwiftChild)
                $0.mayJoin = JoinHeader(in: step.header) == .allowed
                $0.hasSingleUseID = step.workflowIDReusePolicy == .rejectDuplicate && !$0.mayJoin
            }
        case .nexusOperationScheduledEventAttributes(let step):
            add(.operation, step.operation, step.service, id)
            change(id) { $0.requestID = step.requestID }
        case .signalExternalWorkflowExecutionInitiatedEventAttributes(let step): add(.signal, step.signalName, "", id)
        case .requestCancelExternalWorkflowExecutionInitiatedEventAttributes(let step):
            add(.cancellation, step.workflowExecution?.workflowID ?? "", "", id)
        case .markerRecordedEventAttributes(let marker): read(marker, id)
        case .workflowExecutionStartedEventAttributes(let start):
            predecessorID = start.continuedExecutionRunID.isEmpty ? nil : start.continuedExecutionRunID
            continuesWork = hasPredecessor && start.initiator != .retry && start.initiator != .cronSchedule
        // Field 3 of `WorkflowTaskCompletedMetadata` is the name of the SDK.
        case .workflowTaskCompletedEventAttributes(let task) where !isOfFunction:
            isOfFunction = NumberedFields(task.sdkMetadata[...]).text(3).hasPrefix(SDKName.sdkPrefix)
        case .workflowTaskFailedEventAttributes(let task) where task.cause == .resetWorkflow:
            baseRunID = task.baseRunID
            resetID = id
        case .workflowExecutionFailedEventAttributes(let end):
            let failure = FailureChain(end.failure)
            hasFinalFailure = hasFinalFailure || (isOfFunction ? !failure.isImposed : failure.isFinal)
        default: return
        }
    }

    private mutating func read(_ marker: Temporal.MarkerRecordedEventAttributes, _ id: Int64) {
        func text(_ key: String) -> String {
            let data = (try? Temporal.Payloads(decoding: marker.details[key] ?? []))?.payloads.first?.data ?? []
            return String(decoding: data.prefix(1_000), as: UTF8.self)
        }
        switch marker.markerName {
        case SDKName.stateName: changesState = true
        case "core_patch", "Version": patches.append((marker.details.keys.ordered().map(text).joined(), id))
        case "core_local_activity", "LocalActivity":
            // The core, Go's SDK and Java's SDK each record the type in their own way.
            let names = [("data", "\"activity_type\":\""), ("data", "\"ActivityType\":\""), ("type", "\"")]
                .compactMap { text($0.0).text(after: $0.1, upTo: "\"") }
            add(.localActivity, names.first ?? "(unnamed)", "", id)
            end(id, marker.failure.isEmpty ? .completed : .failed, id, marker.failure)
            // A marker has no retry policy, so only a later attempt shows that there are retries.
            let attempts = ["\"attempt\":", "\"Attempt\":"].compactMap { text("data").text(after: $0, upTo: ",}") }
            change(id) {
                $0.isInDoubt = $0.failure?.cause.hasSuffix(Wait.timeout) == true
                $0.allowsRetries = attempts.contains { Int($0) ?? 0 > 1 }
            }
            joinAdjacentFailure(id)
            hasCoreMarkers = marker.markerName == "core_local_activity"
        default: return
        }
    }

    private mutating func readProgress(_ event: EventAttributes, _ id: Int64) {
        switch event {
        case .activityTaskStartedEventAttributes(let step):
            change(step.scheduledEventID) { ($0.startedID, $0.wasRetried) = (id, step.attempt > 1) }
        case .nexusOperationStartedEventAttributes(let step): change(step.scheduledEventID) { $0.startedID = id }
        case .childWorkflowExecutionStartedEventAttributes(let step):
            change(step.initiatedEventID) { $0.child = step.workflowExecution }
        case .activityTaskCancelRequestedEventAttributes(let step):
            change(step.scheduledEventID) { $0.cancelRequestID = id }
        case .nexusOperationCancelRequestedEventAttributes(let step):
            change(step.scheduledEventID) { $0.cancelRequestID = id }
        case .activityTaskFailedEventAttributes(let step):
            end(step.scheduledEventID, .failed, id, step.failure)
            change(step.scheduledEventID) {
                $0.isFinalFailure =
                    step.retryState == .nonRetryableFailure && $0.failure?.cause != FailureChain.misuseType
                $0.wasRefused = $0.isFinalFailure && !$0.wasRetried && $0.failure?.isFinal == true
                $0.wasGivenUp = $0.isFinalFailure && $0.choosesPause && $0.failure?.isFinal != true
                // Its worker has stopped the body, or an operator has failed it after a timeout.
                $0.isInDoubt = $0.failure?.isInterruption == true
                // An operator has left it one attempt, or its result is lost.
                let hadOneAttempt = step.retryState == .maximumAttemptsReached && !$0.wasRetried
                if hadOneAttempt || $0.failure?.cause == StepPause.unstorableType { $0.allowsRetries = false }
            }
        case .activityTaskTimedOutEventAttributes(let step):
            end(step.scheduledEventID, .failed, id, step.failure)
            // Between two attempts there is no event of a start, and the timeout has the last failure as its cause.
            let hadAttempt = Temporal.Failure(reading: step.failure)?.cause.isEmpty == false
            change(step.scheduledEventID) { $0.isInDoubt = hadAttempt || $0.startedID != nil }
        case .activityTaskCanceledEventAttributes(let step):
            end(step.scheduledEventID, .unfinished, id)
            // Between two attempts and in a pause, a cancellation leaves no event of a start.
            change(step.scheduledEventID) { $0.isInDoubt = true }
        case .nexusOperationFailedEventAttributes(let step): end(step.scheduledEventID, .failed, id, step.failure)
        case .nexusOperationTimedOutEventAttributes(let step):
            end(step.scheduledEventID, .failed, id, step.failure)
            change(step.scheduledEventID) { $0.isInDoubt = true }
        case .nexusOperationCanceledEventAttributes(let step):
            end(step.scheduledEventID, .unfinished, id)
            change(step.scheduledEventID) { $0.isInDoubt = true }
        case .childWorkflowExecutionFailedEventAttributes(let step):
            end(step.initiatedEventID, .failed, id, step.failure)
        case .childWorkflowExecutionTimedOutEventAttributes, .childWorkflowExecutionTerminatedEventAttributes,
            .startChildWorkflowExecutionFailedEventAttributes, .signalExternalWorkflowExecutionFailedEventAttributes,
            .requestCancelExternalWorkflowExecutionFailedEventAttributes:
            end(event.reportedStep, .failed, id)
            change(event.reportedStep ?? 0) { $0.wasRefused = $0.kind == .signal }
        case .childWorkflowExecutionCanceledEventAttributes: end(event.reportedStep, .unfinished, id)
        case .nexusOperationCancelRequestCompletedEventAttributes, .nexusOperationCancelRequestFailedEventAttributes:
            return
        default: end(event.reportedStep, .completed, id)
        }
    }

    private mutating func add(_ kind: RunStep.Kind, _ name: String, _ key: String, _ id: Int64) {
        indexes[id] = all.count
        let taskID = timeline.tasks.last?.eventID ?? id
        all.append(RunStep(kind: kind, name: name, key: key, eventID: id, taskID: taskID, begunID: id))
    }

    /// The code has never heard of this step's end, and makes the call again.
    private mutating func forget(_ eventID: Int64) {
        guard let index = indexes.removeValue(forKey: eventID) else { return }
        all.remove(at: index)
        for later in index..<all.count { indexes[all[later].eventID] = later }
    }

    private mutating func change(_ eventID: Int64, _ body: (inout RunStep) -> Void) {
        if let index = indexes[eventID] { body(&all[index]) }
    }

    private mutating func end(_ eventID: Int64?, _ outcome: RunStep.Outcome, _ id: Int64, _ failure: [UInt8] = []) {
        change(eventID ?? 0) { step in
            (step.outcome, step.endID) = (outcome, id)
            if !failure.isEmpty { step.failure = FailureChain(failure) }
            step.isFinalFailure = step.failure.map { $0.isFinal && !$0.isImposed } == true
        }
    }
}

extension Temporal.StartChildWorkflowExecutionInitiatedEventAttributes {
    /// Of a compensating call: the event that has started the call which it undoes. Nil: it is bound to none.
    var undoneEventID: Int64? {
        HeaderFields(header)[SDKName.undoesHeader].flatMap { Int64($0) }
    }
}
