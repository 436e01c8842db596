import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

extension Execution { package var signals: SignalPart { SignalPart(run: self) } }

/// The signals that a run receives, and the request ids by which it recognizes repeated ones.
/// - State: `signalRequestIDs`, `signalMilliseconds`, `inheritedSignalCount`, `signalMemory`.
package struct SignalPart: RunPart {
    package let run: Execution

    struct Memory {
        var idByteCount = 0
        /// The request ids as a set, once there are many.
        var index: Set<UTF8Key>?
    }

    var idByteCount: Int { run.signalMemory.idByteCount }
    /// The bytes of the ids count only from level 7 on.
    var byteCount: Int {
        run.state.signalRequestIDs.count * 60 + (run.state.signalMilliseconds.isEmpty ? 0 : idByteCount)
    }

    func didLoad() { run.signalMemory.idByteCount = run.state.signalRequestIDs.reduce(0) { $0 + $1.utf8.count } }
    func didClose(_ change: borrowing Change) { keepSignalIDs(last: recentSignalCount(change)) }

    /// Signals with request ids that one run receives.
    static let signalCountMax = 10_000
    /// Request ids of signals that a run knows, including those from the runs before it.
    static let signalIDByteCountMax = 12 << 20
    /// The request ids of signals to earlier runs that an exported run takes along. The oldest is dropped first.
    static let movedSignalIDByteCountMax = 1 << 20
    /// An ended run and its successor keep the request ids of recent signals, and at least so many: one of them may have ended the
    /// run before its sender got the answer.
    static let endedSignalCountMin = 16

    /// Each request id counts once.
    /// - Parameter start: has brought the signal, and begins the next run if this one completes without receiving it.
    func receive(
        _ request: Temporal.SignalWorkflowExecutionRequest, storing start: StoredStart? = nil, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        if run.call.refuses(signal: request.signalName) {
            throw .invalid("only the cluster sends the signal '\(request.signalName)' to a call: choose another name")
        }
        if !request.requestID.isEmpty, !change.injectedBugs.contains(.forgetsSignals) {
            if knows(request.requestID, change.rules) { return .done }
            try requireRoomForSignalID(change)
        }
        if run.workflowTask.isProtected {
            reached("a signal meets a protected workflow task")
            throw .closing
        }
        let byteCount = request.input.count + (start?.request?.byteCount ?? 0)
        if run.isSwiftWorkflow, run.history.byteCount + byteCount > change.limits.historyByteCountPerRunMax {
            throw .invalid("the workflow's history has \(run.history.byteCount) bytes, and no space for the signal")
        }
        if isBatch(request, change.rules) {
            try StreamBatch.requireRoom(for: request.input, in: run)
        } else {
            try run.room.require(for: "signal", byteCount: byteCount + request.header.count, change)
        }
        add(request, storing: start, &change)
        return .done
    }

    /// Records a signal that the run has accepted.
    func add(_ request: Temporal.SignalWorkflowExecutionRequest, storing start: StoredStart?, _ change: inout Change) {
        if !change.injectedBugs.contains(.forgetsSignals) { remember(request.requestID, change) }
        var attributes = request.recorded(change.rules)
        if let start { attributes.header = start.added(to: attributes.header) }
        run.record(
            .workflowExecutionSignaledEventAttributes(attributes), links: request.links,
            needsWorker: !isBatch(request, change.rules), &change)
    }

    private func isBatch(_ request: Temporal.SignalWorkflowExecutionRequest, _ rules: Rules) -> Bool {
        rules.hasStreams && request.signalName == StreamBatch.name
    }

    // MARK: - Request ids

    package func knows(_ requestID: String, _ rules: Rules) -> Bool {
        guard rules.comparesBytes, run.state.signalRequestIDs.count > 64 else {
            return run.state.signalRequestIDs.contains { rules.isSame($0, requestID) }
        }
        if run.signalMemory.index == nil { run.signalMemory.index = Set(run.state.signalRequestIDs.map(UTF8Key.init)) }
        return run.signalMemory.index?.contains(UTF8Key(requestID)) ?? false
    }

    func remember(_ requestID: String, _ change: borrowing Change) {
        guard !requestID.isEmpty else { return }
        run.state.signalRequestIDs.append(requestID)
        run.signalMemory.index?.insert(UTF8Key(requestID))
        run.signalMemory.idByteCount += requestID.utf8.count
        if change.rules.keepsRecentSignals { run.state.signalMilliseconds.append(change.now) }
    }

    private func requireRoomForSignalID(_ change: borrowing Change) throws(ExecutionRejection) {
        guard run.state.ownSignalCount < run.limits.signalCount else {
            let remedy = run.room.stalls(change.rules) ? ": \(run.room.remedy(for: .signals))" : ""
            throw .invalid(
                "the workflow has got \(run.limits.signalCount) signals, which is all that it may get\(remedy)")
        }
        var isFull: Bool {
            run.signalMemory.idByteCount + 60 * run.state.signalRequestIDs.count > Self.signalIDByteCountMax
        }
        guard change.rules.keepsRecentSignals, isFull else { return }
        let oldCount = min(
            Int(run.state.inheritedSignalCount), run.state.signalRequestIDs.count - recentSignalCount(change))
        if oldCount > 0 { keepSignalIDs(last: run.state.signalRequestIDs.count - oldCount) }
        if isFull { throw .exhausted("the workflow has got too many signals in the last minute: try again later") }
    }

    /// The number of recent signals, whose senders may still repeat them. Only ids from level 7 on have times.
    func recentSignalCount(_ change: borrowing Change) -> Int {
        let oldest = change.now &- Int64(change.limits.rememberedRequestMilliseconds)
        let times = run.state.signalMilliseconds
        let recent =
            change.injectedBugs.contains(.forgetsSignalsOfEarlierRuns)
            ? 0 : times.count - times.partitioningIndex { $0 >= oldest }
        return min(run.state.signalRequestIDs.count, max(recent, Self.endedSignalCountMin))
    }

    func keepSignalIDs(last count: Int) {
        let droppedCount = run.state.signalRequestIDs.count - count
        run.signalMemory.index = nil
        guard droppedCount > 0 else { return }
        run.state.inheritedSignalCount = max(0, run.state.inheritedSignalCount - Int64(droppedCount))
        run.state.signalRequestIDs = Array(run.state.signalRequestIDs.suffix(count))
        run.state.signalMilliseconds = Array(run.state.signalMilliseconds.suffix(count))
        didLoad()
    }

    func replay(_ past: PastEvent) {
        guard case .workflowExecutionSignaledEventAttributes(let signal) = past.attributes, !signal.requestID.isEmpty
        else { return }
        run.state.signalRequestIDs.append(signal.requestID)
        if past.isImport { run.state.signalMilliseconds.append(past.change.now) }
    }

    /// The history lacks the ids that this run has inherited.
    func pass(toReset next: ResetRun, _ change: borrowing Change) {
        guard change.rules.resetsKeepRequests else { return }
        next.state.signalRequestIDs.insert(
            contentsOf: run.state.signalRequestIDs.prefix(Int(run.state.inheritedSignalCount)), at: 0)
        next.state.inheritedSignalCount = run.state.inheritedSignalCount
    }

    func pass(toSuccessor next: Successor, _ change: borrowing Change) {
        let count = recentSignalCount(change)
        next.state.signalRequestIDs = run.state.signalRequestIDs.suffix(count)
        next.state.signalMilliseconds = run.state.signalMilliseconds.suffix(count)
        next.state.inheritedSignalCount = change.rules.keepsRecentSignals ? Int64(count) : 0
    }

    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    func pass(toExport export: inout Export) {
        export.state.signalIDs = Self.moving(run.state.signalRequestIDs.prefix(Int(run.state.inheritedSignalCount)))
    }

    /// The newest ids that fit into an export, each with the bytes that frame it.
    static func moving(_ inherited: ArraySlice<String>) -> [String] {
        var (room, count) = (movedSignalIDByteCountMax, 0)
        for id in inherited.reversed() {
            room -= id.utf8.count + 4
            if room >= 0 { count += 1 }
        }
        return Array(inherited.suffix(count))
    }

    func restore(_ unrecorded: UnrecordedState, at _: Int64) {
        let inherited = unrecorded.signalIDs
        // They came before the run began, so this time forgets none too early.
        let latest = min(run.state.startedMilliseconds, run.state.signalMilliseconds.first ?? .max)
        run.state.signalMilliseconds.insert(contentsOf: repeatElement(latest, count: inherited.count), at: 0)
        run.state.signalRequestIDs.insert(contentsOf: inherited, at: 0)
        run.state.inheritedSignalCount = Int64(inherited.count)
    }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "each time is that of a request id": run.state.signalMilliseconds.count <= run.state.signalRequestIDs.count,
            "the inherited ids are among the known ones": run.state.inheritedSignalCount
                <= run.state.signalRequestIDs.count,
        ]
    }
}

extension Temporal.SignalWorkflowExecutionRequest {
    var attributes: Temporal.WorkflowExecutionSignaledEventAttributes {
        .init(signalName: signalName, input: input, identity: identity, header: header, requestID: requestID)
    }

    /// The attributes as the history gets them.
    func recorded(_ rules: Rules) -> Temporal.WorkflowExecutionSignaledEventAttributes {
        var event = attributes
        if rules.passesUnreadSignals { event.header = StoredStart.removed(from: header) }
        return event
    }
}

extension ExecutionState {
    var ownSignalCount: Int { signalRequestIDs.count - Int(inheritedSignalCount) }
}

extension ExecutionCommand.Signal: AnyLevelCommand {
    var runTarget: Target { Target(request.workflowExecution) }
    var traits: CommandTraits { [.isFrequent, .isJobStep] }
    var expectedTasks: ExpectedTasks { .workflowTask(of: request.workflowExecution) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let found = try engine.find(request.workflowExecution)
        try Validation.refuse(for: request.depthProblem(if: found.limitsValueDepth(engine.rules)))
        if try found.chosenIDs.isRepeated(request, change) { return .done }
        if found.signals.knows(request.requestID, engine.rules), !found.isRunning {
            reached("a repeated signal meets a run that has ended")
            return .done
        }
        let run = try engine.running(request.workflowExecution)
        try engine.requireSpace(change)
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.signals.receive(request, &change)
        }
    }
}
