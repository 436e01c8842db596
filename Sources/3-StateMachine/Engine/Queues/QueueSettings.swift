import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// Rates, weights and limits that operators set. They are a part of the record of their namespace.
extension QueueSettings {
    /// Task queues and workflow types of one namespace that have settings.
    static let countMax = 1_000
    /// Fairness keys of one task queue that have a configured weight.
    static let weightCountMax = 1_000
    /// The settings of all task queues and workflow types of a cluster.
    static let byteCountMax = 1 << 20

    /// The most tasks or runs at once. Nil means no limit.
    package var limit: Int? { config.queueConcurrencyLimit?.concurrencyLimit.map { Int($0.concurrentTasks) } }
    package var limitPerKey: Int? { keyLimit.map { Int($0.concurrentTasks) } }
    package var isLimited: Bool { limit != nil || keyLimit != nil }
    package var tasksPerSecond: Double? { config.queueRateLimit?.rateLimit.map { Double($0.requestsPerSecond) } }

    package var tasksPerSecondPerKey: Double? {
        config.fairnessKeysRateLimitDefault?.rateLimit.map { Double($0.requestsPerSecond) }
    }

    package var holdsTasksBack: Bool { isLimited || tasksPerSecond != nil || tasksPerSecondPerKey != nil }

    fileprivate var hasEffect: Bool { holdsTasksBack || !config.fairnessWeightOverrides.isEmpty }

    /// An operator has said why a limit of the task queue was set or lifted.
    fileprivate var hasReason: Bool {
        let notes = [
            config.queueRateLimit?.metadata, config.fairnessKeysRateLimitDefault?.metadata,
            config.queueConcurrencyLimit?.metadata,
        ]
        return kind != .admission && notes.contains { $0?.reason.isEmpty == false }
    }

    /// Whether a limit or a rate exists that the command would change.
    fileprivate func hasSetting(of command: ExecutionCommand.ConfigureQueue) -> Bool {
        let request = command.request
        return request.updateQueueRateLimit != nil && tasksPerSecond != nil
            || request.updateFairnessKeyRateLimitDefault != nil && tasksPerSecondPerKey != nil
            || request.updateQueueConcurrencyLimit != nil && limit != nil || command.keyLimit != nil && keyLimit != nil
    }

    fileprivate mutating func apply(_ command: ExecutionCommand.ConfigureQueue, at milliseconds: Int64) {
        let request = command.request
        func metadata(_ reason: String) -> Temporal.ConfigMetadata {
            .init(reason: reason, updateIdentity: request.identity, updateTime: .init(milliseconds: milliseconds))
        }
        if let update = request.updateQueueRateLimit {
            config.queueRateLimit = .init(rateLimit: update.rateLimit, metadata: metadata(update.reason))
        }
        if let update = request.updateFairnessKeyRateLimitDefault {
            config.fairnessKeysRateLimitDefault = .init(rateLimit: update.rateLimit, metadata: metadata(update.reason))
        }
        if let update = request.updateQueueConcurrencyLimit {
            config.queueConcurrencyLimit = .init(
                concurrencyLimit: update.concurrencyLimit, metadata: metadata(update.reason))
        }
        if let update = command.keyLimit {
            keyLimit = update.concurrencyLimit
            attribute = keyLimit == nil ? "" : command.attribute
        }
        for key in request.unsetFairnessWeightOverrides { config.fairnessWeightOverrides[key] = nil }
        config.fairnessWeightOverrides.merge(request.setFairnessWeightOverrides) { $1 }
    }

    /// Begins to count the runs if the limit is new. Each shard counts its own.
    mutating func follow(_ old: QueueSettings?, in engine: ExecutionMachine, _ change: borrowing Change) {
        countingIndex = old?.countingIndex ?? 0
        guard kind == .admission, old?.isLimited != true || !attribute.isExactly(old?.attribute ?? "") else { return }
        (countingIndex, engine.namespaces.mayBeCounting) = (change.index, true)
    }

    func isTighter(than old: Self) -> Bool {
        limit ?? .max < old.limit ?? .max || limitPerKey ?? .max < old.limitPerKey ?? .max
            || !attribute.isExactly(old.attribute)
    }

    fileprivate func precedes(_ kind: QueueKind, _ name: String) -> Bool {
        (self.kind.rawValue, UTF8Key(self.name)) < (kind.rawValue, UTF8Key(name))
    }
}

extension Namespace {
    package func settings(_ kind: QueueKind, _ name: String) -> QueueSettings? {
        guard !record.queues.isEmpty, case (let place, true) = place(ofSettings: kind, name) else { return nil }
        return record.queues[place]
    }

    fileprivate func place(ofSettings kind: QueueKind, _ name: String) -> (Int, isFound: Bool) {
        let queues = record.queues
        let place = queues.partitioningIndex { !$0.precedes(kind, name) }
        return (place, place < queues.count && queues[place].kind == kind && queues[place].name.isExactly(name))
    }
}

extension ExecutionCommand.ConfigureQueue: RulesLevelCommand, RunlessCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        if onlyCreates, declarations.contains(where: { engine.scope.declaration($0.name)?.isOverridden == true }) {
            return .done
        }
        let result = try configure(in: engine, &change)
        for (name, isSet) in declarations where !onlyCreates {
            engine.noteOverride(of: name, isKeptWithoutApp: isSet, at: change.index)
        }
        return result
    }

    private func configure(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection)
        -> ExecutionResult
    {
        let name = request.taskQueue
        let old = engine.scope.settings(kind, name) ?? QueueSettings(kind: kind, name: name, config: .init())
        if onlyCreates, old.hasSetting(of: self) { return .done }
        var new = old
        new.apply(self, at: change.now)
        engine.scope.renewEdition(of: &new, after: old, change)
        new.follow(old, in: engine, change)
        engine.didChangeSettings(of: engine.scope, change)
        guard engine.rules.keepsLiftedLimits else { return try new.keep(in: engine, &change) }
        // The reasons of lifted limits never take the room of a setting, and never keep a limit from being lifted.
        do throws(ExecutionRejection) { return try new.keep(in: engine, forItsReason: new.hasReason, &change) } catch {
            guard case .precondition = error else { throw error }
            if new.hasEffect {
                let isFull = engine.scope.record.queues.count >= QueueSettings.countMax
                for namespace in isFull ? [engine.scope] : engine.namespaces.all {
                    forgetLiftedLimits(of: namespace, in: engine, &change)
                }
            }
            return try new.keep(in: engine, &change)
        }
    }

    private func forgetLiftedLimits(of namespace: Namespace, in engine: ExecutionMachine, _ change: inout Change) {
        for settings in namespace.record.queues where !settings.hasEffect {
            namespace.settingsByteCount -= settings.encoded().count
            engine.namespaces.changed.insert(namespace.number)
            change.effects.append(.queueChanged(namespace.number, settings.kind, settings.name))
        }
        namespace.record.queues.removeAll { !$0.hasEffect }
    }
}

extension ExecutionCommand.EndCount: AnyLevelCommand, RunlessCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard var settings = engine.scope.settings(.admission, type), settings.countingIndex == countingIndex
        else { throw .outdated }
        settings.countingIndex = 0
        return try settings.keep(in: engine, &change)
    }
}

extension QueueSettings {
    fileprivate func keep(in engine: ExecutionMachine, forItsReason: Bool = false, _ change: inout Change)
        throws(ExecutionRejection) -> ExecutionResult
    {
        var queues = engine.scope.record.queues
        let (place, isFound) = engine.scope.place(ofSettings: kind, name)
        var addedByteCount = isFound ? -queues.remove(at: place).encoded().count : 0
        if hasEffect || forItsReason {
            queues.insert(self, at: place)
            addedByteCount += encoded().count
        }
        guard config.fairnessWeightOverrides.count <= QueueSettings.weightCountMax else {
            throw .invalid("a task queue may have \(QueueSettings.weightCountMax) fairness weights: unset some")
        }
        let byteCount = engine.namespaces.held.reduce(addedByteCount) { $0 + $1.settingsByteCount }
        // Copies from homes may have overfilled the group. Counts must still end, and limits be lifted.
        guard queues.count <= QueueSettings.countMax, addedByteCount <= 0 || byteCount <= QueueSettings.byteCountMax
        else {
            throw .precondition(
                "'\(name)' gets no settings: a namespace may have them for \(QueueSettings.countMax) queues and types, "
                    + "and a cluster \(QueueSettings.byteCountMax) bytes of them. Remove some")
        }
        engine.scope.record.queues = queues
        engine.scope.settingsByteCount += addedByteCount
        engine.namespaces.changed.insert(engine.scope.number)
        change.effects.append(.queueChanged(engine.scope.number, kind, name))
        return .done
    }
}
