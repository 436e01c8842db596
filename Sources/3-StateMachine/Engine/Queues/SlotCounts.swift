import RaftoralBase
import RaftoralEngineMessages

/// What limits count in one namespace: the attempts of activities that workers have, and the runs of limited types. It follows from
/// the states of all runs, also of those that are only in the store.
///
/// - Limits are checked in `apply`. An attempt of an activity, and a run of a limited type, has a *slot* in its state.
///   The engine counts the slots, and refuses the entry that would exceed a limit. The store keeps the sums, so a start
///   reads no run for them.
/// - A run that waits for a limit is a task, in a queue with the name of its type, and the attribute's value is its
///   fairness key. Instead of a worker's poll, the entry `admit` takes it. So these runs need no second backlog.
/// - A new limit counts earlier runs by entries, one for each. Counting all runs always would cost every workflow, and
///   could not know the attribute.
package struct SlotCounts: Equatable {
    package struct Name: Hashable, Sendable {
        package let isOfRuns: Bool
        package let queue: UTF8Key
        /// Nil: the whole queue.
        package let key: UTF8Key?

        package init(isOfRuns: Bool, queue: String, key: String? = nil) {
            (self.isOfRuns, self.queue, self.key) = (isOfRuns, UTF8Key(queue), key.map(UTF8Key.init))
        }

        /// Most keys are empty, and then only the queue is hashed. `NumericIdentifier` explains this requirement.
        package func _rawHashValue(seed: Int) -> Int {
            let hash = queue.mixed(seed: seed)
            guard let key else { return hash }
            return key.text.isEmpty ? ~hash : key.mixed(seed: hash)
        }
    }

    /// Task queues, workflow types, fairness keys and values of attributes for which something runs in one namespace. What would be
    /// a further one waits if a limit applies to it, and is otherwise not counted.
    static let nameCountMax = 100_000

    private var running: [Name: Int] = [:]
    /// Runs, by their type.
    package private(set) var waiting: [UTF8Key: Int] = [:]
    /// Swift steps, by their queue.
    package private(set) var waitingSteps: [UTF8Key: Int] = [:]

    package subscript(name: Name) -> Int { running[name] ?? 0 }
    /// In no order.
    package var names: [Name] { Array(running.keys) }

    package var isFull: Bool { running.count >= Self.nameCountMax }

    package mutating func add(_ count: Int, to slot: Slot, isOfRuns: Bool) {
        guard !slot.isAwaited else {
            let queue = UTF8Key(slot.queue)
            return isOfRuns ? waiting.add(count, to: queue) : waitingSteps.add(count, to: queue)
        }
        running.add(count, to: Name(isOfRuns: isOfRuns, queue: slot.queue))
        running.add(count, to: Name(isOfRuns: isOfRuns, queue: slot.queue, key: slot.key))
    }

    /// Whether one more may run.
    /// - Parameters:
    ///   - key: nil asks only for the limit of the whole queue.
    ///   - promised: so many are about to run.
    package func hasRoom(_ settings: QueueSettings, key: String?, promised: Int = 0) -> Bool {
        guard settings.countingIndex == 0 else { return false }
        guard let limit = key == nil ? settings.limit : settings.limitPerKey else { return true }
        let count = self[Name(isOfRuns: settings.kind == .admission, queue: settings.name, key: key)]
        return count + promised < limit && (count > 0 || !isFull || key == nil)
    }
}

extension Slot {
    package var isAwaited: Bool { waitingMilliseconds != 0 }

    func isSame(as other: Slot) -> Bool { queue.isExactly(other.queue) && key.isExactly(other.key) }
}

extension ExecutionState {
    /// Whether limits count the run, or one of its attempts, also after its end.
    package var keepsSlots: Bool { borrowedIndex > 0 && lentIndex == 0 || isLending || hasLingeringAttempts }
}

extension Dictionary where Value == Int {
    /// A key without a count goes.
    package mutating func add(_ count: Int, to key: Key) {
        guard let place = index(forKey: key) else {
            self[key] = count
            return
        }
        values[place] += count
        if values[place] == 0 { remove(at: place) }
    }
}

extension SlotPart {
    /// The slots that the store counts for this run.
    package var counted: [(slot: Slot, isOfRuns: Bool)] {
        let attempts = run.activities.open.compactMap(\.slot) + run.activities.lingering.compactMap(\.slot)
        return (attempts + run.swift.stepSlots).map { ($0, false) } + (activeSlot.map { [($0, true)] } ?? [])
    }

    /// A slot that is on loan counts for the child alone, until the parent has it back.
    var activeSlot: Slot? {
        guard run.state.lentIndex == 0 else { return run.state.isLending ? run.state.slot : nil }
        return run.isRunning || run.state.borrowedIndex > 0 ? run.state.slot : nil
    }

    func didDrop(in _: ExecutionMachine) {
        for (slot, isOfRuns) in counted { run.namespace?.count(-1, for: slot, isOfRuns: isOfRuns) }
    }

    // MARK: - Activities

    /// Nil: the attempt is not counted.
    func attemptSlot(for activity: PendingActivity, _ rules: Rules) throws(ExecutionRejection) -> Slot? {
        guard rules.ordersAndLimitsTasks else { return nil }
        let key = run.priority(activity.attributes.priority).fairnessKey.text
        return try attemptSlot(Slot(queue: activity.attributes.taskQueue.name, key: key))
    }

    /// Throws unless the limits of its queue have room for the slot.
    func attemptSlot(_ slot: Slot) throws(ExecutionRejection) -> Slot? {
        guard let namespace = run.namespace else { return nil }
        guard let settings = namespace.settings(.activity, slot.queue), settings.isLimited else {
            if namespace.awaitsLimits { throw .awaitsRoom }
            return namespace.slotCounts.isFull ? nil : slot
        }
        guard namespace.hasRoom(settings, for: slot) else {
            throw .exhausted("the task queue '\(slot.queue)' runs as many activities as it may")
        }
        return settings.keyLimit == nil && namespace.slotCounts.isFull ? Slot(queue: slot.queue) : slot
    }

    /// The attempt that was under way is over.
    func free(_ slot: Slot?) { if let slot { run.slotMemory.freed.append(slot) } }

    /// Brings the counts up to a run that has changed.
    func didChange(in _: ExecutionMachine, _ change: inout Change) {
        guard run.state.slot != nil || run.slotMemory.charged != nil || !run.slotMemory.freed.isEmpty,
            let namespace = run.namespace
        else { return }
        func release(_ slot: Slot, _ kind: QueueKind) {
            namespace.count(-1, for: slot, isOfRuns: kind == .admission)
            guard !slot.isAwaited, namespace.settings(kind, slot.queue)?.isLimited == true else { return }
            change.effects.append(.queueChanged(namespace.number, kind, slot.queue))
        }
        for slot in run.slotMemory.freed { release(slot, .activity) }
        run.slotMemory.freed = []
        let slot = run.slot.activeSlot
        guard slot != run.slotMemory.charged else { return }
        if let slot { namespace.count(1, for: slot, isOfRuns: true) }
        if let former = run.slotMemory.charged { release(former, .admission) }
        if slot?.isAwaited == true || run.slotMemory.charged?.isAwaited == true {
            change.effects.append(.admissionChanged(run.id.index))
        }
        run.slotMemory.charged = slot
    }
}
