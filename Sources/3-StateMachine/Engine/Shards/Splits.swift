import RaftoralBase
import RaftoralEngineMessages

// A split moves shards, or their upper halves, to a new group, which begins with a copy of this state. docs/internals/architecture.md has the steps.
extension ExecutionCommand.Split: GroupCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { [.changesOwnership, .isStoredAtOnce, .freesSpace] }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.splits.takes(plan: plan) else {
            reached("a late split is refused")
            throw .outdated
        }
        if let reason = engine.obstacle(toMoving: namespaces) {
            engine.split = SplitRecord(plan: plan, phase: .aborted)
            throw .precondition(reason)
        }
        // The entry changes nothing, as if it were lost, so the leader proposes it again.
        if let reason = engine.wait(beforeMoving: namespaces) { throw .precondition(reason) }
        engine.split = SplitRecord(
            plan: plan, phase: .frozen, source: GroupOrigin(groupID: engine.group, splitIndex: change.index),
            founders: founders, namespaces: namespaces.map(\.number),
            halved: namespaces.filter { engine.namespaces[held: $0.number]?.range != $0.hashRange }.map(\.number))
        engine.splits.freeze()
        change.effects.append(.ownershipChanged)
        return .done
    }
}

extension ExecutionCommand.EndSplit: GroupCommand {
    static var requiredLevel: UInt32 { Version.correctionsLevel }
    var traits: CommandTraits { [.changesOwnership, .isStoredAtOnce, .freesSpace] }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        var record = SplitRecord(plan: plan)
        if let open = engine.split, open.phase == .frozen,
            open.plan == plan || engine.injectedBugs.contains(.ignoresPlanIDs)
        {
            record = open
            if open.plan == engine.group {
                if isCommitted { engine.splits.takeOver(open, &change) }
            } else if isCommitted || engine.injectedBugs.contains(.dropsWithoutCommit) {
                engine.splits.handOver(open, to: plan, &change)
            } else {
                reached("an aborted split thaws its namespaces")
                engine.splits.thaw()
            }
        } else {
            // The plan never froze here: it was aborted before, or this state is of a recovered replica that has missed it.
            guard engine.splits.takes(plan: plan) else {
                reached("a late end of a split is refused")
                throw .outdated
            }
            if isCommitted { engine.splits.catchUp(with: self, &change) }
        }
        (record.phase, record.namespaces, record.halved) = (isCommitted ? .committed : .aborted, [], [])
        engine.split = record
        for case let jobs as any JobKeeper in engine.components { jobs.dropJobs(outside: engine.namespaces) }
        change.effects.append(.ownershipChanged)
        return .done
    }
}

extension ExecutionMachine {
    /// This is the new group of a split that is not committed. It has a copy of the old group's state, and owns none of it.
    package var awaitsCommit: Bool { split.map { $0.plan == group && $0.phase != .committed } ?? false }

    /// For work that has found its namespace owned, and has waited since. If it was deleted instead, a repeated call hears that.
    package func mayHaveMoved(_ number: Namespace.Number) -> Bool { namespaces[number: number] == nil && split != nil }

    /// Why the ranges of these records cannot move to a new group; nil if they can.
    package func obstacle(toMoving records: [NamespaceRecord]) -> String? {
        guard rules.admits(commandOfLevel: ExecutionCommand.Split.requiredLevel), formerRuns == nil else {
            return "group \(group) has not finished its upgrade: try again in a moment"
        }
        guard !records.isEmpty else { return "the split names no namespace: name one with --namespace" }
        return records.lazy.compactMap(splits.obstacle).first
    }

    /// What has to end before these ranges are frozen; nil if nothing.
    package func wait(beforeMoving records: [NamespaceRecord]) -> String? {
        for record in records {
            guard let namespace = namespaces[held: record.number], namespace.range != record.hashRange else { continue }
            if let reason = components.compactMap({ $0.wait(beforeHalving: namespace) }).first { return reason }
        }
        return nil
    }

    /// The id of the run that this entry has begun. It names the group that had the log at that time, so a move does not change it.
    package func runID(at index: LogIndex) -> RunID {
        RunID(group: origins.first { index <= $0.splitIndex }?.groupID ?? group, index: index)
    }

    var splits: Splits { Splits(engine: self) }
}

/// Changes which namespaces the group owns.
struct Splits {
    let engine: ExecutionMachine

    private var group: GroupID { engine.group }
    private var namespaces: Namespaces { engine.namespaces }

    fileprivate func takes(plan: GroupID) -> Bool {
        engine.split?.phase != .frozen && !engine.awaitsCommit && plan > group
            && (plan > engine.split?.plan ?? group || engine.injectedBugs.contains(.ignoresPlanIDs))
    }

    fileprivate func obstacle(toMoving record: NamespaceRecord) -> String? {
        guard let namespace = namespaces[held: record.number], namespace.name.isExactly(record.name) else {
            return
                "group \(group) does not have the namespace '\(record.name)': 'raftoral group list' shows where it is"
        }
        guard !namespace.hasStrays else {
            return "group \(group) is still deleting the other half of '\(record.name)': try again when it has finished"
        }
        guard record.hashRange != namespace.range else { return nil }
        guard record.hashRange == namespace.range.halves?.upper else {
            return "the range that group \(group) has of '\(record.name)' has changed: try again"
        }
        guard namespace.record.journal?.isUnfinished == true else { return nil }
        return "the namespace '\(record.name)' has an unfinished import: finish or undo it before you halve it"
    }

    /// What is frozen follows from the record of the split and from the group, because both sides load the same store.
    func freeze() {
        guard let split = engine.split else { return }
        if engine.awaitsCommit {
            namespaces.freeze(namespaces.all.map(\.number))
        } else if split.phase == .frozen, !engine.injectedBugs.contains(.actsWhileFrozen) {
            namespaces.freeze(split.namespaces)
        }
    }

    fileprivate func thaw() {
        namespaces.thaw()
        engine.owners.thaw()
        engine.renewDeadlines()
        // A search for due runs has passed over the frozen ones.
        if !engine.cache.isComplete { engine.noteUncached(.init(milliseconds: 0, run: 0)) }
    }

    fileprivate func handOver(_ split: SplitRecord, to plan: GroupID, _ change: inout Change) {
        let moved = split.namespaces.filter { !split.halved.contains($0) }
        giveUp(moved.compactMap { namespaces[held: $0]?.record }, to: plan, &change)
        guard !split.halved.isEmpty else { return engine.owners.dropFrozen() }
        thaw()
        if !engine.injectedBugs.contains(.keepsWholeRange) { halve(split, &change) }
    }

    private func halve(_ split: SplitRecord, _ change: inout Change) {
        for namespace in split.halved.compactMap({ namespaces[number: $0] }) {
            guard let (lower, upper) = namespace.range.halves else { invariantBroken("a frozen range does not change") }
            engine.strays.narrow(namespace, to: split.plan == group ? upper : lower, &change)
            if group == .firstWorkflows { namespaces.stubs.didGiveUp(upper, of: namespace.record, to: split.plan) }
        }
    }

    /// Follows a committed split that a recovery has lost.
    fileprivate func catchUp(with end: ExecutionCommand.EndSplit, _ change: inout Change) {
        let halved = Set(end.kept.map(\.number))
        for record in end.kept {
            // A late repetition of its creation would bring back the upper half.
            namespaces.highestNumber = max(namespaces.highestNumber, record.number)
            guard let namespace = namespaces[number: record.number], namespace.range.last > record.hashRange.last else {
                continue
            }
            engine.strays.narrow(namespace, to: record.hashRange, &change)
        }
        for record in end.namespaces where halved.contains(record.number) {
            guard let namespace = namespaces[number: record.number] else { continue }
            engine.doubtSettings(of: namespace)
            engine.doubtLimits(of: namespace)
            if group == .firstWorkflows { namespaces.stubs.didGiveUp(record.hashRange, of: record, to: end.plan) }
        }
        giveUp(end.namespaces.filter { !halved.contains($0.number) }, to: end.plan, &change)
    }

    private func giveUp(_ moved: [NamespaceRecord], to plan: GroupID, _ change: inout Change) {
        // After a recovery the name or the number may be that of a namespace which the lost entries had deleted.
        engine.drop(moved.compactMap { namespaces[held: $0.number] ?? namespaces[$0.name] }, &change)
        for record in moved {
            namespaces.highestNumber = max(namespaces.highestNumber, record.number)
            if group == .firstWorkflows { namespaces.stubs.didGiveUp(record.hashRange, of: record, to: plan) }
        }
    }

    fileprivate func takeOver(_ split: SplitRecord, _ change: inout Change) {
        let moved = Set(split.namespaces)
        engine.drop(namespaces.held.filter { !moved.contains($0.number) }, &change)
        for stub in namespaces.stubs.all { namespaces.stubs.remove(stub.number) }
        engine.variables.removeAll()
        if let source = split.source { engine.origins.append(source) }
        thaw()
        halve(split, &change)
    }
}

extension ExecutionState {
    /// The group in which the run began, and which its `RunID` names.
    package var firstGroup: GroupID {
        get { max(groupID, .firstWorkflows) }
        set { groupID = newValue == .firstWorkflows ? GroupID(0) : newValue }
    }
}
