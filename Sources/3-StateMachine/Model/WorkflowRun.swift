import RaftoralBase
import RaftoralCoreMessages

/// What a place in a run's history holds.
public enum HistoryEventKind: UInt8, Sendable, CaseIterable, CustomStringConvertible {
    case step = 0
    case sideEffect = 1
    case variable = 2
    case timer = 3
    case signal = 4
    /// Of an SDK worker.
    case activity = 5
    case child = 6
    case update = 7
    /// To an update.
    case answer = 8
    /// Of a child whose end the function does not wait for.
    case childStart = 9
    /// To another workflow.
    case sentSignal = 10
    /// A request to cancel another workflow.
    case sentCancellation = 11

    public init(_ kind: CheckpointKind) {
        switch kind {
        case .step: self = .step
        case .sideEffect: self = .sideEffect
        case .variable: self = .variable
        case .answer: self = .answer
        }
    }

    /// A wait for what others send.
    package var isMessage: Bool { self == .signal || self == .update }

    public var description: String {
        switch self {
        case .step: "step"
        case .sideEffect: "side_effect"
        case .variable: "variable"
        case .timer: "timer"
        case .signal: "signal"
        case .activity: "activity"
        case .child: "child"
        case .update: "update"
        case .answer: "answer"
        case .childStart: "child_start"
        case .sentSignal: "sent_signal"
        case .sentCancellation: "sent_cancellation"
        }
    }
}

/// One place of a run's history. Once it is not pending it never changes.
public struct HistoryEvent: Equatable, Sendable {
    public var position: UInt32
    public var kind: HistoryEventKind
    public var key: String
    /// Nil for timers, and for signals that did not come in time. Beside a failure: the error itself, where its type is known.
    public var value: Payload?
    /// Empty unless the step failed for good.
    public var failure: String
    public var attempt: UInt32
    /// Of the owner that recorded it or started the timer.
    public var epoch: Epoch
    /// The log entry that recorded it; of a timer, the entry that fired it once it has fired.
    public var index: LogIndex
    public var timeMilliseconds: Int64
    /// Timers only.
    public var fireAtMilliseconds: Int64
    /// What the function waits for has not come: the timer's time, the signal, or the end of what it has others do.
    public var isPending: Bool
    /// The positions that the code had reached when this step failed. 0: not known, or it has not failed.
    package var begunCount: UInt32 = 0
    /// The step or activity has failed because it had no attempt left, and did not pause.
    package var hasUsedUpAttempts = false
    /// The step or an operator has said that a retry would not help.
    package var isFinal = false
    /// The idempotency key of the step that this compensation is bound to. Empty: it is no such compensation.
    package var undoneKey = ""
    package var call = CallMarks()
    /// Of a wait: when it began. Nil in a run whose calls have no marks.
    package var begunMilliseconds: Int64?

    public init(
        position: UInt32, kind: HistoryEventKind, key: String, value: Payload?, failure: String, attempt: UInt32,
        epoch: Epoch, index: LogIndex, timeMilliseconds: Int64, fireAtMilliseconds: Int64, isPending: Bool
    ) {
        self.position = position
        self.kind = kind
        self.key = key
        self.value = value
        self.failure = failure
        self.attempt = attempt
        self.epoch = epoch
        self.index = index
        self.timeMilliseconds = timeMilliseconds
        self.fireAtMilliseconds = fireAtMilliseconds
        self.isPending = isPending
    }

    /// Of a timer; 0 for all else.
    package var durationMilliseconds: Int64 {
        kind == .timer ? fireAtMilliseconds &- (begunMilliseconds ?? fireAtMilliseconds) : 0
    }

    /// What it counts for in the limits: its bytes, and an allowance for what is around them.
    package var byteCount: Int {
        96 + key.utf8.count + call.id.utf8.count + (value?.byteCount ?? 0) + failure.utf8.count
    }
}

extension Payload {
    package var byteCount: Int { encoding.utf8.count + data.count }
}

extension TraceContext {
    var byteCount: Int { traceparent.utf8.count + tracestate.utf8.count }
}

/// One execution of a workflow, as the machine knows it. Confined to the loop, like the machine.
public final class WorkflowRun {
    public let id: RunID
    public let workflowID: String
    public let type: String
    public let version: UInt32
    public let input: Payload
    /// Empty: none.
    public let requestID: String
    /// What the call that started it came with.
    public let trace: TraceContext?
    public let startedMilliseconds: Int64

    public package(set) var status = WorkflowStatus.running
    public package(set) var owner: NodeID
    public package(set) var ownerIncarnation: Incarnation
    public package(set) var epoch: Epoch = 1
    /// 0 while it runs.
    public package(set) var endedMilliseconds: Int64 = 0
    /// The log entry that ended it; 0 while it runs.
    public package(set) var endedIndex: LogIndex = 0
    public package(set) var result: Payload?
    /// Empty unless it failed.
    public package(set) var failure = ""
    /// Why it does not advance; empty when it does. A new owner tries again.
    public package(set) var stalled = ""
    /// In order of position. Steps that run in parallel end out of order: there may be gaps.
    public package(set) var records: [HistoryEvent] = []
    /// Records that are only in the history any more.
    private var droppedRecordCount = 0
    public var recordCount: Int { records.count + droppedRecordCount }
    /// What it counts for in the limits.
    public package(set) var byteCount: Int
    /// The run's id in Temporal's API. Empty for a run that has no history of events yet.
    package var uuid = ""
    /// The time for which a schedule has started it. 0: none has. It follows from a search attribute, so resets, continue-as-new,
    /// exports and moves keep it.
    package var scheduledMilliseconds: Int64 = 0
    /// False for a run that began below protocol level 8.
    package var hasUniqueKeys = false
    /// False for a run that began below protocol level 10, whose calls and keys follow positions.
    package var namesCalls = false
    /// False for a run that began below protocol level 11. The runtime asks `RunFormat` instead.
    package var followsContract = false
    /// False for a run that began below protocol level 12, or that a worker of such a level has had.
    package var storesAttempts = false
    /// No owner up to this one has executed the run.
    package var unexecutedEpoch: Epoch = 0
    /// Its state changes only before the run is due, or with a new epoch. Its salt changes with the first call that the run records.
    package var objects = RunObjects()
    /// By position.
    package var openSteps: [UInt32: OpenStep] = [:]
    /// Empty unless a repair or a reset has made the run.
    package var keyOrigins: [StepKeys.Origin] = []
    /// False for one whose time to begin has not come.
    package var isDue = true
    /// An operator has paused the whole run.
    package var isPaused = false
    /// Oldest first.
    package var admittedUpdates: [AdmittedUpdate] = []
    /// The entry that asks it to end; 0: none does.
    package var cancelIndex: LogIndex = 0
    package var cancelReason = ""
    /// The steps that have paused and have no record yet, by position.
    package var pauses: [UInt32: StepPause] = [:]
    var inbox = RunInbox()
    /// Hears of each position that changes, while a worker executes the run.
    weak var feed: RunFeed?
    private var progressPosition: UInt32?
    /// The last value of each variable, once the records are dropped.
    private var lastValues: [String: HistoryEvent] = [:]

    package init(_ start: Command.Start, _ context: ApplyContext) {
        id = RunID(group: context.group, index: context.index)
        workflowID = start.workflowID
        type = start.type
        version = start.version
        input = start.input
        requestID = start.requestID
        trace = start.trace
        startedMilliseconds = context.timeMilliseconds
        owner = start.owner
        ownerIncarnation = start.ownerIncarnation
        byteCount = WorkflowRun.byteCount(of: start)
    }

    package static func byteCount(of start: Command.Start) -> Int {
        256 + start.workflowID.utf8.count + start.type.utf8.count + start.input.byteCount + start.requestID.utf8.count
            + (start.trace?.byteCount ?? 0)
    }

    /// What is recorded at `position`, a pending timer included.
    public func record(at position: UInt32) -> HistoryEvent? {
        let index = index(of: position)
        return index < records.count && records[index].position == position ? records[index] : nil
    }

    /// The entry that has recorded the position. Nil: nothing is recorded there, or it is pending.
    package func completingIndex(at position: UInt32) -> LogIndex? {
        let place = index(of: position)
        guard place < records.count, records[place].position == position, !records[place].isPending else { return nil }
        return records[place].index
    }

    /// Whether there is one, a pending timer included.
    package func hasRecord(at position: UInt32) -> Bool {
        let index = index(of: position)
        return index < records.count && records[index].position == position
    }

    /// What is recorded at the place of `record`; nil when nothing is.
    package func known(_ record: HistoryEvent) throws(CommandRejection) -> HistoryEvent? {
        guard let known = self.record(at: record.position) else { return nil }
        guard known.kind == record.kind, known.key.isExactly(record.key), known.call.id.isExactly(record.call.id) else {
            throw .positionConflict(position: known.position, recordedKind: known.kind, recordedKey: known.key)
        }
        return known
    }

    /// Where in `records` the position is, or would have to be inserted.
    package func index(of position: UInt32) -> Int {
        // Nearly always the history has no gaps and the position is the next one.
        let guess = Int(position)
        if guess < records.count, records[guess].position == position { return guess }
        guard let last = records.indices.last, records[last].position >= position else { return records.count }
        var low = 0
        var high = records.count
        while low < high {
            let middle = (low + high) / 2
            if records[middle].position < position { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

// How the engine changes a run.
extension WorkflowRun {
    /// The variable by which a function reports its progress.
    package static let progressKey = "progress"

    /// Its history may continue behind a step that has no outcome any more.
    package var isRepaired: Bool { keyOrigins.contains { !$0.keepsListed } }

    /// The name of a signal or an update that the function waits for.
    package var awaitedMessage: String? { inbox.firstAwaitedName }

    /// What the function has reported last. Nil: nothing.
    package var progress: HistoryEvent? { progressPosition.flatMap { record(at: $0) } ?? lastValues[Self.progressKey] }

    /// The newest value of a variable of the run: the answer to a query of this name.
    package func published(_ name: String) -> Payload? {
        (lastValues[name] ?? records.last { $0.isValue && $0.key == name })?.value
    }

    package func insert(_ record: HistoryEvent) {
        let place = index(of: record.position)
        if place == records.count { records.append(record) } else { records.insert(record, at: place) }
        if namesCalls, record.kind != .step, record.begunMilliseconds == nil {
            records[place].begunMilliseconds = record.timeMilliseconds
        }
        byteCount += record.byteCount
        _ = feed?.unsentPositions.insert(record.position)
        switch record.kind {
        case .signal, .update:
            guard record.isPending, let value = inbox.take(record.kind, record.key, at: record.position) else { return }
            records[place].value = value
            records[place].isPending = false
        case .answer: record.answeredPosition.map { inbox.didAnswer(at: $0, by: record.position) }
        case .variable: if record.key == Self.progressKey { progressPosition = record.position }
        case .step, .sideEffect, .timer, .activity, .child, .childStart, .sentSignal, .sentCancellation: break
        }
    }

    /// Gives the signal to the position that has waited longest for one of its name, and returns that. Nil: the run keeps it.
    /// - Parameter updateID: it is an update.
    package func receive(
        _ name: String, _ value: Payload, updateID: String? = nil, index: LogIndex, timeMilliseconds: Int64
    ) -> UInt32? {
        let message = RunMessage(
            kind: updateID == nil ? .signal : .update, name: name, value: value, updateID: updateID ?? "",
            arrivalMilliseconds: timeMilliseconds)
        guard let position = inbox.receive(message) else {
            byteCount += message.byteCount
            return nil
        }
        complete(position, value, index: index, timeMilliseconds: timeMilliseconds)
        return position
    }

    /// What others have sent and the code has not received, oldest first within each name.
    /// - Parameter positions: waits that the code has given up. The cluster may have given them a message all the same.
    package func unreadMessages(at positions: [UInt32]) -> [RunMessage] {
        let waits = Set(positions).compactMap { record(at: $0) }.filter(\.kind.isMessage)
        return waits.ordered { ($0.index, $0.position) < ($1.index, $1.position) }.compactMap { wait in
            wait.value.map {
                RunMessage(
                    kind: wait.kind, name: wait.key, value: $0, updateID: inbox.openUpdate(at: wait.position) ?? "",
                    arrival: inbox.arrivals[wait.position] ?? 0)
            }
        } + inbox.messages
    }

    /// `RunMessage.arrival` of the message that the wait at this position has got.
    package func arrival(at position: UInt32) -> Int? { inbox.arrivals[position] }

    /// When the message that the wait at this position has got entered the history. 0: this copy of the run does not know.
    package func arrivalMilliseconds(at position: UInt32) -> Int64 { inbox.arrivalTimes[position] ?? 0 }

    package func waits(forUpdate name: String) -> Bool { inbox.firstWait(for: .update, name) != nil }

    package func hasValidator(forUpdate name: String) -> Bool {
        inbox.positions(waitingFor: .update, name).contains {
            record(at: $0)?.call.traits.contains(.hasValidator) == true
        }
    }

    package func answer(toUpdateAt position: UInt32) -> HistoryEvent? {
        inbox.answers[position].flatMap { record(at: $0) }
    }

    /// The id of the update that the record answers. Nil: it answers none that is open.
    package func update(answeredBy record: HistoryEvent) -> String? {
        guard record.kind == .answer else { return nil }
        return record.answeredPosition.flatMap { inbox.openUpdate(at: $0) }
    }

    /// Frees the position of a child whose start was refused. A mirror learns of that only with the next epoch, so the run must stall.
    package func forgetChild(at position: UInt32) {
        guard let record = record(at: position), record.isPending else { return }
        byteCount -= record.byteCount
        records.remove(at: index(of: position))
    }

    /// What the function waits for at the position has come.
    package func complete(
        _ position: UInt32, _ value: Payload? = nil, failure: String = "", hasUsedUpAttempts: Bool = false,
        index: LogIndex, timeMilliseconds: Int64
    ) {
        let place = self.index(of: position)
        guard place < records.count, records[place].position == position, records[place].isPending else { return }
        if records[place].kind.isMessage { inbox.endWait(at: position) }
        records[place].value = value
        records[place].failure = failure
        records[place].hasUsedUpAttempts = hasUsedUpAttempts
        byteCount += (value?.byteCount ?? 0) + failure.utf8.count
        records[place].isPending = false
        records[place].index = index
        _ = feed?.unsentPositions.insert(position)
        records[place].timeMilliseconds = timeMilliseconds
    }

    package func end(
        _ status: WorkflowStatus, result: Payload?, failure: String, index: LogIndex, timeMilliseconds: Int64
    ) {
        self.status = status
        self.result = result
        self.failure = failure
        endedIndex = index
        endedMilliseconds = timeMilliseconds
        byteCount += (result?.byteCount ?? 0) + failure.utf8.count
    }

    /// The history has them.
    package func dropRecords() {
        droppedRecordCount += records.count
        for place in records.indices where records[place].isValue { lastValues[records[place].key] = records[place] }
        records = []
        objects.arguments = []
        objects.state = nil
        inbox = RunInbox()
    }
}

extension HistoryEvent {
    package init(_ checkpoint: Command.Checkpoint, _ context: ApplyContext) {
        self.init(
            position: checkpoint.position, kind: HistoryEventKind(checkpoint.kind), key: checkpoint.key,
            value: checkpoint.value, failure: checkpoint.failure, attempt: checkpoint.attempt, epoch: checkpoint.epoch,
            index: context.index, timeMilliseconds: context.timeMilliseconds, fireAtMilliseconds: 0, isPending: false)
    }

    package init(_ timer: Command.TimerStart, _ context: ApplyContext, fireAtMilliseconds: Int64) {
        self.init(
            position: timer.position, kind: .timer, key: timer.key, value: nil, failure: "", attempt: 1,
            epoch: timer.epoch, index: context.index, timeMilliseconds: context.timeMilliseconds,
            fireAtMilliseconds: fireAtMilliseconds, isPending: true)
    }

    /// Names an answer to the update that was received at `position`.
    package static func answerKey(_ update: String, at position: UInt32) -> String { "\(position)/\(update)" }

    fileprivate var isValue: Bool { kind == .variable && failure.isEmpty }

    var answeredPosition: UInt32? { UInt32(key.prefix { $0 != "/" }) }
}
