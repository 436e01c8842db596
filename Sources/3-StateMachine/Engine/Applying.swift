import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel

/// The replicated state of a feature. As pure as the engine.
public protocol Component: AnyObject {
    /// Nil: the command is not one of this feature.
    /// - Parameter milliseconds: the cluster's time of the entry.
    func apply(
        _ command: ExecutionCommand, at milliseconds: Int64, in engine: ExecutionMachine
    ) throws(ExecutionRejection) -> ExecutionResult?
    /// For the simulator, which compares replicas. `other` is of the same type.
    func hasSameState(as other: any Component) -> Bool
    /// Computes the feature's derived figures again, and describes one that differs. It is nil if all agree.
    func inconsistency(in engine: ExecutionMachine) -> String?
    /// What a halving of the namespace has to wait for; nil if nothing.
    func wait(beforeHalving namespace: Namespace) -> String?
    /// A halving has ended, and the namespace has its new range. Both sides hear of it, with the same state.
    func didNarrow(_ namespace: Namespace, from former: HashRange, in engine: ExecutionMachine)
}

extension Component {
    public func wait(beforeHalving _: Namespace) -> String? { nil }
    public func didNarrow(_: Namespace, from _: HashRange, in _: ExecutionMachine) {}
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
                if hasMoved(start.namespace) { throw .moved }
                throw .invalid("the namespace '\(start.namespace)' does not exist")
            }
            if case .start(let start) = command, rules.recordsCallers { change.principal = start.principal }
            let run = enter(Target(command))
            if run == nil, isFrozen(Target(command)) || strays.isInOtherShard(Target(command)) {
                reached("a Swift workflow's command meets a frozen or moved run")
                throw .moved
            }
            if run?.isHeld == true || scope.isClosed {
                let kind: WorkflowKind? =
                    if case .start(let start) = command { .init(type: start.type, queue: Execution.functionQueue) } else
                    { nil }
                if let reason = availability.obstacle(to: Target(command), starting: kind) {
                    throw .unavailable(reason)
                }
            }
            if let run { change.allow(affordable(receivers(of: command, run), beside: run, lookUp)) }
            if let run, run.call.isOne { objects.enter(Target(command), run, &change) }
            result = try swiftCommands.perform(
                rules.knowsAllFields ? command : rules.withoutNewFields(command), &change)
        } catch {
            result = .refused(error)
        }
        deliveries.deliver(&change)
        if rules.hasSwiftObjects { objects.grantFreedKeys(&change) }
        return (result, change.effects)
    }

    /// A command for variables or settings. Nil: it is for a run.
    public func applyUnlessOfRun(_ command: Command, _ context: ApplyContext) throws(CommandRejection) -> CommandResult?
    {
        switch command {
        case .variablePut where group != .firstWorkflows, .variableCompareAndSwap where group != .firstWorkflows,
            .variableDelete where group != .firstWorkflows:
            throw .invalid("group \(group) has no variables: ask group 1")
        case .variablePut(let put): try variables.apply(put, in: self)
        case .variableCompareAndSwap(let swap): try variables.apply(swap, in: self)
        case .variableDelete(let delete): try variables.apply(delete, in: self)
        case .settings(let settings): try apply(settings, context)
        case .start, .checkpoint, .timerStart, .timerFire, .signalWait, .delegation, .updateVerdict, .end, .ownerChange,
            .stall, .emittedBatch, .execution:
            nil
        }
    }

    /// A command of Temporal's API, of the leader, or of a feature.
    /// - Parameters:
    ///   - offers: workers that wait for tasks.
    ///   - principal: the authenticated caller, as events have it.
    public func apply(
        _ command: ExecutionCommand, _ context: ApplyContext, offers: [TaskOffer] = [], by principal: [UInt8] = []
    ) -> (result: ExecutionResult, effects: [ExecutionEffect]) {
        var context = context
        if admit(&context) != nil {
            reached("a repeated proposal is dropped as a duplicate")
            return (.duplicate, [])
        }
        var change = makeChange(context)
        // At every level, this entry delivers no message and drops no piece of a reset.
        if case .adoptFunctions(let adoption) = command {
            convertRuns(adoption, &change)
            return (.done, change.effects)
        }
        if !principal.isEmpty, rules.recordsCallers { change.principal = principal }
        // Most entries have a few.
        change.effects.reserveCapacity(6)
        resetPieces.dropAbandoned(at: change.now)
        var result = ExecutionResult.done
        do throws(ExecutionRejection) {
            guard enter(context.namespace) || context.namespace.isEmpty && !command.needsNamespace else {
                throw hasMoved(context.namespace) ? .moved : .namespaceNotFound(context.namespace)
            }
            let run = enter(command.runTarget)
            if run == nil, isFrozen(command.runTarget) {
                reached("an entry of the leader meets a frozen run")
                throw .moved
            }
            if run?.isHeld == true || scope.isClosed { try availability.require(for: command) }
            if let run { change.allow(affordable(command.receivers(from: run), beside: run, lookUp)) }
            objects.enter(command.runTarget, run, &change)
            result = try perform(rules.knowsAllFields ? command : rules.withoutNewFields(command), &change)
        } catch {
            result = .refused(error)
        }
        deliveries.deliver(&change)
        objects.grantFreedKeys(&change)
        if !offers.isEmpty { handOuts.handOut(to: offers, &change) }
        return (result, change.effects)
    }

    /// An entry without a command leaves only its time and its origin.
    package func skip(_ context: ApplyContext) {
        var context = context
        _ = admit(&context)
    }

    /// Makes it the namespace of the entry. False: the group owns no such namespace.
    private func enter(_ name: String) -> Bool {
        guard rules.hasNamespaces, !name.isEmpty else { return scope.isOwned }
        guard let namespace = namespaces[name] else { return false }
        scope = namespace
        return true
    }

    /// The run of the entry, from level 7 on. An entry of the cluster itself is in the namespace of its run.
    private func enter(_ target: Target) -> Execution? {
        guard rules.readsStore, let run = target.name(in: scope.number).flatMap(lookUp) else { return nil }
        if target.isInAnyNamespace, let namespace = run.namespace { scope = namespace }
        return run
    }

    /// The cluster's own entries name no namespace, so only their run tells that a split has frozen it.
    @inline(__always)
    private func isFrozen(_ target: @autoclosure () -> Target) -> Bool {
        guard split != nil, target().isInAnyNamespace, let name = target().name(in: scope.number),
            let run = cache[name]
        else { return false }
        return isFrozen(run)
    }

    /// Returns the answer to a repeated proposal, or nil if the command is new.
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
            index: context.index, now: context.timeMilliseconds, entropy: entropy.value, rules: rules,
            conditions: conditions ?? renewConditions())
    }

    private func renewConditions() -> Change.Conditions {
        let renewed = Change.Conditions(
            limits: limits, injectedBugs: injectedBugs, zones: zones, endpoints: endpoints, rewind: rewinds.last,
            restoredIndex: restoredIndex)
        conditions = renewed
        return renewed
    }

    func perform(_ command: ExecutionCommand, _ change: inout Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        guard rules.admits(commandOfLevel: command.requiredLevel) else { throw .outdated }
        if strays.isForOtherShard(command) {
            reached("a command names a run that a halving has given away")
            throw .moved
        }
        return try command.apply(in: self, &change)
    }

    /// Applies a command that changes the state of a feature and no run.
    func applyToComponent(_ command: ExecutionCommand, _ change: borrowing Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        entryIndex = change.index
        entryPrincipal = change.principal
        for component in components {
            if let result = try component.apply(command, at: change.now, in: self) { return result }
        }
        throw .invalid("no feature of this program applies the command")
    }
}
