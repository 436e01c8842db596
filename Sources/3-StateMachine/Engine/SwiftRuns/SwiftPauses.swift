import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// A Swift step that has used up its attempts pauses as an activity does. It has the same state, so the same code lists, explains and
// answers both. Its owner makes the attempts, and ends the pause after a cancellation, by recording the failure.
//
// The history shows nothing until the step has a record. A reset runs the step anew, and continue-as-new drops it. A split and a
// change of the owner keep the pause.
extension SwiftPart {
    /// An ended run keeps them, for the verdict on running it again.
    package var unfinishedPauses: [SwiftPause] { run.state.swiftPauses }
    private var pauses: [SwiftPause] { run.isRunning ? unfinishedPauses : [] }
    package var pausedSteps: [PendingActivity] { pauses.compactMap(\.step).filter(\.isExhausted) }

    /// An owner has to run the body of a step, although no event says so.
    var hasRetriedStep: Bool { pauses.contains { $0.step?.isExhausted == false } }

    var byteCount: Int {
        run.state.swiftPauses.reduce(run.swiftMemory.openByteCount) { $0 + ($1.step?.byteCount ?? 0) }
    }
    var deadline: Int64? {
        var due = pauses.compactMap(\.deadline).min()
        if let lapse = lapseMilliseconds { due = min(lapse, due ?? .max) }
        if let retry = retryMilliseconds { due = min(retry, due ?? .max) }
        return due
    }

    func advance(_ change: inout Change) {
        let due = deadline
        if let lapse = lapseMilliseconds, lapse == due { return lapseStepSlots(at: lapse) }
        if retryMilliseconds == due { return endFirstDelay() }
        guard let pause = run.state.swiftPauses.first(where: { $0.deadline == due }) else {
            invariantBroken("a paused step has the deadline")
        }
        end(by: record(of: pause, nil, change), change)
    }

    func didClose(_ change: borrowing Change) {
        for pause in unfinishedPauses { abandonPause(at: pause.position, change) }
        run.function?.pauses = [:]
        freeStepSlots()
    }

    func abandonPause(at position: UInt32, _ change: borrowing Change) {
        if let step = pause(at: position)?.step { run.activities.abandon(step, change) }
    }

    /// Gives the runtime's view of the run the pauses of the state.
    func followPauses() { for pause in pauses { run.function?.pauses[pause.position] = pause.view } }

    func forgetPause(at position: UInt32) {
        guard !run.state.swiftPauses.isEmpty, run.function?.pauses.removeValue(forKey: position) != nil else { return }
        run.state.swiftPauses.removeAll { $0.position == position }
    }

    fileprivate func pause(at position: UInt32) -> SwiftPause? {
        run.state.swiftPauses.first { $0.position == position }
    }

    fileprivate func keep(_ pause: SwiftPause) {
        forgetPause(at: pause.position)
        let index = run.state.swiftPauses.firstIndex { $0.position > pause.position }
        run.state.swiftPauses.insert(pause, at: index ?? run.state.swiftPauses.count)
        run.function?.pauses[pause.position] = pause.view
    }

    // MARK: - Answers

    /// Precondition: the step is paused.
    func take(_ asked: ExecutionCommand.AnswerStep, _ change: borrowing Change) throws(ExecutionRejection) {
        guard var pause = run.state.swiftPauses.first(where: { $0.step?.id.isExactly(asked.activityID) == true }),
            let function = run.function
        else { invariantBroken("the answered step is paused") }
        switch asked.answer {
        case .complete:
            let record = record(of: pause, Payload(list: asked.result) ?? .null, change)
            do { try change.limits.check(record, of: function, stateByteCount: -record.byteCount) } catch {
                throw .invalid("the run cannot record this result: \(error)")
            }
            end(by: record, change)
        case .fail:
            var record = record(of: pause, nil, change)
            record.isFinal = true
            record.hasUsedUpAttempts = record.begunCount > 0
            end(by: record, change)
        case .retry, .unspecified, .unrecognized:
            pause.step?.endPause()
            keep(pause)
            wake(at: pause.position)
        }
    }

    /// - Parameter result: nil for the failure of the last attempt.
    private func record(of pause: SwiftPause, _ result: Payload?, _ change: borrowing Change) -> HistoryEvent {
        let step = pause.view
        var record = HistoryEvent(
            position: pause.position, kind: .step, key: step.name, value: result,
            failure: result == nil ? step.failure : "", attempt: step.attemptCount,
            epoch: run.state.function?.epoch ?? 0, index: change.index, timeMilliseconds: change.now,
            fireAtMilliseconds: 0, isPending: false)
        if result == nil { record.begunCount = pause.begunCount }
        record.undoneKey = pause.undoneKey
        record.call = run.function?.openSteps[pause.position]?.call ?? CallMarks()
        return record
    }

    private func end(by record: HistoryEvent, _ change: borrowing Change) {
        forgetPause(at: record.position)
        add(record, change)
        wake(at: record.position)
    }

    /// The run needs its owner again, which may have parked it.
    func wake(at position: UInt32) {
        run.state.function?.parkedEventCount = 0
        run.swiftMemory.effects.append(.completed(run.id, position: position))
    }
}

extension SwiftCommands {
    /// Returns nil if the step does not pause, so that its failure has to be recorded.
    func pause(
        _ record: HistoryEvent, after exhaustion: StepExhaustion, in run: Execution, _ function: WorkflowRun,
        _ change: inout Change
    ) throws(CommandRejection) -> CommandResult? {
        if try function.known(record) != nil { return .alreadyRecorded }
        let former = run.swift.pause(at: record.position)?.step
        if let former, former.isExhausted || former.formerAttemptCount != exhaustion.formerAttemptCount {
            return .alreadyRecorded
        }
        let hasActed = exhaustion.errorType == StepPause.unstorableType
        var step = PendingActivity(record, exhaustion, deadline: hasActed ? nil : former?.closeDeadlineMilliseconds)
        guard run.activities.pausesWhenExhausted(step, change) else { return nil }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        step.pause = ActivityPause(exhaustedAt: change.now, id: change.index.rawValue)
        engine.update(run, &change) { run, _ in
            run.swift.keep(
                SwiftPause(
                    position: record.position, begunCount: record.begunCount, step: step, undoneKey: record.undoneKey))
            run.swift.open(record, announcement: 0)
            if let index = run.swift.index(ofOpenStep: record.position) {
                run.swift.setSlot(nil, at: index)
                run.swift.clearFailure(at: index)
            }
            run.trouble.clear(at: record.position)
            run.swiftMemory.effects.append(.waiting(run.id))
        }
        return .recorded
    }
}

extension SwiftPause {
    /// The owner keeps the deadline of a step that it is retrying.
    fileprivate var deadline: Int64? {
        guard let step, step.isExhausted, step.closeDeadlineMilliseconds != 0 else { return nil }
        return step.closeDeadlineMilliseconds
    }

    var view: StepPause {
        let step = step ?? PendingActivity(attributes: .init())
        let failure = Temporal.Failure(reading: step.lastFailure)
        var view = StepPause(
            name: step.attributes.activityType.name,
            attemptCount: UInt32(clamping: step.isExhausted ? step.attempt : step.formerAttemptCount),
            failure: failure?.message ?? "unknown",
            deadlineMilliseconds: step.closeDeadlineMilliseconds, isRetried: !step.isExhausted)
        view.errorType = failure?.typeName ?? ""
        return view
    }
}

extension PendingActivity {
    /// - Parameter deadline: of an earlier pause of the step; 0 if that had none.
    fileprivate init(_ record: HistoryEvent, _ exhaustion: StepExhaustion, deadline: Int64?) {
        let now = record.timeMilliseconds
        var remaining = Int64(clamping: min(exhaustion.remainingMilliseconds, 1 << 48))
        if let deadline, deadline != 0 { remaining = max(1, deadline.saturatingSum(-now)) }
        let errorType = exhaustion.errorType.shortened(to: Trouble.nameByteCountMax)
        let failure = Temporal.Failure(
            message: record.failure, source: "Swift",
            failureInfo: exhaustion.isTimeout
                ? .timeoutFailureInfo(.init(timeoutType: .startToClose))
                : .applicationFailureInfo(.init(type: errorType)))
        let policy = Temporal.RetryPolicy(
            maximumAttempts: exhaustion.isSingleAttempt ? 1 : 0,
            nonRetryableErrorTypes: OnMaxAttempts(rawValue: exhaustion.onMaxAttempts).map { [$0.errorType] } ?? [])
        self.init(
            attributes: .init(
                activityID: "\(record.position)/\(record.keyWithID)", activityType: .init(name: record.key),
                taskQueue: .init(name: Execution.functionQueue), scheduleToCloseTimeout: .init(limit: remaining),
                retryPolicy: policy),
            attempt: Int32(clamping: record.attempt), scheduledMilliseconds: now, lastFailure: failure.encoded())
    }
}
