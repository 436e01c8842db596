import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

// The history has a Swift step only when it has ended. Until then the state has it: its owner announces each attempt before it begins.
// In a run that does not store its attempts, it announces only special steps. A reset and continue-as-new drop open steps, and a
// split keeps them.
extension SwiftPart {
    /// An ended run keeps them, for the verdict on running it again.
    package var openSteps: [OpenSwiftStep] { run.state.openSwiftSteps }

    func didLoad() {
        run.swiftMemory.openByteCount = openSteps.reduce(0) { $0 + $1.byteCount }
        run.swiftMemory.failures = StepFailures(openSteps)
    }

    func index(ofOpenStep position: UInt32) -> Int? {
        let index = openSteps.partitioningIndex { $0.position >= position }
        return index < openSteps.count && openSteps[index].position == position ? index : nil
    }

    func followOpenSteps() { for step in openSteps { run.function?.openSteps[step.position] = step.view } }

    /// Returns the index of the step, or nil if the announcement is a late copy, whose number is no higher than that of the state.
    /// - Parameter announcement: 0 for a step that pauses, or asks for a slot.
    @discardableResult
    func open(_ record: HistoryEvent, announcement: UInt32) -> Int? {
        let index = openSteps.partitioningIndex { $0.position >= record.position }
        guard index < openSteps.count, openSteps[index].position == record.position else {
            var view = OpenStep(name: record.key, call: record.call, index: record.index)
            view.announcement = announcement
            view.attempt = announcement > 0 ? record.attempt : 0
            let step = OpenSwiftStep(
                position: record.position, name: record.key, id: record.call.id, marks: record.call.text,
                announcement: announcement, attempt: view.attempt, startedIndex: record.index)
            run.state.openSwiftSteps.insert(step, at: index)
            run.swiftMemory.openByteCount += step.byteCount
            run.function?.openSteps[record.position] = view
            return index
        }
        guard announcement > openSteps[index].announcement else { return nil }
        run.state.openSwiftSteps[index].announcement = announcement
        run.state.openSwiftSteps[index].attempt = record.attempt
        run.function?.openSteps[record.position] = openSteps[index].view
        return index
    }

    func closeStep(at position: UInt32) {
        guard let index = index(ofOpenStep: position) else { return }
        if case .some = openSteps[index].request { setSlot(nil, at: index) }
        clearFailure(at: index)
        run.function?.openSteps[position] = nil
        run.swiftMemory.openByteCount -= run.state.openSwiftSteps.remove(at: index).byteCount
    }
}

extension SwiftCommands {
    /// - Parameter record: names the step and the attempt.
    func announce(
        _ record: HistoryEvent, by checkpoint: Command.Checkpoint, in run: Execution, _ function: WorkflowRun,
        _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        if try function.known(record) != nil { return .alreadyRecorded }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        let failure = function.storesAttempts ? checkpoint.failedAttempt : nil
        try change.limits.require(failure: failure?.message ?? "")
        engine.update(run, &change) { run, change in
            guard let index = run.swift.open(record, announcement: checkpoint.announcement), let failure else { return }
            run.swift.keep(failure, at: index, change)
        }
        return .recorded
    }

    /// The step that travels with an outcome. Nil: it must not begin yet, so its owner has to announce it by itself.
    func step(after outcome: Command.Checkpoint, in run: Execution, _ function: WorkflowRun, _ change: borrowing Change)
        -> HistoryEvent?
    {
        // The code has called it without knowing of the cancellation, which a replay receives before the outcome.
        guard let next = outcome.nextStep, function.storesAttempts, function.cancelIndex == 0, !run.isPaused,
            next.position != outcome.position, !function.hasRecord(at: next.position)
        else { return nil }
        var step = HistoryEvent(
            position: next.position, kind: .step, key: next.key, value: nil, failure: "", attempt: 1,
            epoch: outcome.epoch, index: change.index, timeMilliseconds: change.now, fireAtMilliseconds: 0,
            isPending: false)
        function.mark(&step, with: next.call)
        do { try change.limits.check(step, of: function, stateByteCount: stateByteCount(beside: step)) } catch {
            return nil
        }
        return step
    }
}

extension OpenSwiftStep {
    /// With an allowance for its request to a step queue.
    var byteCount: Int { 300 + name.utf8.count + id.utf8.count + (failure?.message.utf8.count ?? 0) }

    package var view: OpenStep {
        var step = OpenStep(name: name, call: CallMarks(text: marks, id: id) ?? CallMarks(), index: startedIndex)
        step.announcement = announcement
        step.attempt = attempt
        step.slot = request?.view
        step.failure = failure?.view
        return step
    }
}
