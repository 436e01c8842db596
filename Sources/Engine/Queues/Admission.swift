import RaftoralBase
import RaftoralTemporalMessages

// Limits on the runs of a type. A run asks for a slot when its first task is due. If it has to wait, it is a task of the leader's
// queue for its type, and an entry of its own lets it begin.
extension Execution {
    /// The search attribute that a run has while it waits for a limit.
    package static let waitAttribute = "RaftoralWaitsFor"
    /// Slots of its ancestors that a child knows.
    private static let ancestorSlotCountMax = 8
    /// A value of a search attribute that limits tell from others by its text. Of a longer one they keep the beginning and a hash.
    private static let keyByteCountMax = 100

    package var waitsForLimit: Bool { activeSlot?.isAwaited == true }

    private var type: String { state.request.workflowType?.name ?? "" }
    private var limit: QueueSettings? { space?.settings(.admission, type) }

    /// For people. Nil: it does not wait.
    package var awaitedLimit: String? {
        guard waitsForLimit, let json = state.request.searchAttributes?.indexedFields[Self.waitAttribute]?.data,
            case .text(let text)? = SearchAttributeValue(json)?.scalars.first
        else { return nil }
        return SearchAttributeValue.unescaped(text)
    }

    /// An ancestor has a slot of the limit that this run waits for. If that one waits for this run, both may wait indefinitely.
    package var waitsBehindAncestor: Bool {
        guard waitsForLimit, let limit, let own = state.slot, let slots = state.parent?.slots else { return false }
        return slots.contains { $0.queue.isExactly(own.queue) && (limit.limit != nil || $0.key.isExactly(own.key)) }
    }

    var slotsForChildren: [Slot] {
        let inherited = state.parent?.slots ?? []
        guard let own = state.slot, !inherited.contains(own) else { return inherited }
        return (inherited + [own]).suffix(Self.ancestorSlotCountMax)
    }

    private func slot(under limit: QueueSettings) -> Slot { slot(of: state.request, under: limit) }

    private func slot(of request: Temporal.StartWorkflowExecutionRequest, under limit: QueueSettings) -> Slot {
        let type = request.workflowType?.name ?? ""
        let json = limit.keyLimit == nil ? nil : request.searchAttributes?.indexedFields[limit.attribute]?.data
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
        guard key.utf8.count > Self.keyByteCountMax || key.utf8.contains(0) else { return Slot(queue: type, key: key) }
        var hash = StableHash()
        hash.add(key)
        let beginning = String(decoding: key.utf8.prefix(64).prefix { $0 != 0 }, as: UTF8.self)
        return Slot(queue: type, key: "\(beginning)#\(String(hash.mixed, radix: 16))")
    }

    /// Whether the run may get its first task.
    /// - Parameter isEarly: its time has not come yet.
    func takeSlot(isEarly: Bool, _ change: borrowing Change) -> Bool {
        if let slot = state.slot { return !slot.isAwaited }
        guard let space, let limit else { return true }
        guard !isEarly else { return false }
        let slot = slot(under: limit)
        if space.slotCounts.waiting[UTF8Key(type)] == nil, space.slotCounts.hasRoom(limit, for: slot) {
            state.slot = slot
        } else {
            wait(for: slot, under: limit, since: max(1, change.now), change.rules)
        }
        return !waitsForLimit
    }

    private func wait(for slot: Slot, under limit: QueueSettings, since milliseconds: Int64, _ rules: Rules) {
        state.slot = Slot(
            queue: slot.queue, key: slot.key, waitingMilliseconds: milliseconds,
            takesTurns: rules.admitsFairly && limit.keyLimit == nil)
        if rules.lendsSlots { askParentForSlot() }
        let text =
            "\(waitsBehindAncestor ? "its ancestor's" : "the") limit of \(type)"
            + (limit.keyLimit == nil ? "" : " for \(limit.attribute) = \(slot.key)")
        let escaped = text.utf8.prefix(300).flatMap { byte -> [UInt8] in
            byte < 0x20 ? [0x20] : byte == 0x22 || byte == 0x5C ? [0x5C, byte] : [byte]
        }
        var attributes = state.request.searchAttributes ?? .init()
        attributes.indexedFields[Self.waitAttribute] = Temporal.Payload(
            metadata: ["encoding": Array("json/plain".utf8), "type": Array("Keyword".utf8)],
            data: Array("\"\(String(decoding: escaped, as: UTF8.self))\"".utf8))
        state.request.searchAttributes = attributes
        didChangeRequest()
    }

    func endWait() {
        guard state.slot?.isAwaited == true else { return }
        state.slot = nil
        state.request.searchAttributes?.indexedFields[Self.waitAttribute] = nil
        if state.request.searchAttributes?.indexedFields.isEmpty == true { state.request.searchAttributes = nil }
        didChangeRequest()
    }

    func admit(_ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard waitsForLimit else { throw .notFound("the run waits for no limit") }
        let slot = limit.map(slot(under:))
        if let limit, let slot, space?.slotCounts.hasRoom(limit, for: slot) == false {
            throw .exhausted("as many runs of '\(type)' run as may")
        }
        endWait()
        state.slot = slot
        scheduleWorkflowTask(&change)
        return .done
    }

    /// The limit is younger than the run, or has another attribute now.
    func countForLimit(_ rules: Rules) -> ExecutionResult {
        guard let limit else { return .done }
        if let old = state.slot, old.isAwaited {
            wait(for: slot(under: limit), under: limit, since: old.waitingMilliseconds, rules)
        } else if hasBegun {
            state.slot = slot(under: limit)
            // Parent and child of an older loan may have different keys now, so each counts for itself.
            if state.lentIndex < limit.countingIndex { state.lentIndex = 0 }
            if state.borrowedIndex < limit.countingIndex { state.borrowedIndex = 0 }
            offerSlot()
        }
        return .done
    }

    private var hasBegun: Bool { state.firstTaskMilliseconds == 0 || state.workflowTask != nil || state.slot != nil }

    /// Whether a run with this request may take over the slot of this one.
    func passesSlot(to next: Temporal.StartWorkflowExecutionRequest) -> Bool {
        guard let limit, hasBegun, state.lentIndex == 0 else { return false }
        // The key of a slot is out of date while the runs are being counted, and after its attribute was removed.
        let isCurrent = limit.countingIndex == 0 && limit.keyLimit != nil
        return slot(of: next, under: limit).isSame(as: (isCurrent ? state.slot : nil) ?? slot(under: limit))
    }

    /// The run continues or retries `former`, and so keeps its slot.
    func inheritSlot(of former: Execution, _ rules: Rules) {
        guard let limit, former.hasBegun, former.type.isExactly(type),
            !rules.comparesSlotKeys || former.passesSlot(to: state.request)
        else { return }
        state.slot = (limit.countingIndex == 0 ? former.state.slot : nil) ?? slot(under: limit)
    }

    /// Gives a slot to the run that a reset makes of this one. It has work under way, and so cannot wait.
    func giveSlot(to restored: inout ExecutionState, replacing newest: Execution?, _ rules: Rules)
        throws(ExecutionRejection)
    {
        guard let limit, let space else { return }
        let wanted = slot(of: rules.comparesSlotKeys ? restored.request : state.request, under: limit)
        var hasRoom = space.slotCounts.hasRoom(limit, for: wanted)
        if let newest, newest.isRunning, let held = newest.state.slot, !held.isAwaited, held.queue.isExactly(type),
            limit.countingIndex == 0, newest.passesLoans(to: restored)
        {
            if !rules.comparesSlotKeys || newest === self || limit.keyLimit == nil || held.isSame(as: wanted) {
                (restored.slot, restored.lentIndex) = (held, newest.state.lentIndex)
                restored.borrowedIndex = newest.state.borrowedIndex
                return
            }
            // The end of the running workflow makes room in the limit of the whole type.
            if newest.state.lentIndex == 0, newest.state.borrowedIndex == 0 {
                hasRoom = space.slotCounts.hasRoom(limit, key: wanted.key)
            }
        }
        guard hasRoom else {
            throw .exhausted(
                "workflow '\(state.request.workflowID)' cannot be reset now: as many runs of '\(type)' run as their limit allows. "
                    + "Try again later, or raise the limit")
        }
        restored.slot = wanted
    }
}
