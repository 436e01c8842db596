import RaftoralBase
import RaftoralModel

/// What ends a wait that has only signals which do not fit.
private enum Relief: Sendable {
    case signal(HistoryEvent)
    /// This code can read the signal at the position.
    case fits(position: UInt32)
    case discard(HistoryEvent)
    /// A signal has come after the time of the wait, and stays for a later one.
    case late
}

extension WorkflowContext {
    /// The oldest signal of this name that fits its type, and that the run has not received yet. Waits durably if there is none.
    ///
    /// A signal that does not fit stays. While the wait has only such ones, the run is stuck and none of its timers fires, until other
    /// code takes them or an operator discards them. A signal that comes after such a timer does not overtake it.
    @concurrent
    public func next<Value>(_ signal: WorkflowSignal<Value>) async throws -> Value {
        try await next(signal, before: [])
    }

    /// As `next(_:)`, but for `duration` at most. Nil: none has come.
    @concurrent
    public func next<Value>(_ signal: WorkflowSignal<Value>, within duration: Duration) async throws -> Value? {
        handOver(duration, as: "the timeout of a wait")
        return try await receive(signal, WaitLength(duration), rivals: [])
    }

    func next<Value>(_ signal: WorkflowSignal<Value>, before rivals: [MessageName]) async throws -> Value {
        guard let value = try await receive(signal, .unlimited, rivals: rivals) else {
            // Only a replay comes here: the wait had a limit when it ended.
            throw execution.value.stall(
                Stall(
                    cause: .nonDeterminism,
                    rest: ": the wait for the signal \"\(signal.name)\" has timed out, the code gives it no limit"))
        }
        return value
    }

    private func receive<Value>(_ signal: WorkflowSignal<Value>, _ length: WaitLength, rivals: [MessageName])
        async throws -> Value?
    {
        var length = length
        var wasStuck = false
        var hasLateSignal = false
        while true {
            let record: HistoryEvent
            if ownExecution?.messageWaits.unfitSignals(signal.name).isEmpty ?? true {
                record = try await message(.signal, signal.name, &length, rivals: rivals)
                if wasStuck, try await execution.value.putsBack(record, ifAfter: length.end) { return nil }
            } else {
                wasStuck = true
                switch try await relief(of: signal, by: hasLateSignal ? nil : length, rivals: rivals) {
                case .signal(let next): record = next
                case .late:
                    hasLateSignal = true
                    continue
                case .discard(let request):
                    hasLateSignal = false
                    let through = UInt64(String(decoding: request.value?.data ?? [], as: UTF8.self)) ?? 0
                    execution.value.messageWaits.discardUnfitSignals(signal.name, through: UInt32(clamping: through))
                    continue
                case .fits(let position):
                    // Another task may have taken it.
                    guard let kept = execution.value.messageWaits.takeUnfitSignal(at: position) else { continue }
                    do { return try decode(signal, kept) } catch {
                        throw execution.value.stall(unfit: kept, JSON.explain(error))
                    }
                }
            }
            guard record.value != nil else { return nil }
            switch try await readOrKeep(signal, record) {
            case .success(let value): return value
            case .failure(let error): if !execution.value.run.format.namesCalls { throw error }
            }
        }
    }

    private func decode<Value>(_ signal: WorkflowSignal<Value>, _ record: HistoryEvent) throws -> Value {
        try values.decode(Value.self, record.value ?? .null)
    }

    private func readOrKeep<Value>(_ signal: WorkflowSignal<Value>, _ record: HistoryEvent) async throws -> Result<
        Value, WorkflowFailure
    > {
        let execution = execution.value
        guard execution.run.format.keepsUnfitSignals else {
            return try await read(record) { try decode(signal, record) }
        }
        // Only a signal that does not fit suspends the task, which may then be cancelled.
        execution.messageWaits.keepUnfitSignal(record)
        execution.holdTimers()
        defer { execution.releaseTimers() }
        let result = try await read(record) { try decode(signal, record) }
        if case .success = result { _ = execution.messageWaits.takeUnfitSignal(at: record.position) }
        return result
    }

    /// A marker says which signal other code has taken. Like each new call, it waits for the end of the replay.
    /// - Parameter limit: of the wait. Nil: a signal has come too late, and so would all further ones.
    private func relief<Value>(of signal: WorkflowSignal<Value>, by limit: WaitLength?, rivals: [MessageName])
        async throws -> Relief
    {
        let execution = execution.value
        let fitting = execution.messageWaits.unfitSignals(signal.name).first { (try? decode(signal, $0)) != nil }?
            .position
        execution.holdTimers()
        execution.watch.mayHaveReported = true
        if fitting == nil { execution.watch.unfitNames.append(signal.name) }
        defer {
            execution.releaseTimers()
            if fitting == nil, let index = execution.watch.unfitNames.firstIndex(of: signal.name) {
                execution.watch.unfitNames.remove(at: index)
            }
        }
        let takesSignals = limit != nil
        let relief: Relief = try await first(of: 3) { [self] index -> Relief? in
            var length = WaitLength.unlimited
            switch index {
            case 0:
                let marker = Call(.sideEffect, "raftoral/taken")
                guard fitting != nil || self.execution.value.calls.expects(marker) else { return nil }
                return .fits(position: try await computed(marker) { fitting ?? 0 })
            case 1:
                guard takesSignals else { return nil }
                return .signal(try await message(.signal, signal.name, &length, rivals: rivals))
            default: return .discard(try await message(.signal, SDKName.discardPrefix + signal.name, &length))
            }
        }
        guard case .signal(let record) = relief else { return relief }
        let ends = [limit?.end ?? 0, execution.firstHeldMilliseconds].filter { $0 > 0 }
        return try await execution.putsBack(record, ifAfter: ends.min() ?? 0) ? .late : relief
    }
}

extension RunExecution {
    /// A timeout would say that no signal has come.
    fileprivate func holdTimers() { messageWaits.holdTimers() }

    /// When the first timer fired that a stuck wait holds back. 0: there is none.
    fileprivate var firstHeldMilliseconds: Int64 {
        messageWaits.heldTimers.compactMap { run.record(at: $0) }.filter { $0.value == nil }.map(\.timeMilliseconds)
            .min() ?? 0
    }

    /// Leaves a signal to a later wait if it has come after `end`, unless that is 0. A marker tells each replay, because the time of
    /// arrival is not in every copy of a history.
    fileprivate func putsBack(_ record: HistoryEvent, ifAfter end: Int64) async throws -> Bool {
        guard run.format.holdsLateSignals, record.value != nil else { return false }
        let marker = Call(.sideEffect, "raftoral/late")
        let isLate = end > 0 && run.arrivalMilliseconds(at: record.position) > end
        guard calls.expects(marker) || isLate && !mayHavePassedHere else { return false }
        try await putBack(record, recording: marker)
        return true
    }

    fileprivate func releaseTimers() {
        for position in messageWaits.releaseTimers() where isRunning { recordEvent(at: position) }
    }
}
