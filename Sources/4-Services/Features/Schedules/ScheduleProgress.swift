import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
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

    /// Actions of one schedule that wait in its buffer for a run to end. Further times wait as ranges, and further triggers are
    /// refused.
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
    var isActive: Bool { !state.paused && !isSpent }
    /// It has started as many actions as it may.
    var isSpent: Bool { state.limitedActions && state.remainingActions <= 0 }

    /// Each time that has come, and each trigger, is in exactly one of these counts.
    var accountedCount: Int64 { actionCount + skippedCount + missedCount + droppedCount + Int64(waitingCount) }

    /// It waits for the end of the pause.
    private func isHeld(_ action: BufferedAction) -> Bool { state.paused && (!action.isManual || action.isRestored) }

    var operation: Operation? {
        func first(_ overlap: Temporal.ScheduleOverlapPolicy) -> Int? {
            buffer.firstIndex { $0.overlap == overlap && !isHeld($0) }
        }
        guard order == nil else { return nil }
        if let place = first(.allowAll) { return .start(place) }
        guard let running else { return buffer.firstIndex { !isHeld($0) }.map(Operation.start) }
        if first(.terminateOther) != nil { return .terminate(running) }
        return !running.isCancelRequested && first(.cancelOther) != nil ? .cancel(running) : nil
    }

    /// The place of the backfill that may add to the buffer now.
    private var nextBackfill: Int? {
        guard let place = backfills.firstIndex(where: { !$0.isRestored }) else { return nil }
        // The other policies keep one action at most.
        guard [.bufferAll, .allowAll].contains(backfills[place].overlap) else { return place }
        return buffer.count { !isHeld($0) } < Self.backfilledCount ? place : nil
    }

    /// From when on `collect` has something to do, if no action leaves the buffer.
    var nextCollectionMilliseconds: Int64? {
        if nextBackfill != nil || needsRefill { return 0 }
        return isActive && nextMilliseconds > 0 && takesTimes(startingCount: 1) ? nextMilliseconds : nil
    }

    private func takesTimes(startingCount: Int) -> Bool {
        // A time after the last action would count as skipped or dropped.
        if state.limitedActions, state.remainingActions == 1, order?.action?.isManual == false { return false }
        return policies.overlapPolicy != .allowAll || buffer.count(where: { $0.overlap == .allowAll }) < startingCount
    }

    /// Before the first start it is the time of the creation.
    var lastStartMilliseconds: Int64 { recent.last?.actualTime?.milliseconds ?? createdMilliseconds }

    /// Call it after each change.
    /// - Parameter rests: the change has achieved nothing, and the same again would achieve nothing, either.
    mutating func settle(at now: Int64, _ rules: Rules, rests: Bool = false) {
        if !rules.accountsForTimes {
            if !isActive { buffer.removeAll { !$0.isManual && !$0.isRestored } }
        } else if isSpent {
            droppedCount += Int64(buffer.count { !$0.isManual }) + rangedCount
            buffer.removeAll { !$0.isManual }
            ranges = []
        }
        if !isActive || nextMilliseconds == 0 && buffer.isEmpty { unblock() }
        if !state.paused {
            pausedMilliseconds = 0
            for place in buffer.indices where buffer[place].isRestored { buffer[place].isRestored = false }
            for place in backfills.indices { backfills[place].isRestored = false }
        }
        let soonest = max(1, now + (rests ? Self.restMilliseconds : 0))
        if running == nil { remote?.missingMilliseconds = 0 }
        if operation != nil || nextBackfill != nil || needsRefill {
            dueMilliseconds = soonest
        } else if order != nil {
            dueMilliseconds = nextCollectionMilliseconds.map { max($0, soonest) } ?? 0
        } else if let check = nextCheckMilliseconds {
            dueMilliseconds = max(min(check, nextCollectionMilliseconds ?? .max), soonest)
        } else {
            dueMilliseconds = isActive && nextMilliseconds > 0 ? max(nextMilliseconds, soonest) : 0
        }
    }

    // MARK: - Times

    /// Continues with the times after `cursor` that are in no pause.
    mutating func seek(after cursor: Int64, _ times: inout ScheduleTimes) {
        pauses.removeAll { $0.throughSeconds <= cursor }
        switch times.next(after: cursor) {
        case .at(let time):
            if let pause = pauses.first(where: { $0.afterSeconds < time && time <= $0.throughSeconds }) {
                reached("a schedule that is behind skips a past pause")
                return seek(after: pause.throughSeconds, &times)
            }
            (cursorSeconds, nextSeconds, nextMilliseconds) = (cursor, time, times.dueMilliseconds(of: time))
        case .after(let time): (cursorSeconds, nextSeconds, nextMilliseconds) = (time, 0, (time + 1) * 1_000)
        case .never: (cursorSeconds, nextSeconds, nextMilliseconds) = (cursor, 0, 0)
        }
    }

    /// Moves times that have come, and those of backfills, to the buffer. False: it has searched, and found none.
    /// - Parameter capacity: of the buffer.
    /// - Parameter startingCount: of the actions that may overlap. Further ones wait behind the cursor, where none is dropped.
    mutating func collect(at now: Int64, _ times: inout ScheduleTimes, capacity: Int, startingCount: Int = 1) -> Bool {
        var count = refill(&times, capacity: capacity)
        count += collectScheduled(at: now, &times, capacity: capacity, startingCount: startingCount)
        count += collectBackfills(&times, capacity: capacity, countMax: Self.collectedCountMax - count)
        return count > 0 || times.leftStepCount > 0
    }

    /// Returns how many times it has found.
    @discardableResult
    mutating func collectScheduled(at now: Int64, _ times: inout ScheduleTimes, capacity: Int, startingCount: Int)
        -> Int
    {
        var count = 0
        while isActive, nextMilliseconds > 0, nextMilliseconds <= now, count < Self.collectedCountMax,
            times.leftStepCount > 0, takesTimes(startingCount: startingCount)
        {
            if nextSeconds > 0 {
                count += 1
                if now - nextMilliseconds > policies.catchupWindow.milliseconds {
                    reached("a schedule misses a time after its catch-up window")
                    missedCount += 1
                } else {
                    if times.rules.accountsForTimes { countAsBlocked(at: now) }
                    admitNextTime(times, capacity: capacity)
                }
            }
            seek(after: max(cursorSeconds, nextSeconds), &times)
            // An outage may have more times than this entry takes, and none but its last may start.
            if times.keepsLatest, nextSeconds > 0, nextMilliseconds <= now { skipOvertakenTimes() }
        }
        times.takenCount += Int64(count)
        return count
    }

    /// Returns how many times it has found.
    @discardableResult
    mutating func collectBackfills(_ times: inout ScheduleTimes, capacity: Int, countMax: Int) -> Int {
        var count = 0
        while let place = nextBackfill, count < countMax, times.leftStepCount > 0 {
            let backfill = backfills[place]
            switch times.next(after: backfill.cursorSeconds) {
            case .at(let time) where time <= backfill.endSeconds:
                count += 1
                backfills[place].cursorSeconds = time
                let action = BufferedAction(
                    nominalSeconds: time, dueMilliseconds: time * 1_000, overlap: backfill.overlap, isManual: true,
                    followsPolicy: backfill.followsPolicy)
                admit(action, capacity: max(capacity, buffer.count(where: isHeld) + Self.backfilledCount))
            case .after(let time) where time < backfill.endSeconds: backfills[place].cursorSeconds = time
            default: backfills.remove(at: place)
            }
        }
        times.takenCount += Int64(count)
        return count
    }

    /// The next time counts as blocked until a run starts or ends. After an outage, those from before the last start do not.
    private mutating func countAsBlocked(at now: Int64) {
        guard nextMilliseconds > recent.last?.actualTime?.milliseconds ?? 0 else { return }
        if blockedCount == 0 { blockedMilliseconds = now }
        blockedCount += 1
    }

    mutating func unblock() { (blockedCount, blockedMilliseconds) = (0, 0) }

    /// Applies the overlap policy. An action that is about to start counts as running.
    /// - Parameter keepsLatest: the schedule's own time replaces those that wait.
    mutating func admit(_ action: BufferedAction, capacity: Int, keepsLatest: Bool = false) {
        if keepsLatest, !action.isManual {
            skipOvertakenTimes()
            if action.overlap == .bufferOne { return buffer.append(action) }
        }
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
            // Only here: with `allowAll`, one entry may admit 100,000 overdue actions.
            let isStarting = order?.action.map { $0.overlap != .allowAll } ?? false
            let aheadCount =
                (running != nil || isStarting ? 1 : 0)
                + buffer.count { $0.overlap != .allowAll && (!isHeld($0) || isHeld(action)) }
            if aheadCount > (action.overlap == .bufferOne ? 1 : 0) {
                skippedCount += 1
                return
            }
        }
        if buffer.count < capacity { buffer.append(action) } else { droppedCount += 1 }
    }

    // MARK: - Runs

    mutating func didStart(_ action: BufferedAction, as run: Temporal.WorkflowExecution, at now: Int64, _ rules: Rules)
    {
        actionCount += 1
        unblock()
        // An update may have taken the last action away while this one was in flight.
        if !action.isManual, state.limitedActions, !isSpent {
            state.remainingActions -= 1
            if rules.guardsRemainingActions { revision += 1 }
        }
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

    func hasStartedRecently(_ firstRunID: String) -> Bool {
        recent.contains { $0.startWorkflowResult?.runID == firstRunID }
    }

    mutating func note(_ status: Temporal.WorkflowExecutionStatus, ofChain firstRunID: String) {
        guard let place = recent.firstIndex(where: { $0.startWorkflowResult?.runID == firstRunID }) else { return }
        recent[place].startWorkflowStatus = status
    }

    // MARK: - Requests

    /// Ids of requests that one schedule remembers, so that a repeated trigger or backfill does not act again.
    static let requestCountMax = 64

    /// False: it has had the request before.
    mutating func remember(_ requestID: String) -> Bool {
        var hash = StableHash()
        hash.add(requestID)
        guard requestID.isEmpty || !requestHashes.contains(hash.mixed) else {
            reached("a request to a schedule is repeated")
            return false
        }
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
        let (usual, rules) = (policies.overlapPolicy, times.rules)
        func overlap(_ asked: Temporal.ScheduleOverlapPolicy) -> Temporal.ScheduleOverlapPolicy {
            asked == .unspecified ? usual : asked
        }
        if let trigger = patch.triggerImmediately {
            let time = trigger.scheduledTime.map { $0.scheduleSeconds * 1_000 } ?? now
            let dropped = droppedCount
            var action = BufferedAction(
                nominalSeconds: time / 1_000, dueMilliseconds: time, overlap: overlap(trigger.overlapPolicy),
                isManual: true)
            if rules.accountsForTimes {
                (action.isTrigger, action.followsPolicy) = (true, trigger.overlapPolicy == .unspecified)
            }
            admit(action, capacity: capacity)
            times.takenCount += 1
            guard droppedCount == dropped else {
                throw .exhausted("\(buffer.count) actions of the schedule wait: trigger it when some have started")
            }
        }
        backfills += patch.backfillRequest.map {
            PendingBackfill(
                cursorSeconds: $0.startTime?.secondsBefore ?? 0, endSeconds: $0.endTime?.scheduleSeconds ?? 0,
                overlap: overlap($0.overlapPolicy),
                followsPolicy: rules.accountsForTimes && $0.overlapPolicy == .unspecified)
        }
        if !patch.pause.isEmpty {
            if rules.accountsForTimes { collectScheduled(at: now, &times, capacity: capacity, startingCount: 1) }
            pause(patch.pause, at: now, rules)
        }
        guard !patch.unpause.isEmpty else { return }
        if state.paused { skipPause(until: now, &times) }
        (state.paused, state.notes) = (false, patch.unpause)
        revision += 1
    }
}

extension Temporal.SchedulePolicies {
    func workflowID(prefix: String, at nominalSeconds: Int64) -> String {
        keepOriginalWorkflowID ? prefix : prefix + "-" + CivilDate.text(seconds: nominalSeconds)
    }
}
