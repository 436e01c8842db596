import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Decisions that the code takes without a suspension: a patch, the verdict of a validator, or the answer to an update.
///
/// A replay that finds no marker may decide otherwise. So nothing behind a marker is executed or proposed before the marker is recorded.
struct Markers {
    /// The markers that are not recorded, and the commands that wait for them, in order. The first one is a marker.
    fileprivate var queue: Deque<(command: Command, position: UInt32, markerKey: String?)> = []
    /// Steps whose bodies wait for them.
    fileprivate var heldSteps: [WaitID] = []
    fileprivate var heldEnd: Command?
    fileprivate var addedCount = 0
    fileprivate var recordedCount = 0
    fileprivate var isProposing = false
    /// The replay may still stall, and then its decisions must not count.
    fileprivate var awaitsGate = false

    var areRecorded: Bool { queue.isEmpty }
    /// A step cannot begin until the replay has ended.
    var holdStepsForGate: Bool { awaitsGate && !heldSteps.isEmpty }

    mutating func hold(_ encoded: Command, at position: UInt32) { queue.append((encoded, position, nil)) }
}

extension RunExecution {
    func propose(marker encoded: Command, of claim: Claim) {
        if calls.gate?.holdsAllCalls == true { markers.awaitsGate = true }
        markers.queue.append((encoded, claim.position, claim.key))
        markers.addedCount += 1
        proposeHeld()
    }

    /// Does nothing if the history has the marker.
    func propose(decision: StepOutcome, _ kind: CheckpointKind, of claim: Claim) {
        guard !isCheck, run.record(at: claim.position)?.key.isExactly(claim.key) != true else { return }
        let marker = Command.Checkpoint(
            run: id, epoch: epoch, position: claim.position, kind: kind, key: claim.key, value: decision.value,
            failure: decision.failure, attempt: decision.attempt, call: claim.marks)
        if let command = encoded(.checkpoint(marker)) { propose(marker: command, of: claim) }
    }

    /// Waits only for the markers so far, so that a stream of updates cannot starve a step.
    func waitForMarkers(outlastsTask: Bool) async throws {
        let count = markers.addedCount
        while markers.recordedCount < count {
            let wait = makeDelayID()
            markers.heldSteps.append(wait)
            try await waitForChange(as: wait, outlastsTask: outlastsTask)
        }
    }

    /// The end does not overtake an answer: its caller would get an error, although the result or the next run has the update.
    func propose(end: Command) {
        markers.heldEnd = end
        let holdsAnswer = markers.queue.contains {
            if case .checkpoint(let held) = $0.command { held.kind == .answer } else { false }
        }
        if holdsAnswer { releaseMarkers() } else { proposeHeldEnd() }
    }

    /// False: no end waits for a marker.
    @discardableResult
    func proposeHeldEnd() -> Bool {
        guard let end = markers.heldEnd.take() else { return false }
        propose(end) { $0.judge($1) }
        return true
    }

    /// The replay gate lets new calls act.
    func releaseMarkers() {
        markers.awaitsGate = false
        proposeHeld()
    }

    /// Something may have been recorded at this position.
    func followMarkers(at position: UInt32) {
        guard let first = markers.queue.first, first.position == position, let key = first.markerKey,
            let record = run.record(at: position)
        else { return }
        // A command of an earlier execution in this epoch may arrive late.
        guard record.key.isExactly(key) else {
            stall(.divergence(at: position, "the history holds the \(Call(record).title), the code decides \"\(key)\""))
            proposeHeldEnd()
            return
        }
        _ = markers.queue.popFirst()
        markers.isProposing = false
        markers.recordedCount += 1
        proposeHeld()
        for wait in markers.heldSteps { wake(wait) }
        markers.heldSteps = []
        guard markers.areRecorded else { return }
        proposeHeldEnd()
        // Updates may wait for their validation, and the run may be at rest now.
        executor.scheduler.wake(executor)
    }

    private func proposeHeld() {
        while isRunning || markers.heldEnd != nil, !markers.isProposing, !markers.awaitsGate,
            let next = markers.queue.first
        {
            if next.markerKey == nil { _ = markers.queue.popFirst() } else { markers.isProposing = true }
            propose(encoded: next.command, at: next.position)
        }
    }
}
