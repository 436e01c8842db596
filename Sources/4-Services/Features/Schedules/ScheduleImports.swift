import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

// How a schedule of another cluster continues here.
extension ScheduleCalls {
    func checkSchedule(_ call: any ServiceCall, _ request: CheckScheduleRequest) {
        let parsed = Result { () throws(FilterProblem) in try FilterSyntax(request.query) }
        guard let filter = call.accept(parsed), let original = call.schedule(in: request.description) else { return }
        let schedule = original.schedule ?? .init()
        lookUpCode(of: schedule, in: request.namespaceName, for: call) {
            var definition = ScheduleDefinition(spec: .init(), action: schedule.action?.startWorkflow ?? .init())
            let known = [
                "WorkflowType": definition.action.workflowType.name,
                "TaskQueue": definition.action.taskQueue?.name ?? "",
                "TemporalScheduledById": request.scheduleID, "ExecutionStatus": "Running",
            ]
            let limits = workflows.engine.namespaces.limits(of: request.namespaceName)
            var problem = prepare(&definition, schedule.policies ?? .init(), limits, in: request.namespaceName)
            do throws(SpecProblem) { _ = try schedule.spec?.canonical() } catch { problem = error.message }
            let isSelected = filter.surelyHolds(for: known)
            call.respond(CheckScheduleResponse(isSelected: isSelected, problem: problem ?? ""))
        }
    }

    func importSchedule(_ call: any ServiceCall, _ request: ImportScheduleRequest) {
        guard let original = call.schedule(in: request.description) else { return }
        let running = original.info?.runningWorkflows.last
        let command = ExecutionCommand.ImportSchedule(
            scheduleID: request.scheduleID, conflictToken: original.conflictToken, state: original.schedule?.state,
            info: original.info, cursorSeconds: request.cursorSeconds,
            running: running.map { ScheduledRun(workflowID: $0.workflowID, firstRunID: $0.runID) },
            outcome: ScheduleOutcome(result: request.lastResult, failure: request.lastFailure),
            waitingCount: request.waitingCount)
        workflows.execute(.importSchedule(command), in: request.namespaceName, for: call)
    }
}

extension ServiceCall {
    fileprivate func schedule(in bytes: [UInt8]) -> Temporal.DescribeScheduleResponse? {
        let description = try? Temporal.DescribeScheduleResponse(decoding: bytes)
        if description == nil { fail(.invalidArgument, "the description is no DescribeScheduleResponse") }
        return description
    }
}

extension FilterSyntax {
    /// Whether these values of attributes meet the filter, whatever the others are.
    func surelyHolds(for known: [String: String]) -> Bool {
        root.holds { term in known[term.name].map(term.surelyHolds) ?? false }
    }
}

extension FilterSyntax.Comparison {
    fileprivate func surelyHolds(for value: String) -> Bool {
        let texts = literals.compactMap { literal -> String? in if case .text(let text) = literal { text } else { nil }
        }
        guard texts.count == literals.count else { return false }
        switch operation {
        case .equal, .oneOf: return texts.contains { $0.isExactly(value) } != isNegated
        case .startsWith: return texts.contains { value.utf8.starts(with: $0.utf8) } != isNegated
        case .isSet: return !isNegated
        default: return false
        }
    }
}

extension ScheduleProgress {
    /// The original had accepted these times, so the catch-up window does not apply.
    fileprivate mutating func takeWaiting(_ count: Int64, _ times: inout ScheduleTimes, at now: Int64) {
        var leftCount = min(count, Int64(Self.bufferedCountMax))
        times.leftStepCount = 10 * ScheduleTimes.stepCountMax
        while leftCount > 0, nextMilliseconds > 0, nextMilliseconds <= now, times.leftStepCount > 0 {
            if nextSeconds > 0 {
                leftCount -= 1
                admitNextTime(times, capacity: Self.bufferedCountMax)
            }
            seek(after: max(cursorSeconds, nextSeconds), &times)
        }
    }

    /// An imported run of another shard reports its release, by which it counts as running, and later its end.
    fileprivate func hasHeardEnd(of run: ScheduledRun) -> Bool {
        running == nil && remote?.heard.contains { $0.firstRunID == run.firstRunID } == true
    }
}

extension Schedules {
    /// The id of a paused schedule whose start of a workflow in another shard has no answer yet.
    func pausedStarter(in namespace: Namespace) -> String? {
        (senders[namespace.number] ?? [:]).values.ordered().compactMap { self[$0] }.first {
            $0.progress.state.paused && $0.progress.order?.action != nil
        }?.id
    }

    /// An application that has been switched must not activate a copy while its original may act.
    func requireHandover(of schedule: Schedule, _ entry: ScheduleEntry) throws(ExecutionRejection) {
        guard rules.handsOverSchedules, schedule.progress.state.isWaiting,
            entry.namespace.record.journal?.isUnfinished == true
        else { return }
        throw .unavailable("schedule '\(schedule.id)' is being imported: try again after the import")
    }

    /// The conflict token makes a repeated entry fail, which would otherwise set the cursor back.
    func apply(_ moved: ExecutionCommand.ImportSchedule, _ entry: ScheduleEntry, _ engine: ExecutionMachine)
        throws(ExecutionRejection)
    {
        let old = try find(moved.scheduleID, entry)
        var (schedule, progress) = (old, old.progress)
        guard progress.state.paused, moved.conflictToken == progress.conflictToken,
            moved.running.map({
                entry.namespace.owns(id: $0.workflowID) ? engine.isRunning($0) : !progress.hasHeardEnd(of: $0)
            }) ?? true
        else { throw .precondition("schedule '\(old.id)' has changed, or its workflow has ended: read both again") }
        // Numbers from outside must not overflow later.
        func count(_ number: Int64) -> Int64 { min(max(number, 0), 1 << 40) }
        func time(_ time: Temporal.Timestamp?) -> Temporal.Timestamp {
            .init(seconds: time?.scheduleSeconds ?? 0, nanos: min(max(time?.nanos ?? 0, 0), 999_999_999))
        }
        let info = moved.info ?? .init()
        progress.state = moved.state ?? .init()
        progress.state.remainingActions = max(0, progress.state.remainingActions)
        (progress.actionCount, progress.missedCount) = (count(info.actionCount), count(info.missedCatchupWindow))
        (progress.skippedCount, progress.droppedCount) = (count(info.overlapSkipped), count(info.bufferDropped))
        progress.recent = info.recentActions.suffix(ScheduleProgress.recentCount).map {
            var action = $0
            (action.scheduleTime, action.actualTime) = (time($0.scheduleTime), time($0.actualTime))
            return action
        }
        progress.running = moved.running ?? progress.running
        // A run has one watcher.
        progress.recent.removeAll { isWatched($0.startWorkflowResult?.runID ?? "", byOtherThan: old) }
        if let run = progress.running, isWatched(run.firstRunID, byOtherThan: old) { progress.running = nil }
        if !progress.state.paused {
            var times = old.times(old.definition, engine.zones, rules)
            progress.pauses = []
            progress.seek(after: Temporal.Timestamp(seconds: moved.cursorSeconds).scheduleSeconds, &times)
            if rules.handsOverSchedules { progress.takeWaiting(moved.waitingCount, &times, at: entry.milliseconds) }
        }
        progress.revision += 1
        progress.settle(at: entry.milliseconds, rules)
        (schedule.progress, schedule.outcome) = (progress, moved.outcome ?? .init())
        try requireRoom(for: schedule.byteCount - old.byteCount)
        saveImported(schedule, takenCount: progress.accountedCount - old.progress.accountedCount)
    }
}
