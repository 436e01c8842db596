import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

extension Execution { package var unread: UnreadSignalPart { UnreadSignalPart(run: self) } }

/// The signals that the code of a function or a Swift workflow has not received when its run ends.
///
/// The code's last command names their events. Continue-as-new carries them all into the history of the next run. A completion
/// passes on those that came with a start that may reuse the workflow id: see `StoredStart`. The state lists the others.
///
/// A reset keeps the carried signals of its own run, and does not apply those of later runs again, because it has their originals.
/// A split and an export take the state along.
/// - State: `unreadSignals`, `mayPassStarts`.
package struct UnreadSignalPart: RunPart {
    package let run: Execution

    /// The sender of the signals that continue-as-new has carried over for a function.
    static let carrierIdentity = "raftoral/carried"

    private var known: UnreadSignals { run.state.unreadSignals ?? UnreadSignals() }
    /// The unread signals of an ended run that no other run has got. Empty, too, if the run of a function has ended without its code.
    package var eventIDs: [Int64] { known.eventIDs }
    /// The unread signals of an ended run that the next run has got.
    package var passedEventIDs: [Int64] { known.passedEventIDs }
    var generation: UInt64 { run.state.unreadSignals?.generation ?? 0 }
    var carriedEventCount: Int64 { run.state.unreadSignals?.carriedEventCount ?? 0 }
    var carriedByteCount: Int64 { run.state.unreadSignals?.carriedByteCount ?? 0 }

    // MARK: - The end

    /// A function is about to end its run, and has named these events. Precondition: the history is whole, unless there are none.
    func willEnd(naming eventIDs: [Int64], _ rules: Rules) {
        guard !eventIDs.isEmpty, rules.passesUnreadSignals else { return }
        let signals = Set(eventIDs).filter { signal(at: $0)?.signalName.hasPrefix(SDKName.reservedPrefix) == false }
        list(Array(signals))
    }

    /// The same for a Swift run, whose inbox the engine knows. Precondition: the history is whole if a completion leaves signals.
    /// - Parameter positions: waits that the code has given up.
    func willEnd(givingUp positions: [UInt32], _ rules: Rules) {
        if rules.passesUnreadSignals { list(run.swift.unreadSignals(at: positions)) }
    }

    private func list(_ unread: [Int64]) {
        if !unread.isEmpty { run.state.changeUnreadSignals { $0.eventIDs = unread.ordered() } }
    }

    /// A completion of a Swift run reads the events of its unread signals, which may have left memory.
    func collectNeeds(of end: Command.End, _ rules: Rules, _ needs: inout Needs) {
        guard rules.passesUnreadSignals, end.status == .completed, run.isRunning, !run.history.isWhole,
            !run.swift.unreadSignals(at: end.next?.unreadPositions ?? end.unreadPositions).isEmpty
        else { return }
        needs.histories.append(run.id.index)
    }

    func didClose(_ change: borrowing Change) {
        // A Swift run may have ended without its code.
        if run.isSwiftWorkflow, eventIDs.isEmpty { willEnd(givingUp: [], change.rules) }
        guard !eventIDs.isEmpty else { return }
        if run.state.status == .continuedAsNew {
            carry(eventIDs)
        } else if run.state.status == .completed, run.successor == nil {
            run.mayPassStarts = true
        } else if run.state.status == .completed {
            // The next run of a cron schedule begins anyway, and the starts would have found it.
            carry(eventIDs.filter { start(at: $0) != nil })
        }
    }

    private func signal(at eventID: Int64) -> Temporal.WorkflowExecutionSignaledEventAttributes? {
        if case .workflowExecutionSignaledEventAttributes(let signal)? = run.history[eventID] { signal } else { nil }
    }

    /// The copies have no request ids, because the next run inherits those anyway.
    private func carry(_ carried: [Int64]) {
        guard let next = run.successor else { return }
        let identity = run.isSwiftWorkflow ? ExecutionMachine.identity : Self.carrierIdentity
        next.signals = carried.compactMap { signal(at: $0) }.map {
            .init(
                signalName: $0.signalName, input: $0.input, identity: identity,
                header: StoredStart(in: $0) == nil ? [] : $0.header)
        }
        let byteCount = carried.reduce(0) { $0 + run.history.slice(from: $1, through: $1).count }
        next.state.changeUnreadSignals {
            $0.carriedEventCount = Int64(carried.count)
            $0.carriedByteCount = Int64(byteCount)
        }
        didPass(carried)
    }

    private func didPass(_ passed: [Int64]) {
        let gone = Set(passed)
        run.state.changeUnreadSignals {
            $0.eventIDs.removeAll { gone.contains($0) }
            $0.passedEventIDs = passed
        }
    }

    // MARK: - Stored starts

    /// The start that has brought this signal. Nil: there is none, or an end has passed it on before a reset brought it back.
    private func start(at eventID: Int64) -> ExecutionCommand.Start? {
        guard let signal = signal(at: eventID), let stored = StoredStart(in: signal), stored.generation == generation
        else { return nil }
        return stored.start(with: signal)
    }

    /// Follows the completion of the run, in the same entry. The first start begins a run, and the others find that one.
    ///
    /// No limit refuses them, because their senders have had their responses, and the ended run had room for them all.
    func passStarts(in engine: ExecutionMachine, _ change: inout Change) {
        guard run.mayPassStarts else { return }
        run.mayPassStarts = false
        let starts = eventIDs.compactMap { id in start(at: id).map { (eventID: id, start: $0) } }
        guard var first = starts.first?.start, !engine.scope.record.isDeprecated, engine.cache[change.index] == nil
        else { return }
        first.runID = run.makeRunID("start", change)
        // The owner that the start has chosen may be long gone.
        if let own = run.state.function, own.version == first.function?.version,
            first.request.workflowType.name.isExactly(run.request.workflowType.name)
        {
            first.function?.owner = own.owner
            first.function?.ownerIncarnation = own.ownerIncarnation
        }
        let worker = change.principal
        defer { change.principal = worker }
        change.principal = run.history.event(starts[0].eventID)?.principal ?? []
        guard (try? engine.starts.begin(first, after: run, &change)) != nil, let next = engine.cache[change.index]
        else { return }
        let nextGeneration = generation &+ 1
        run.state.changeUnreadSignals { $0.generation = nextGeneration }
        didPass(starts.map(\.eventID))
        engine.update(next, &change) { next, change in
            next.state.changeUnreadSignals { $0.generation = nextGeneration }
            for (eventID, start) in starts.dropFirst() {
                guard let signal = start.signal else { continue }
                change.principal = run.history.event(eventID)?.principal ?? []
                next.endBackoff(change)
                next.signals.add(signal, storing: StoredStart(of: start, generation: nextGeneration), &change)
            }
        }
    }

    // MARK: - As a part

    /// It stays the same while `passStarts` changes a run that the engine has measured already.
    var byteCount: Int { run.state.unreadSignals.map { 8 * ($0.eventIDs.count + $0.passedEventIDs.count) } ?? 0 }

    /// The events have the stored starts, and only an end says which signals are unread.
    func replay(_: PastEvent) {}

    func pass(toReset next: ResetRun, _: borrowing Change) {
        guard run.state.unreadSignals != nil else { return }
        next.state.unreadSignals = UnreadSignals(
            generation: generation, carriedEventCount: carriedEventCount, carriedByteCount: carriedByteCount)
    }

    /// `didClose` has given the successor its signals, while this run could still change.
    func pass(toSuccessor _: Successor, _: borrowing Change) {}

    func pass(toNextRun next: inout ExecutionState, _: borrowing Change) {
        guard generation > next.unreadSignals?.generation ?? 0 else { return }
        next.changeUnreadSignals { $0.generation = generation }
    }

    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    func pass(toExport export: inout Export) { export.state.unreadSignals = run.state.unreadSignals?.encoded() ?? [] }

    func restore(_ unrecorded: UnrecordedState, at _: Int64) {
        guard !unrecorded.unreadSignals.isEmpty,
            var restored = try? UnreadSignals(decoding: unrecorded.unreadSignals)
        else { return }
        if run.isRunning {
            restored.eventIDs = []
            restored.passedEventIDs = []
        }
        restored.carriedEventCount = min(max(restored.carriedEventCount, 0), Int64(Int32.max))
        restored.carriedByteCount = min(max(restored.carriedByteCount, 0), Int64(Int32.max))
        run.state.unreadSignals = restored
    }

    /// Whether an export could have written it.
    static func isValid(exported: UnrecordedState) -> Bool {
        exported.unreadSignals.count <= Validation.payloadByteCountMax
            && (try? UnreadSignals(decoding: exported.unreadSignals)) != nil
    }

    var invariants: KeyValuePairs<String, Bool> {
        ["only an ended run lists unread signals": !run.isRunning || eventIDs.isEmpty && passedEventIDs.isEmpty]
    }
}

extension ExecutionState {
    fileprivate mutating func changeUnreadSignals(_ body: (inout UnreadSignals) -> Void) {
        var changed = unreadSignals ?? UnreadSignals()
        body(&changed)
        unreadSignals = changed
    }

    /// For an imported run, as a program of level 11 reads it.
    mutating func forgetUnreadSignals() { unreadSignals = nil }
}

extension EventAttributes {
    /// The copy of a signal that an earlier run of the function has left unread.
    var isCarriedSignal: Bool {
        guard case .workflowExecutionSignaledEventAttributes(let signal) = self else { return false }
        return signal.identity == UnreadSignalPart.carrierIdentity && signal.requestID.isEmpty
    }
}

extension Temporal.RecordMarkerCommandAttributes {
    /// The JSON array of events by which the last workflow task of a function names its unread signals.
    private var unreadList: [UInt8]? { markerName == SDKName.endMarker ? details["signals"] : nil }

    fileprivate var namesUnreadSignals: Bool { unreadList != nil }

    /// Nil for any other marker.
    var unreadSignalEventIDs: [Int64]? {
        guard let list = unreadList else { return nil }
        let digits = (Payload(list: list)?.data ?? []).split { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
        return digits.compactMap { Int64(String(decoding: $0, as: UTF8.self)) }
    }
}

extension Temporal.RespondWorkflowTaskCompletedRequest {
    /// An end that names unread signals reads their events, which may have left memory.
    func collectNeeds(of run: LogIndex, in engine: ExecutionMachine, _ needs: inout Needs) {
        guard engine.rules.passesUnreadSignals else { return }
        for command in commands {
            guard case .recordMarkerCommandAttributes(let marker)? = command.attributes, marker.namesUnreadSignals
            else { continue }
            // The entry is refused for a held run, and an import may replace its history while that is fetched.
            if let found = engine.cache.peek(.index(run)), found.isRunning, !found.isHeld, !found.history.isWhole {
                needs.histories.append(run)
            }
            return
        }
    }
}
