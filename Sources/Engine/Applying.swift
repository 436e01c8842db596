import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

/// The replicated state of a feature. As pure as the engine.
public protocol Component: AnyObject {
    /// Nil: the command is not one of this feature.
    /// - Parameter milliseconds: the cluster's time of the entry.
    func apply(
        _ command: ExecutionCommand, at milliseconds: Int64, in engine: ExecutionMachine
    ) throws(ExecutionRejection) -> ExecutionResult?
    /// For the simulator, which compares replicas. `other` is of the same type.
    func hasSameState(as other: any Component) -> Bool
}

// The two kinds of log entries, and which part of the engine applies each command.
extension ExecutionMachine {
    /// A command of Raftoral's own API or of a Swift workflow.
    public func apply(_ command: Command, _ context: ApplyContext) -> (
        result: CommandResult, effects: [ExecutionEffect]
    ) {
        var context = context
        if let answer = admit(&context) { return (answer, []) }
        do throws(CommandRejection) {
            if let result = try formerRuns?.apply(command, context, in: self) { return (result, []) }
            if let result = try applyUnlessOfRun(command, context) { return (result, []) }
        } catch {
            return (.refused(error), [])
        }
        var change = makeChange(context)
        let result: CommandResult
        do throws(CommandRejection) {
            if case .start(let start) = command, !enter(start.namespace) {
                throw .invalid("the namespace '\(start.namespace)' does not exist")
            }
            if let run = enter(Target(command)) {
                change.allow(affordable(receivers(of: command, run), beside: run, lookUp))
            }
            result = try perform(command, &change)
        } catch {
            result = .refused(error)
        }
        deliver(&change)
        return (result, change.effects)
    }

    /// A command for variables or settings. Nil: it is for a run.
    public func applyUnlessOfRun(_ command: Command, _ context: ApplyContext) throws(CommandRejection) -> CommandResult?
    {
        switch command {
        case .variablePut(let put): try variables.apply(put, in: self)
        case .variableCompareAndSwap(let swap): try variables.apply(swap, in: self)
        case .variableDelete(let delete): try variables.apply(delete, in: self)
        case .settings(let settings): try apply(settings, context)
        default: nil
        }
    }

    /// A command of Temporal's API, of the leader, or of a feature.
    /// - Parameter offers: workers that wait for tasks.
    public func apply(
        _ command: ExecutionCommand, _ context: ApplyContext, offers: [TaskOffer] = []
    ) -> (result: ExecutionResult, effects: [ExecutionEffect]) {
        var context = context
        if admit(&context) != nil { return (.duplicate, []) }
        if case .adoptFunctions(let adoption) = command { return (.done, convertRuns(adoption, context)) }
        var change = makeChange(context)
        // Most entries have a few.
        change.effects.reserveCapacity(4)
        resetPieces.dropAbandoned(at: change.now)
        var result = ExecutionResult.done
        do throws(ExecutionRejection) {
            guard enter(context.namespace) else { throw .namespaceNotFound(context.namespace) }
            if let run = enter(Target(command)) {
                change.allow(affordable(receivers(of: command, run), beside: run, lookUp))
            }
            result = try perform(rules.obeysAllFields ? command : Rules.withoutNewFields(command), &change)
        } catch {
            result = .refused(error)
        }
        deliver(&change)
        if !offers.isEmpty { handOut(to: offers, &change) }
        return (result, change.effects)
    }

    /// Makes it the namespace of the entry. False: there is no such namespace.
    private func enter(_ name: String) -> Bool {
        guard rules.readsStore, !name.isEmpty else { return true }
        guard let namespace = namespaces[name] else { return false }
        scope = namespace
        return true
    }

    /// The run of the entry, from level 7 on. An entry of the cluster itself is in the namespace of its run.
    private func enter(_ target: Target) -> Execution? {
        guard rules.readsStore, let run = target.name(in: scope.number).flatMap(lookUp) else { return nil }
        if target.isInAnyNamespace, let namespace = run.space { scope = namespace }
        return run
    }

    /// Nil: the command is new. Otherwise the answer to a repeated proposal.
    private func admit(_ context: inout ApplyContext) -> CommandResult? {
        scope = namespaces.standard
        if settings != nil {
            newestMilliseconds = max(newestMilliseconds, context.timeMilliseconds)
            // Leaders keep time from going back, but the engine does not rely on that.
            context.timeMilliseconds = newestMilliseconds
            formerRuns?.evictEndedRuns(in: self)
        }
        guard let origin = context.origin else { return nil }
        return proposals.admit(origin, windowCountMax: limits.originWindowCountMax)
    }

    func makeChange(_ context: ApplyContext) -> Change {
        var entropy = StableHash(seed: UInt64(bitPattern: context.timeMilliseconds))
        if let origin = context.origin {
            entropy.add(origin.node.rawValue)
            entropy.add(origin.incarnation.rawValue)
            entropy.add(origin.sequence)
        }
        return Change(
            index: context.index, now: context.timeMilliseconds, entropy: entropy.value, rules: rules, limits: limits,
            injectedBugs: injectedBugs, zones: zones, endpoints: endpoints)
    }

    func perform(_ command: ExecutionCommand, _ change: inout Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        switch command {
        // The cluster has level 7 a moment before the engine has.
        case .registerNamespace where !rules.readsStore, .updateNamespace where !rules.readsStore,
            .delete where !rules.readsStore, .configureQueue where !rules.readsStore,
            .deployment where !rules.readsStore, .runOptions where !rules.readsStore,
            .putEndpoint where !rules.hasNexus, .startBatch where !rules.readsStore:
            throw .outdated
        case .pause where !rules.readsStore, .unpause where !rules.readsStore: throw .outdated
        case .start(let start): return try apply(start, &change)
        case .signal(let signal):
            let found = try find(signal.request.workflowExecution)
            let isRepeated = found.knowsSignal(signal.request.requestID, rules)
            if isRepeated, !found.isRunning { return .done }
            let run = try running(signal.request.workflowExecution)
            try requireSpace(change)
            return try update(run, &change) { run, change throws(ExecutionRejection) in
                try run.signal(signal.request, &change)
            }
        case .cancel(let cancel):
            let run = try find(cancel.request.workflowExecution, orNewestOf: cancel.request.firstExecutionRunID)
            guard run.isRunning else { return .done }
            return update(run, &change) { $0.requestCancel(cancel.request, &$1) }
        case .terminate(let terminate):
            let run = try running(
                terminate.request.workflowExecution, orNewestOf: terminate.request.firstExecutionRunID)
            return update(run, &change) { $0.terminate(terminate.request, &$1) }
        case .startStandaloneOperation(let start): return try apply(start, &change)
        case .cancelStandaloneOperation(let cancel): return try apply(cancel.request, &change)
        case .terminateStandaloneOperation(let end): return try apply(end.request, &change)
        case .deleteStandaloneOperation(let deletion): return try apply(deletion.request, &change)
        case .pause(let pause):
            return try update(running(pause.request.run), &change) { run, change throws(ExecutionRejection) in
                try run.pause(pause.request, &change)
            }
        case .unpause(let unpause):
            return try update(running(unpause.request.run), &change) { run, change throws(ExecutionRejection) in
                try run.unpause(unpause.request, &change)
            }
        case .startWorkflowTask(let start):
            return try handOut(task(start.run), start.requestID, &change) { run, change throws(ExecutionRejection) in
                try run.startWorkflowTask(start, &change)
            }
        case .returnWorkflowTask(let back):
            return try update(task(back.token.run), &change) { run, change throws(ExecutionRejection) in
                try run.returnWorkflowTask(back.token, &change)
            }
        case .reclaimTask(let reclaim):
            let run = try task(reclaim.token.run)
            return try handOut(run, reclaim.requestID, &change) { run, change throws(ExecutionRejection) in
                try run.reclaim(reclaim.token, change)
            }
        case .completeWorkflowTask(let completion):
            let run = try task(completion.token.run)
            if !rules.readsStore, completion.request.commands.contains(where: \.startsChild) {
                try requireCapacity(change)
            }
            return try update(run, &change) { run, change throws(ExecutionRejection) in
                try run.completeWorkflowTask(completion, &change)
            }
        case .failWorkflowTask(let failure):
            return try update(task(failure.token.run), &change) { run, change throws(ExecutionRejection) in
                try run.failWorkflowTask(failure, &change)
            }
        case .startActivity(let start):
            return try handOut(task(start.run), start.requestID, &change) { run, change throws(ExecutionRejection) in
                try run.startActivity(start, &change)
            }
        case .returnActivity(let back):
            if noteLingering(ActivityTarget(token: back.token), hasEnded: true, &change) { return .done }
            return try update(task(back.token.run), &change) { run, change throws(ExecutionRejection) in
                try run.returnActivity(back.token, &change)
            }
        case .endActivity(let end):
            return try update(activityRun(end.target, hasEnded: true, &change), &change) {
                run, change throws(ExecutionRejection) in
                try run.endActivity(end, &change)
            }
        case .heartbeat(let heartbeat):
            return try update(activityRun(heartbeat.target, hasEnded: false, &change), &change) {
                run, change throws(ExecutionRejection) in
                try run.heartbeat(heartbeat, &change)
            }
        case .raiseLevel(let raise):
            let readStore = rules.readsStore
            rules = Rules(level: max(rules.level, raise.level))
            if rules.readsStore, !readStore { rememberAllRuns() }
            if rules.fillsAllFields, !raise.clusterID.isEmpty {
                namespaces.standard.record.id = raise.clusterID
                namespaces.changed.insert(namespaces.standard.number)
            }
            return .done
        case .announceQuery(let query):
            return update(try task(query.run), &change) { $0.announce(query, &$1) }
        case .advance(let advance):
            guard let run = lookUp(.index(advance.run)) else { return .done }
            change.former = advance.former
            return update(run, &change) { $0.advance(&$1) }
        case .update(let asked):
            let run = try find(asked.request.workflowExecution, chain: asked.request.firstExecutionRunID)
            if !run.knowsUpdate(asked.request.request?.meta?.updateID ?? "", rules) { try requireSpace(change) }
            return try update(run, &change) { run, change throws(ExecutionRejection) in
                try run.admit(asked.request, &change)
                return .updating(run.id.index)
            }
        case .reset(let reset): return try apply(reset, &change)
        case .resetPiece(let piece):
            try resetPieces.add(piece, change)
            return .done
        case .resetStickyQueue(let reset):
            return update(try running(reset.execution), &change) { $0.leaveStickyQueue(&$1) }
        case .pauseActivity(let pause): return try control(.pause(pause.request), &change)
        case .unpauseActivity(let unpause): return try control(.unpause(unpause), &change)
        case .resetActivity(let reset): return try control(.reset(reset.request), &change)
        case .activityOptions(let options): return try control(.options(options.request), &change)
        case .startStandaloneActivity(let start): return try apply(start, &change)
        case .cancelStandaloneActivity(let cancel): return try apply(cancel.request, &change)
        case .terminateStandaloneActivity(let end): return try apply(end.request, &change)
        case .deleteStandaloneActivity(let deletion): return try apply(deletion.request, &change)
        case .deployment(let deployment): return try apply(deployment, &change)
        case .runOptions(let options):
            let run = try running(options.request.workflowExecution, orNewestOf: options.firstRunID)
            return try update(run, &change) { run, change throws(ExecutionRejection) in
                try run.changeOptions(options.request, in: scope, &change)
            }
        case .configureQueue(let settings):
            try apply(settings, &change)
            return .done
        case .endCount(let end):
            try apply(end, &change)
            return .done
        case .admit(let admission):
            return try update(task(admission.run), &change) { run, change throws(ExecutionRejection) in
                admission.onlyCounts ? run.countForLimit(rules) : try run.admit(&change)
            }
        case .putEndpoint(let put):
            try endpoints.apply(put, namespaces, at: change.now)
            return .done
        case .deleteEndpoint(let deletion):
            try endpoints.apply(deletion)
            return .done
        case .endNexusAttempt(let end):
            try apply(end, &change)
            return .done
        case .resendCallbacks(let resend): return try apply(resend, &change)
        case .completeOperation(let completion):
            try apply(completion, &change)
            return .done
        case .batchStep(let step):
            try apply(step, &change)
            return .done
        case .park(let park):
            return update(try task(park.run), &change) { run, _ in run.park(at: park.eventCount) }
        case .reportTrouble(let report):
            return update(try task(report.run), &change) { run, change in run.apply(report, change) }
        case .delete(let deletion):
            try apply(deletion, &change)
            return .done
        case .registerNamespace(let new):
            try namespaces.register(new.record)
            return .done
        case .updateNamespace(let update):
            try namespaces.update(scope, update, at: change.now)
            return .done
        case .deleteNamespace(let deletion):
            try apply(deletion, &change)
            return .done
        case .createSchedule, .updateSchedule, .patchSchedule, .deleteSchedule, .advanceSchedule, .timeZone:
            return try applyToSchedules(command, &change)
        default:
            entryIndex = change.index
            for component in components {
                if let result = try component.apply(command, at: change.now, in: self) { return result }
            }
            throw .invalid("no feature of this program applies the command")
        }
    }
}
