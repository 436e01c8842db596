import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var slot: SlotPart { SlotPart(run: self) } }

/// Limits on the runs of a type. A run asks for a slot when its first task is due. If it has to wait, it is a task of the leader's
/// queue for its type, and an entry of its own lets it begin.
/// - State: `slot`, `lentIndex`, `borrowedIndex`, `slotMemory`.
package struct SlotPart: RunPart {
    package let run: Execution

    package enum Phase {
        /// No limit counts the run.
        case uncounted
        /// The run waits for room in its limit.
        case waiting
        case held
        /// A child has the slot, which counts for that child alone.
        case lent
    }

    struct Memory {
        /// The slot that is charged to this run.
        var charged: Slot?
        /// The slots of the attempts that have ended since the last `didChange`.
        var freed: [Slot] = []
    }

    package var phase: Phase {
        guard run.state.lentIndex == 0 else { return .lent }
        guard let isAwaited = run.state.slot?.isAwaited, run.isRunning || isBorrowed else { return .uncounted }
        return isAwaited ? .waiting : .held
    }

    package var own: Slot? { run.state.slot }
    var isBorrowed: Bool { run.state.borrowedIndex > 0 }
    var charged: Slot? { run.slotMemory.charged }

    func didFetch() { run.slotMemory.charged = activeSlot }

    func didClose(_: borrowing Change) {
        endWait()
        if isBorrowed { repayLoan() }
    }

    /// The search attribute that a run has while it waits for a limit.
    package static let waitAttribute = "RaftoralWaitsFor"
    /// Slots of its ancestors that a child knows.
    private static let ancestorSlotCountMax = 8
    /// A value of a search attribute that limits tell from others by its text. Of a longer one they keep the beginning and a hash.
    private static let keyByteCountMax = 100

    private var type: String { run.state.request.workflowType.name }
    /// A call of an object waits only for its key.
    private var limit: QueueSettings? { run.call.isOne ? nil : run.namespace?.settings(.admission, type) }

    /// Names the limit for people. Nil unless the run waits for one.
    package var awaitedLimit: String? {
        guard run.waitsForLimit, let json = run.state.request.searchAttributes?.indexedFields[Self.waitAttribute]?.data,
            case .text(let text)? = SearchAttributeValue(json)?.scalars.first
        else { return nil }
        return SearchAttributeValue.unescaped(text)
    }

    /// An ancestor has a slot of the limit that this run waits for. If that one waits for this run, both may wait indefinitely.
    package var waitsBehindAncestor: Bool {
        guard run.waitsForLimit, let limit, let own = run.state.slot, let slots = run.state.parent?.slots else {
            return false
        }
        return slots.contains { $0.queue.isExactly(own.queue) && (limit.limit != nil || $0.key.isExactly(own.key)) }
    }

    var slotsForChildren: [Slot] {
        let inherited = run.state.parent?.slots ?? []
        guard let own = run.state.slot, !inherited.contains(own) else { return inherited }
        return (inherited + [own]).suffix(Self.ancestorSlotCountMax)
    }

    private func wantedSlot(under limit: QueueSettings) -> Slot { wantedSlot(of: run.state.request, under: limit) }

    private func wantedSlot(of request: Temporal.StartWorkflowExecutionRequest, under limit: QueueSettings) -> Slot {
        let json = limit.keyLimit == nil ? nil : request.searchAttributes?.indexedFields[limit.attribute]?.data
        return Slot(queue: request.workflowType.name, key: Self.key(of: json))
    }

    /// What the steps of a Swift run count and take turns by: the run's key, or else its fairness key.
    var stepKey: String { run.request.runKey.map { Self.key(of: $0.data) } ?? run.priority().fairnessKey.text }

    /// - Parameter json: the value of a search attribute.
    private static func key(of json: [UInt8]?) -> String {
        let texts = (json.flatMap(SearchAttributeValue.init)?.scalars ?? []).map { scalar in
            switch scalar {
            case .text(let text): SearchAttributeValue.unescaped(text)
            case .bool(let value): "\(value)"
            case .integer(let value): "\(value)"
            case .fraction(let value):
                Int64(exactly: value).map { "\($0)" } ?? "0x\(String(value.bitPattern, radix: 16))"
            }
        }
        let key = texts.joined(separator: ",")
        guard key.utf8.count > Self.keyByteCountMax || key.utf8.contains(0) else { return key }
        var hash = StableHash()
        hash.add(key)
        let beginning = String(decoding: key.utf8.prefix(64).prefix { $0 != 0 }, as: UTF8.self)
        return "\(beginning)#\(String(hash.mixed, radix: 16))"
    }

    /// Whether the run may get its first task.
    /// - Parameter isEarly: its time has not come yet.
    func take(isEarly: Bool, _ change: borrowing Change) -> Bool {
        if let slot = run.state.slot { return !slot.isAwaited }
        guard let namespace = run.namespace, let limit else { return true }
        guard !isEarly else { return false }
        let slot = wantedSlot(under: limit)
        if namespace.slotCounts.waiting[UTF8Key(type)] == nil, namespace.hasRoom(limit, for: slot) {
            run.state.slot = slot
        } else {
            wait(for: slot, under: limit, since: max(1, change.now), change.rules)
        }
        return !run.waitsForLimit
    }

    private func wait(for slot: Slot, under limit: QueueSettings, since milliseconds: Int64, _ rules: Rules) {
        run.state.slot = Slot(
            queue: slot.queue, key: slot.key, waitingMilliseconds: milliseconds,
            takesTurns: rules.admitsFairly && limit.keyLimit == nil)
        if rules.lendsSlots { askParent() }
        let text =
            "\(waitsBehindAncestor ? "its ancestor's" : "the") limit of \(type)"
            + (limit.keyLimit == nil ? "" : " for \(limit.attribute) = \(slot.key)")
        let escaped = text.utf8.prefix(300).flatMap { byte -> [UInt8] in
            byte < 0x20 ? [0x20] : byte == 0x22 || byte == 0x5C ? [0x5C, byte] : [byte]
        }
        var attributes = run.state.request.searchAttributes ?? .init()
        attributes.indexedFields[Self.waitAttribute] = Temporal.Payload(
            json: Array("\"\(String(decoding: escaped, as: UTF8.self))\"".utf8), type: "Keyword")
        run.state.request.searchAttributes = attributes
        run.didChangeRequest()
    }

    func endWait() {
        guard run.state.slot?.isAwaited == true else { return }
        run.state.slot = nil
        run.state.request.searchAttributes?.indexedFields[Self.waitAttribute] = nil
        if run.state.request.searchAttributes?.indexedFields.isEmpty == true {
            run.state.request.searchAttributes = nil
        }
        run.didChangeRequest()
    }

    func admit(_ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard run.waitsForLimit else { throw .notFound("the run waits for no limit") }
        let slot = limit.map(wantedSlot(under:))
        if let limit, let slot, run.namespace?.hasRoom(limit, for: slot) == false {
            throw .exhausted("as many runs of '\(type)' run as may")
        }
        endWait()
        run.state.slot = slot
        run.workflowTask.schedule(&change)
        return .done
    }

    /// The limit is younger than the run, or has another attribute now.
    func countForLimit(_ rules: Rules) -> ExecutionResult {
        guard let limit else { return .done }
        if let old = run.state.slot, old.isAwaited {
            wait(for: wantedSlot(under: limit), under: limit, since: old.waitingMilliseconds, rules)
        } else if hasBegun {
            run.state.slot = wantedSlot(under: limit)
            // Parent and child of an older loan may have different keys now, so each counts for itself.
            if run.state.lentIndex < limit.countingIndex, !run.state.isLending { run.state.lentIndex = 0 }
            // The index of another shard tells no age, and a parent that has ended the loan ignores its repayment.
            if run.state.borrowedIndex < limit.countingIndex, !run.mayHaveRemoteParent { run.state.borrowedIndex = 0 }
            offer()
        }
        return .done
    }

    private var hasBegun: Bool {
        run.state.firstTaskMilliseconds == 0 || run.workflowTask.phase != .idle || run.state.slot != nil
    }

    /// Whether a run with this request may take over the slot of this one.
    func passesSlot(to next: Temporal.StartWorkflowExecutionRequest) -> Bool {
        guard let limit, hasBegun, run.state.lentIndex == 0 else { return false }
        // The key of a slot is out of date while the runs are being counted, and after its attribute was removed.
        let isCurrent = limit.countingIndex == 0 && limit.keyLimit != nil
        return wantedSlot(of: next, under: limit).isSame(
            as: (isCurrent ? run.state.slot : nil) ?? wantedSlot(under: limit))
    }

    /// The new run has work under way, and so cannot wait for a slot.
    func pass(toReset next: ResetRun, _ change: borrowing Change) throws(ExecutionRejection) {
        let (newest, rules) = (next.newest, change.rules)
        guard let limit, let namespace = run.namespace else { return }
        let wanted = wantedSlot(of: rules.comparesSlotKeys ? next.state.request : run.state.request, under: limit)
        var hasRoom = namespace.hasRoom(limit, for: wanted)
        if let newest, newest.isRunning, let held = newest.state.slot, !held.isAwaited, held.queue.isExactly(type),
            limit.countingIndex == 0, newest.slot.passesLoans(to: next.state)
        {
            if !rules.comparesSlotKeys || newest === run || limit.keyLimit == nil || held.isSame(as: wanted) {
                reached("a reset takes over the slot of the running workflow")
                (next.state.slot, next.state.lentIndex) = (held, newest.state.lentIndex)
                next.state.borrowedIndex = newest.state.borrowedIndex
                return
            }
            // The end of the running workflow makes room in the limit of the whole type.
            if newest.state.lentIndex == 0, newest.state.borrowedIndex == 0 {
                hasRoom = namespace.hasRoom(limit, key: wanted.key)
            }
        }
        try namespace.ask(for: SharedLimit(limit), key: wanted.key, hasRoom: hasRoom)
        guard hasRoom else {
            reached("a reset is refused by a full limit")
            throw .exhausted(
                "workflow '\(run.state.request.workflowID)' cannot be reset now: as many runs of '\(type)' run as their limit allows. "
                    + "Try again later, or raise the limit")
        }
        next.state.slot = wanted
    }

    /// A run that continues or retries this one keeps its slot.
    func pass(toSuccessor next: Successor, _ change: borrowing Change) {
        let request = next.state.request
        guard next.initiator != .cronSchedule, let limit, hasBegun, type.isExactly(request.workflowType.name),
            !change.rules.comparesSlotKeys || passesSlot(to: request)
        else { return }
        next.state.slot = (limit.countingIndex == 0 ? run.state.slot : nil) ?? wantedSlot(of: request, under: limit)
    }

    /// An imported run takes its slot at its release.
    func replay(_: PastEvent) {}
    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    var invariants: KeyValuePairs<String, Bool> {
        [
            "a run that waits for a slot has no task": phase != .waiting || run.workflowTask.phase == .idle,
            "no freed slot is left uncounted": run.slotMemory.freed.isEmpty,
        ]
    }
}

extension Execution {
    package var waitsForLimit: Bool { slot.phase == .waiting }
}

extension ExecutionCommand.Admit: AnyLevelCommand {
    var runTarget: Target { .own(run) }
    /// The count of a new limit has to pass each run.
    var traits: CommandTraits { .passesHolds }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        try engine.update(engine.task(run), &change) { run, change throws(ExecutionRejection) in
            onlyCounts ? run.slot.countForLimit(engine.rules) : try run.slot.admit(&change)
        }
    }
}
