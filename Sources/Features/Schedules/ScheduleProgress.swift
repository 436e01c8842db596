import RaftoralEngine
import RaftoralTemporalMessages

// How a schedule moves on. Times that have come enter the buffer, as far as the overlap policy lets them, and leave it as runs.
// `now` is in milliseconds.
extension ScheduleProgress {
    /// What the schedule has to do to a workflow.
    enum Operation: Equatable {
        /// The action at this place of the buffer.
        case start(Int)
        case cancel(ScheduledRun)
        case terminate(ScheduledRun)
    }

    /// Actions of one schedule that wait for a run to end. Further ones are dropped, and counted.
    static let bufferedCountMax = 1_000
    /// Unfinished backfills of one schedule.
    static let backfillCountMax = 100
    /// Times of one schedule that one log entry deals with.
    static let collectedCountMax = 256
    /// A backfill adds to the buffer while that has fewer actions.
    private static let backfilledCount = 10
    static let recentCount = 10
    /// How long a schedule waits after a search in vain, or after a start for which the cluster has no room.
    static let restMilliseconds: Int64 = 1_000

    /// Whether it acts on its own.
    var isActive: Bool { !state.paused && (!state.limitedActions || state.remainingActions > 0) }

    var operation: Operation? {
        if let place = buffer.firstIndex(where: { $0.overlap == .allowAll }) { return .start(place) }
        guard let running else { return buffer.isEmpty ? nil : .start(0) }
        if buffer.contains(where: { $0.overlap == .terminateOther }) { return .terminate(running) }
        return !running.isCancelRequested && buffer.contains { $0.overlap == .cancelOther } ? .cancel(running) : nil
    }

    private var canBackfill: Bool {
        guard let overlap = backfills.first?.overlap else { return false }
        // The other policies keep one action at most.
        return overlap != .bufferAll && overlap != .allowAll || buffer.count < Self.backfilledCount
    }

    /// Call it after each change.
    /// - Parameter rests: the change has achieved nothing, and the same again would achieve nothing, either.
    mutating func settle(at now: Int64, rests: Bool = false) {
        if !isActive { buffer.removeAll { !$0.isManual } }
        let soonest = max(1, now + (rests ? Self.restMilliseconds : 0))
        if operation != nil || canBackfill {
            dueMilliseconds = soonest
        } else {
            dueMilliseconds = isActive && nextMilliseconds > 0 ? max(nextMilliseconds, soonest) : 0
        }
    }

    // MARK: - Times

    /// Continues with the times after `cursor`.
    mutating func seek(after cursor: Int64, _ times: inout ScheduleTimes) {
        switch times.next(after: cursor) {
        case .at(let time):
            (cursorSeconds, nextSeconds, nextMilliseconds) = (cursor, time, times.dueMilliseconds(of: time))
        case .after(let time): (cursorSeconds, nextSeconds, nextMilliseconds) = (time, 0, (time + 1) * 1_000)
        case .never: (cursorSeconds, nextSeconds, nextMilliseconds) = (cursor, 0, 0)
        }
    }

    /// Moves times that have come, and those of backfills, to the buffer. False: it has searched, and found none.
    /// - Parameter capacity: of the buffer.
    /// - Parameter startingCount: of the actions that may overlap. Further ones wait behind the cursor, where none is dropped.
    mutating func collect(at now: Int64, _ times: inout ScheduleTimes, capacity: Int, startingCount: Int = 1) -> Bool {
        var count = 0
        var hasRoom: Bool { count < Self.collectedCountMax }
        while isActive, nextMilliseconds > 0, nextMilliseconds <= now, hasRoom, times.leftStepCount > 0,
            policies.overlapPolicy != .allowAll || buffer.count(where: { $0.overlap == .allowAll }) < startingCount
        {
            if nextSeconds > 0 {
                count += 1
                if now - nextMilliseconds > policies.catchupWindow.milliseconds {
                    missedCount += 1
                } else {
                    admit(
                        .init(
                            nominalSeconds: nextSeconds, dueMilliseconds: nextMilliseconds,
                            overlap: policies.overlapPolicy), capacity: capacity)
                }
            }
            seek(after: max(cursorSeconds, nextSeconds), &times)
        }
        while canBackfill, hasRoom, times.leftStepCount > 0 {
            let backfill = backfills[0]
            switch times.next(after: backfill.cursorSeconds) {
            case .at(let time) where time <= backfill.endSeconds:
                count += 1
                backfills[0].cursorSeconds = time
                admit(
                    .init(
                        nominalSeconds: time, dueMilliseconds: time * 1_000, overlap: backfill.overlap, isManual: true),
                    capacity: max(capacity, Self.backfilledCount))
            case .after(let time) where time < backfill.endSeconds: backfills[0].cursorSeconds = time
            default: backfills.removeFirst()
            }
        }
        return count > 0 || times.leftStepCount > 0
    }

    /// Applies the overlap policy. An action that is about to start counts as running.
    mutating func admit(_ action: BufferedAction, capacity: Int) {
        let aheadCount = (running == nil ? 0 : 1) + buffer.count { $0.overlap != .allowAll }
        switch action.overlap {
        // It leaves with the next entry.
        case .allowAll where !action.isManual: return buffer.append(action)
        case .allowAll, .bufferAll: break
        case .cancelOther, .terminateOther:
            let count = buffer.count
            buffer.removeAll { $0.overlap == .cancelOther || $0.overlap == .terminateOther }
            skippedCount += Int64(count - buffer.count)
            // The run may have continued as new since, which forgets a request to cancel.
            running?.isCancelRequested = false
        default:
            if aheadCount > (action.overlap == .bufferOne ? 1 : 0) {
                skippedCount += 1
                return
            }
        }
        if buffer.count < capacity { buffer.append(action) } else { droppedCount += 1 }
    }

    // MARK: - Runs

    mutating func didStart(_ action: BufferedAction, as run: Temporal.WorkflowExecution, at now: Int64) {
        actionCount += 1
        if !action.isManual, state.limitedActions { state.remainingActions -= 1 }
        if action.overlap != .allowAll { running = ScheduledRun(workflowID: run.workflowID, firstRunID: run.runID) }
        if recent.count >= Self.recentCount { recent.removeFirst() }
        recent.append(
            .init(
                scheduleTime: .init(milliseconds: action.dueMilliseconds), actualTime: .init(milliseconds: now),
                startWorkflowResult: run, startWorkflowStatus: .running))
    }

    /// The first runs of the chains whose end changes something here.
    var watchedRunIDs: [String] {
        let listed = recent.filter { $0.startWorkflowStatus == .running }.compactMap { $0.startWorkflowResult?.runID }
        return running.map { listed + [$0.firstRunID] } ?? listed
    }

    mutating func note(_ status: Temporal.WorkflowExecutionStatus, ofChain firstRunID: String) {
        guard let place = recent.firstIndex(where: { $0.startWorkflowResult?.runID == firstRunID }) else { return }
        recent[place].startWorkflowStatus = status
    }

    mutating func pause(_ notes: String) {
        (state.paused, state.notes) = (true, notes)
        revision += 1
    }

    // MARK: - Requests

    /// Ids of requests that one schedule remembers, so that a repeated trigger or backfill does not act again.
    static let requestCountMax = 64

    /// False: it has had the request before.
    mutating func remember(_ requestID: String) -> Bool {
        var hash = StableHash()
        hash.add(requestID)
        guard requestID.isEmpty || !requestHashes.contains(hash.mixed) else { return false }
        if requestHashes.count >= Self.requestCountMax { requestHashes.remove(at: 1) }
        requestHashes.append(hash.mixed)
        return true
    }

    var conflictToken: [UInt8] { withUnsafeBytes(of: revision.bigEndian) { Array($0) } }

    mutating func apply(_ patch: Temporal.SchedulePatch, at now: Int64, _ times: inout ScheduleTimes, capacity: Int)
        throws(ExecutionRejection)
    {
        guard backfills.count + patch.backfillRequest.count <= Self.backfillCountMax else {
            throw .exhausted("the schedule has \(backfills.count) unfinished backfills: wait until some have ended")
        }
        let usual = policies.overlapPolicy
        func overlap(_ asked: Temporal.ScheduleOverlapPolicy) -> Temporal.ScheduleOverlapPolicy {
            asked == .unspecified ? usual : asked
        }
        if let trigger = patch.triggerImmediately {
            let time = trigger.scheduledTime.map { $0.scheduleSeconds * 1_000 } ?? now
            let dropped = droppedCount
            admit(
                .init(
                    nominalSeconds: time / 1_000, dueMilliseconds: time, overlap: overlap(trigger.overlapPolicy),
                    isManual: true), capacity: capacity)
            guard droppedCount == dropped else {
                throw .exhausted("\(buffer.count) actions of the schedule wait: trigger it when some have started")
            }
        }
        backfills += patch.backfillRequest.map {
            PendingBackfill(
                cursorSeconds: $0.startTime?.secondsBefore ?? 0, endSeconds: $0.endTime?.scheduleSeconds ?? 0,
                overlap: overlap($0.overlapPolicy))
        }
        if !patch.pause.isEmpty { pause(patch.pause) }
        guard !patch.unpause.isEmpty else { return }
        // Times within a pause are not made up.
        if state.paused { seek(after: now / 1_000, &times) }
        (state.paused, state.notes) = (false, patch.unpause)
        revision += 1
    }
}

extension Temporal.SchedulePolicies {
    func workflowID(prefix: String, at nominalSeconds: Int64) -> String {
        keepOriginalWorkflowID ? prefix : prefix + "-" + CivilDate.text(seconds: nominalSeconds)
    }
}
