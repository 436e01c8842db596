import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

// What pauses and updates do to the times of a schedule. The cursor may be behind, for a jitter or after an outage, and these times
// must not get lost. `now` is in milliseconds.
extension ScheduleProgress {
    /// Pauses that a schedule remembers while it makes up earlier times. With a further one, the times between the last two are dropped.
    static let pauseCountMax = 64

    mutating func pause(_ notes: String, at now: Int64, _ rules: Rules) {
        if !state.paused, rules.accountsForTimes { pausedMilliseconds = now }
        (state.paused, state.notes) = (true, notes)
        revision += 1
    }

    /// Leaves out the times from the beginning of the pause until now.
    mutating func skipPause(until now: Int64, _ times: inout ScheduleTimes) {
        var pause = PastPause(afterSeconds: pausedMilliseconds / 1_000, throughSeconds: now / 1_000)
        guard pausedMilliseconds > 0, !isSpent, mayHaveTime(through: pause.afterSeconds) else {
            return seek(after: pause.throughSeconds, &times)
        }
        if case .at(let time) = times.next(after: pause.afterSeconds), time > pause.throughSeconds { return }
        if let last = pauses.last, last.throughSeconds >= pause.afterSeconds || pauses.count >= Self.pauseCountMax {
            let count = times.list(
                after: last.throughSeconds, through: pause.afterSeconds, count: ScheduleTimes.stepCountMax
            ).times.count
            droppedCount += Int64(count)
            times.takenCount += Int64(count)
            pause.afterSeconds = pauses.removeLast().afterSeconds
        }
        pauses.append(pause)
    }

    private func mayHaveTime(through seconds: Int64) -> Bool {
        nextMilliseconds > 0 && max(nextSeconds, cursorSeconds + 1) <= seconds
    }

    /// Takes the times, the policies and the state of an update. What was due before it still happens.
    /// - Parameter changed: nil if the specification stays the same.
    mutating func apply(
        _ update: ExecutionCommand.UpdateSchedule, at now: Int64, _ times: inout ScheduleTimes,
        changingTo changed: ScheduleTimes?, capacity: Int
    ) throws(ExecutionRejection) {
        let wasPaused = state.paused
        if !isActive { skipPause(until: now, &times) }
        state.paused = false
        collectScheduled(at: now, &times, capacity: capacity, startingCount: Self.collectedCountMax)
        state.paused = wasPaused
        collectBackfills(&times, capacity: capacity, countMax: Self.collectedCountMax)
        if var changed {
            try replace(&times, by: &changed, at: now, capacity: capacity)
            keepInRanges(times.spec)
        }
        (policies, state) = (update.policies, update.state)
        if state.paused, !wasPaused { pausedMilliseconds = now }
        followOverlapPolicy(keepsLatest: update.definition.keepsLatestTime(with: policies, times.rules))
    }

    /// Takes the overdue old times into the buffer. Drops the others that have come, except one that waits for its jitter and still matches.
    private mutating func replace(_ old: inout ScheduleTimes, by new: inout ScheduleTimes, at now: Int64, capacity: Int)
        throws(ExecutionRejection)
    {
        let seconds = now / 1_000
        let refusal = ExecutionRejection.precondition(
            "the schedule has too many overdue times to change them now: let it run with a short catch-up window first")
        var kept: Int64?
        old.leftStepCount = 10 * ScheduleTimes.stepCountMax
        while mayHaveTime(through: seconds) {
            guard old.leftStepCount > 0 else { throw refusal }
            if nextSeconds > 0, nextMilliseconds > now, new.next(after: nextSeconds - 1) == .at(nextSeconds) {
                kept = nextSeconds
            } else if nextSeconds > 0, old.rules.keepsOverdueActions, !isSpent, nextMilliseconds <= now,
                now - nextMilliseconds <= policies.catchupWindow.milliseconds
            {
                let dropped = droppedCount
                admitNextTime(old, capacity: capacity)
                guard droppedCount == dropped else { throw refusal }
                old.takenCount += 1
            } else if nextSeconds > 0 {
                droppedCount += 1
                old.takenCount += 1
            }
            seek(after: max(cursorSeconds, nextSeconds), &old)
        }
        // The new times begin now.
        pauses = kept.map { [PastPause(afterSeconds: $0, throughSeconds: seconds)] } ?? []
        seek(after: kept.map { $0 - 1 } ?? seconds, &new)
    }

    /// Admits again what waits under an earlier policy of the schedule.
    private mutating func followOverlapPolicy(keepsLatest: Bool) {
        if let last = dissolveRanges() { buffer.append(last) }
        let (policy, waiting) = (policies.overlapPolicy, buffer)
        for place in backfills.indices where backfills[place].followsPolicy { backfills[place].overlap = policy }
        buffer = []
        for var action in waiting {
            if action.overlap != policy, !action.isManual || action.followsPolicy {
                reached("a schedule's update changes the policy of a waiting action")
                action.overlap = policy
                admit(action, capacity: .max, keepsLatest: keepsLatest)
            } else {
                buffer.append(action)
            }
        }
    }
}

extension Schedules {
    /// Pauses the schedules of a backup, with their triggers and backfills, and returns how many it has paused. It is no entry of the
    /// log, so only the first state of a new cluster may be changed so.
    package static func pauseRestored(in engine: ExecutionMachine) -> Int {
        guard let schedules = engine.scheduler as? Schedules else { return 0 }
        let acting = schedules.schedules {
            !$0.progress.state.paused || !$0.progress.backfills.isEmpty
                || $0.progress.buffer.contains(where: \.isManual)
        }
        for var schedule in acting {
            reached("a restore pauses a schedule")
            var progress = schedule.progress
            let notes = ScheduleTrouble.restoreNotes + (progress.state.notes.isEmpty ? "" : "; " + progress.state.notes)
            // The pause begins with the backup, because the old cluster may have acted on later times.
            progress.pause(
                String(decoding: notes.utf8.prefix(900), as: UTF8.self), at: engine.newestMilliseconds, .newest)
            for place in progress.buffer.indices { progress.buffer[place].isRestored = true }
            for place in progress.backfills.indices { progress.backfills[place].isRestored = true }
            progress.settle(at: engine.newestMilliseconds, .newest)
            schedule.progress = progress
            schedules.save(schedule)
        }
        return acting.count
    }
}
