import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

// What the entries of the log do to schedules. Each changes a copy, so a refused one leaves nothing.
extension Schedules: Scheduler {
    /// Time zones that a cluster knows. The zone database has about 600.
    private static let zoneCountMax = 2_000

    package func apply(
        _ command: ScheduleChange, _ entry: ScheduleEntry, in engine: ExecutionMachine,
        perform: (ExecutionCommand) -> ExecutionResult
    ) throws(ExecutionRejection) {
        func noteOverride(of id: String) {
            engine.noteOverride(of: Declaration.name(ofSchedule: id), isKeptWithoutApp: false, at: entry.index)
        }
        switch command {
        case .createSchedule(let creation): try apply(creation, entry, engine)
        case .updateSchedule(let update):
            let before = try find(update.scheduleID, entry).declaredValue
            try apply(update, entry, engine)
            if try find(update.scheduleID, entry).declaredValue != before { noteOverride(of: update.scheduleID) }
        case .patchSchedule(let patch):
            var schedule = try find(patch.scheduleID, entry)
            guard schedule.progress.remember(patch.requestID) else { return }
            try requireHandover(of: schedule, entry)
            if isOverfull { try requireRoom(for: patch.patch.backfillRequest.count) }
            var times = schedule.times(schedule.definition, engine.zones, rules)
            try schedule.progress.apply(patch.patch, at: entry.milliseconds, &times, capacity: bufferCapacity)
            schedule.progress.settle(at: entry.milliseconds, rules)
            save(schedule, takenCount: times.takenCount)
        case .importSchedule(let moved): try apply(moved, entry, engine)
        case .deleteSchedule(let deletion):
            remove(try find(deletion.scheduleID, entry))
            noteOverride(of: deletion.scheduleID)
        case .advanceSchedule(let advance): try apply(advance, entry, engine, perform)
        case .timeZone(let zone): try learn(zone.rules, at: entry.milliseconds, engine)
        }
    }

    func find(_ id: String, _ entry: ScheduleEntry) throws(ExecutionRejection) -> Schedule {
        guard let schedule = self[id, in: entry.namespace.number] else { throw .notFound(Self.absence(of: id)) }
        return schedule
    }

    package func pauseNotes(ofSchedule id: String, in namespace: Namespace.Number) -> String? {
        guard let state = self[id, in: namespace]?.progress.state, state.paused else { return nil }
        return state.notes
    }

    static func absence(of id: String) -> String { "schedule not found for ID: \(id)" }

    // MARK: - Creating and updating

    private func apply(_ creation: ExecutionCommand.CreateSchedule, _ entry: ScheduleEntry, _ engine: ExecutionMachine)
        throws(ExecutionRejection)
    {
        let (id, now) = (creation.scheduleID, entry.milliseconds)
        if var present = self[id, in: entry.namespace.number] {
            guard present.progress.remember(creation.requestID) else { return }
            throw .scheduleExists(id)
        }
        if entry.namespace.record.isDeprecated { throw .namespaceDeprecated(entry.namespace.name) }
        let definition = try checked(creation.definition, of: id, engine)
        var schedule = Schedule(
            number: entry.index, namespace: entry.namespace.number, id: id, storedDefinition: definition.encoded(),
            progress: .init(
                policies: creation.policies, state: creation.state, zone: definition.spec.timezoneName, revision: 1,
                createdMilliseconds: now))
        try requireRoom(for: schedule.byteCount)
        _ = schedule.progress.remember(creation.requestID)
        var times = schedule.times(definition, engine.zones, rules)
        schedule.progress.seek(after: now / 1_000, &times)
        if let patch = creation.patch { try schedule.progress.apply(patch, at: now, &times, capacity: bufferCapacity) }
        schedule.progress.settle(at: now, rules)
        save(schedule, [.definition, .attributes], takenCount: times.takenCount)
    }

    private func apply(_ update: ExecutionCommand.UpdateSchedule, _ entry: ScheduleEntry, _ engine: ExecutionMachine)
        throws(ExecutionRejection)
    {
        var schedule = try find(update.scheduleID, entry)
        var progress = schedule.progress
        let now = entry.milliseconds
        guard progress.remember(update.requestID) else { return }
        guard update.conflictToken.isEmpty || update.conflictToken == progress.conflictToken else {
            throw .precondition(
                "schedule '\(schedule.id)' has changed since its conflict token was read: read it again")
        }
        if !update.state.isWaiting { try requireHandover(of: schedule, entry) }
        let old = schedule.definition
        var definition = try checked(update.definition, of: schedule.id, engine)
        definition.memo = definition.memo ?? old.memo
        definition.searchAttributes = definition.searchAttributes ?? old.searchAttributes
        let stored = definition.encoded()
        try requireRoom(for: stored.count - schedule.storedDefinition.count)

        var times = schedule.times(old, engine.zones, rules)
        if rules.accountsForTimes {
            let changed = definition.spec == old.spec ? nil : schedule.times(definition, engine.zones, rules)
            try progress.apply(update, at: now, &times, changingTo: changed, capacity: bufferCapacity)
        } else {
            _ = progress.collect(
                at: now, &times, capacity: bufferCapacity, startingCount: ScheduleProgress.collectedCountMax)
            let waiting = progress.isActive ? progress.nextSeconds : 0
            times = schedule.times(definition, engine.zones, rules)
            let keepsWaiting = waiting > 0 && waiting <= now / 1_000 && times.next(after: waiting - 1) == .at(waiting)
            progress.seek(after: keepsWaiting ? waiting - 1 : now / 1_000, &times)
            (progress.policies, progress.state) = (update.policies, update.state)
        }
        progress.zone = definition.spec.timezoneName
        (progress.revision, progress.updatedMilliseconds) = (progress.revision + 1, now)
        progress.settle(at: now, rules)
        (schedule.progress, schedule.storedDefinition) = (progress, stored)
        save(schedule, [.definition, .attributes], takenCount: times.takenCount)
    }

    /// With the types of its search attributes.
    private func checked(_ definition: ScheduleDefinition, of id: String, _ engine: ExecutionMachine)
        throws(ExecutionRejection) -> ScheduleDefinition
    {
        guard engine.zones.rules(of: definition.spec.timezoneName) != nil else { throw .outdated }
        var start = definition.action.request
        start.addAttributes(scheduleID: id, nominalSeconds: 0)
        try Validation.refuse(for: engine.problem(in: definition.searchAttributes))
        try Validation.refuse(for: engine.problem(in: start.searchAttributes))
        var typed = definition
        typed.searchAttributes?.clean(engine.searchAttributes, engine.rules)
        typed.action.searchAttributes?.clean(engine.searchAttributes, engine.rules)
        return typed
    }

    func requireRoom(for added: Int) throws(ExecutionRejection) {
        guard added > 0, byteCount + added > byteCountLimit else { return }
        throw .precondition(
            "\(count) schedules take \(byteCount) bytes, and may take \(byteCountLimit): delete some, or shorten their inputs"
        )
    }

    // MARK: - Acting

    /// The entry that starts a run also takes its action from the buffer. So an entry that comes twice, or from a former leader,
    /// finds nothing to start.
    private func apply(
        _ advance: ExecutionCommand.AdvanceSchedule, _ entry: ScheduleEntry, _ engine: ExecutionMachine,
        _ perform: (ExecutionCommand) -> ExecutionResult
    ) throws(ExecutionRejection) {
        var schedule = try find(advance.scheduleID, entry)
        if schedule.progress.awaitsRelease { return }
        let (definition, now, namespace) = (schedule.definition, entry.milliseconds, entry.namespace.name)
        let isLocal = entry.namespace.owns(id: advance.workflowID)
        // A recovery may have lost the run.
        if isLocal, let run = schedule.progress.running, run.workflowID.isExactly(advance.workflowID),
            !engine.isRunning(run)
        {
            schedule.progress.running = nil
        }
        var times = schedule.times(definition, engine.zones, rules)
        var rests = !schedule.progress.collect(at: now, &times, capacity: bufferCapacity)
        var ending: ExecutionCommand?
        let isNamed = !advance.workflowID.isEmpty && schedule.target(definition).isExactly(advance.workflowID)
        let (execution, identity) = (
            Temporal.WorkflowExecution(workflowID: advance.workflowID), schedule.identity(in: namespace)
        )
        switch isNamed ? schedule.progress.operation : nil {
        case .some
        where isLocal
            && engine.availability.isUnavailable(advance.workflowID, starting: definition.action.request.workflowKind):
            rests = true
        case .start(let place) where !isLocal:
            // The run id of a repeated entry is taken.
            if schedule.progress.hasStartedRecently(advance.runID) { break }
            let action = schedule.progress.buffer.remove(at: place)
            let start = schedule.start(action, definition, by: advance, in: namespace, rules)
            schedule.progress.send(
                .start(start), to: .init(workflowID: advance.workflowID, firstRunID: advance.runID), for: action, entry)
        case .start(let place):
            let start = schedule.start(schedule.progress.buffer[place], definition, by: advance, in: namespace, rules)
            let result = perform(.start(start))
            // A repeated entry finds its own run, which must not count for another action with the same workflow id.
            if rules.accountsForTimes, case .started(let run, _, _, _) = result, run != entry.index { break }
            var run = execution
            if case .started(_, let runID, _, _) = result { run.runID = runID }
            let room = engine.workflowIDByteCountMax(isSwiftWorkflow: start.function != nil)
            let count = schedule.progress.buffer.count
            let isTaken = schedule.progress.take(
                .init(toStart: result), ofActionAt: place, run, idByteCountMax: room, at: now, rules)
            // A renamed trigger stays in the buffer.
            rests = !isTaken || rests && schedule.progress.buffer.count == count
        case .cancel where entry.namespace.isOutOfBytes, .terminate where entry.namespace.isOutOfBytes:
            // The quota would refuse the run for which this one has to end.
            rests = true
        case .cancel(let run):
            schedule.progress.running?.isCancelRequested = true
            var request = Temporal.RequestCancelWorkflowExecutionRequest(
                workflowExecution: execution, identity: identity)
            (request.firstExecutionRunID, request.reason) = (run.firstRunID, "cancelled by schedule overlap policy")
            ending = .cancel(request: request)
        case .terminate(let run):
            var request = Temporal.TerminateWorkflowExecutionRequest(workflowExecution: execution, identity: identity)
            (request.firstExecutionRunID, request.reason) = (run.firstRunID, "terminated by schedule overlap policy")
            ending = .terminate(request: request)
        case nil: break
        }
        if !isLocal, let run = schedule.progress.running, let command = ending.take() {
            schedule.progress.send(command, to: run, entry)
        }
        schedule.progress.checkRemoteRun(entry)
        if isOverfull { schedule.progress.recent = schedule.progress.recent.suffix(1) }
        schedule.progress.settle(at: now, rules, rests: rests)
        save(schedule, takenCount: times.takenCount)
        // Last, because `didEnd` changes the schedule, too.
        if let ending { _ = perform(ending) }
    }

    package func didEnd(_ run: Execution, at milliseconds: Int64) {
        if let schedule = watcher(of: run) { didEnd(ScheduleReport(of: run), of: schedule, at: milliseconds) }
    }

    func didEnd(_ report: ScheduleReport, of watcher: Schedule, at milliseconds: Int64) {
        var schedule = watcher
        let status = report.status
        schedule.progress.note(status, ofChain: report.firstRunID)
        guard schedule.progress.running?.firstRunID == report.firstRunID else { return save(schedule) }
        schedule.progress.running = nil
        schedule.progress.remote?.refusalCount = 0
        schedule.progress.unblock()
        let before = schedule.outcome
        if let outcome = report.outcome {
            schedule.outcome = .init(
                result: status == .completed ? outcome.result : before.result, failure: outcome.failure)
        }
        if isOverfull, schedule.outcome.byteCount > before.byteCount { schedule.outcome = .init() }
        if status == .failed || status == .timedOut, schedule.progress.policies.pauseOnFailure,
            !schedule.progress.state.paused
        {
            let kind = status == .failed ? "failure" : "timeout"
            schedule.progress.pause(
                ScheduleTrouble.failureNotes + "\(kind): \(report.workflowID)", at: milliseconds, rules)
        }
        schedule.progress.settle(at: milliseconds, rules)
        let isSame = schedule.outcome.result == before.result && schedule.outcome.failure == before.failure
        save(schedule, isSame ? [] : .outcome)
    }

    package func didResume(_ run: Execution, at milliseconds: Int64) {
        guard let id = resumesContinuedActions ? run.scheduleID : run.request.scheduleID,
            let schedule = self[id, in: run.state.namespace]
        else { return }
        didResume(ScheduleReport(of: run), of: schedule, at: milliseconds)
    }

    func didResume(_ report: ScheduleReport, of named: Schedule, at milliseconds: Int64) {
        var schedule = named
        let chain = ScheduledRun(workflowID: report.workflowID, firstRunID: report.firstRunID)
        guard
            report.isImported && !isWatched(chain.firstRunID, byOtherThan: schedule)
                || schedule.progress.hasStartedRecently(chain.firstRunID)
        else { return }
        schedule.progress.note(.running, ofChain: chain.firstRunID)
        if schedule.progress.running == nil, schedule.progress.policies.overlapPolicy != .allowAll {
            schedule.progress.running = chain
        }
        schedule.progress.settle(at: milliseconds, rules)
        save(schedule)
    }

    // MARK: - Time zones

    /// Only a later release replaces a zone, so leaders with different files do not take turns.
    private func learn(_ offered: TimeZoneRules, at now: Int64, _ engine: ExecutionMachine) throws(ExecutionRejection) {
        let known = engine.zones[offered.name]
        if let known, known.release >= offered.release { return }
        guard offered.isWellFormed else { throw .invalid("the rules of the time zone are malformed") }
        let rules = known?.continued(by: offered, after: now / 1_000) ?? offered
        guard rules.isWellFormed, known != nil || engine.zones.count < Self.zoneCountMax else {
            throw .precondition("the cluster has no room for the time zone '\(offered.name)': use another one")
        }
        engine.zones[rules.name] = rules
        changes.zones.insert(rules.name)
        guard let known, known.changeSeconds != rules.changeSeconds || known.offsetSeconds != rules.offsetSeconds else {
            return
        }
        // Each finds its next time again, in an entry of its own.
        for var schedule in schedules(where: { $0.progress.zone == rules.name }) {
            schedule.progress.cursorSeconds = min(schedule.progress.cursorSeconds, now / 1_000)
            (schedule.progress.nextSeconds, schedule.progress.nextMilliseconds) = (0, max(1, now))
            schedule.progress.settle(at: now, engine.rules)
            save(schedule)
        }
    }
}

extension ScheduleProgress {
    /// Actions of the same second have the same workflow id. A trigger then tries again with the number of its action in the id.
    /// - Parameter room: by how many bytes the id may grow.
    private mutating func renameTrigger(at place: Int, room: Int) -> Bool {
        let suffix = max(buffer[place].suffix, actionCount) + 1
        guard buffer[place].isTrigger, !policies.keepOriginalWorkflowID, "-\(suffix)".utf8.count <= room else {
            return false
        }
        buffer[place].suffix = suffix
        return true
    }

    /// Takes the result of a start. False: the action has to be tried again after a rest.
    /// - Parameter idByteCountMax: of a workflow id.
    mutating func take(
        _ answer: OrderAnswer, ofActionAt place: Int, _ run: Temporal.WorkflowExecution, idByteCountMax: Int,
        at now: Int64,
        _ rules: Rules
    ) -> Bool {
        if answer.mustWait { return false }
        if answer.isIDTaken, renameTrigger(at: place, room: idByteCountMax - run.workflowID.utf8.count) { return true }
        let action = buffer.remove(at: place)
        if answer.isIDTaken || answer.isIDSpent {
            skippedCount += 1
        } else if answer.problem.isEmpty {
            didStart(action, as: run, at: now, rules)
        } else {
            droppedCount += 1
            pause(ScheduleTrouble.refusalNotes + "\(run.workflowID) cannot start: \(answer.problem)", at: now, rules)
        }
        return true
    }
}
