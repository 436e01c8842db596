import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel

/// Gives the calls of one execution their positions in the history.
///
/// A run that began below protocol level 10 has no marks. Its calls take the positions in their order, and have to find their names there.
final class RunCalls {
    private let run: WorkflowRun
    private let branches: Branches
    private var names = CallNames()
    /// Nil once the code has made all calls of earlier executions, and in a run without marks.
    var gate: ReplayGate?
    /// As the run has begun.
    private(set) var isStrict: Bool
    /// False only in a run of an earlier format that is not strict.
    var hasStrictRules: Bool { isStrict || run.format.hasStrictRules }
    private var hasAwaitedActorBefore = false
    /// Behind the last record or open step at the start: an earlier execution has come so far.
    let replayEnd: UInt32
    /// Behind the highest position that the code has reached.
    private(set) var nextPosition: UInt32 = 0
    /// No lower position is left for a new call.
    private var freePosition: UInt32 = 0
    private var markedCount: UInt32 = 0
    /// The deprecated patches that a run without marks has passed.
    private var passedPatches: Set<UTF8Key> = []
    /// The former name that this run keeps for a renamed step, by all the names of that step.
    private var keptNames: [[String]: String] = [:]
    /// The code visits its subjects in another order than an earlier execution.
    private(set) var isReordered = false

    init(_ run: WorkflowRun, _ branches: Branches, _ strictness: Strictness) {
        self.run = run
        self.branches = branches
        isStrict = strictness.holds(in: run.format)
        replayEnd = run.openSteps.keys.reduce(run.records.last.map { $0.position + 1 } ?? 0) { max($0, $1 + 1) }
    }

    func readHistory(for execution: RunExecution) {
        guard run.format.namesCalls, replayEnd > 0 else { return }
        let recorded = RecordedCalls(run, &names)
        gate = ReplayGate(recorded, of: execution)
        isStrict = recorded.traits.contains(.isStrict)
        hasAwaitedActorBefore = recorded.traits.contains(.followsActor)
    }

    /// The same in each replay.
    var count: UInt32 { run.format.namesCalls ? markedCount : nextPosition }
    var isReplaying: Bool { run.format.namesCalls ? gate?.calls.isEmpty == false : nextPosition < replayEnd }
    var isOrderReliable: Bool { !branches.hasForked || !branches.hasAwaitedActor && !hasAwaitedActorBefore }

    /// Whether an earlier execution has made this call at this place.
    func expects(_ call: Call) -> Bool {
        guard let gate else { return false }
        let branch = branches.caller
        let recorded = asRecorded(CancellationShield.marking(underRecordedName(call)), of: branch)
        return gate.calls.successor(recorded, of: branch) != nil
    }

    /// The position of the first step with this name and id that the history has, and that the code has not reached.
    func firstUnreached(_ step: Call) -> UInt32? {
        if run.format.namesCalls { return gate?.calls.firstUnreached(CancellationShield.marking(inUpdate(step))) }
        let key = step.hasID ? "\(step.name)/\(step.id)" : step.name
        return (min(nextPosition, replayEnd)..<replayEnd).first { position in
            let name = run.record(at: position).flatMap { $0.kind == .step ? $0.key : nil }
            return (name ?? run.openSteps[position]?.name)?.isExactly(key) == true
        }
    }

    /// Of the names of a renamed step, the one with the earliest record counts. Its further calls keep that name.
    private func underRecordedName(_ call: Call) -> Call {
        if call.formerNames.isEmpty { return call }
        let names = [call.name] + call.formerNames
        var renamed = call
        let recorded = names.compactMap { name -> (name: String, position: UInt32)? in
            renamed.name = name
            return firstUnreached(renamed).map { (name, $0) }
        }
        renamed.name = recorded.min { $0.position < $1.position }?.name ?? keptNames[names] ?? call.name
        keptNames[names] = renamed.name
        return renamed
    }

    /// Tells a call without an id from its namesakes in the handlers of other updates.
    func inUpdate(_ call: Call) -> Call {
        guard isStrict, call.isUnique, !call.hasID, run.format.countsNamesPerUpdate, let update = CallNames.update
        else {
            return call
        }
        var call = call
        call.id = "update \(update)"
        return call
    }

    /// In a run that is not strict, a deploy may add or remove the ids of a name. The calls then keep their places and keys.
    private func asRecorded(_ call: Call, of branch: Branch) -> Call {
        if isStrict { return inUpdate(call) }
        guard call.isUnique || call.isCompensation, gate?.calls.has(call, of: branch) != true else {
            return call
        }
        // Also without a record, because such a step may have begun with the key of its position.
        if call.hasID, !call.isCompensation, names.goesByPosition(call) { return call.with(id: nil) }
        guard let other = gate?.calls.successor(namedAs: call, of: branch), other.hasID != call.hasID else {
            return call
        }
        return call.with(id: other.hasID ? other.id : nil)
    }

    func claim(_ asked: Call, by branch: Branch) throws(Stall) -> Claim {
        guard run.format.namesCalls else { return try claimNext(underRecordedName(asked)) }
        try names.add(inUpdate(asked), isStrict: isStrict)
        let call = asRecorded(CancellationShield.marking(underRecordedName(asked)), of: branch)
        skipRecordedPositions()
        let recorded = try gate?.calls.claim(
            call, by: branch, isStrict: isStrict, freePosition: freePosition, isOrderReliable: isOrderReliable)
        if let gate {
            gate.didAdvance()
            // The next item of a loop in another order may still be on its way.
            if gate.calls.hasOtherSuccessor(than: call, of: branch) { gate.divergentAnchors.insert(branch.anchor) }
            isReordered = gate.calls.isReordered
        }
        let position = recorded?.position ?? freePosition
        var claim = Claim(position: position, key: call.name)
        if recorded == nil {
            freePosition += 1
            claim.marks = CallMarks(
                id: call.id, anchor: branch.anchor.stored(at: position), traitBits: call.traits.union(traits).rawValue,
                keyNumber: call.kind == .step ? names.takeKeyNumber(for: call) : 0)
            let hasNamesakes = !call.hasID && !(isStrict && call.isUnique)
            claim.needsAnnouncement = branches.hasForked && (hasNamesakes || !isOrderReliable)
            // A deploy that adds or removes its id would change its key, unless an earlier step has tied the name to positions.
            if !isStrict, call.kind == .step, call.isCompensation || call.hasID || names.isFirstOfItsName(call) {
                claim.needsAnnouncement = true
            }
            gate?.hold(call, at: position)
        } else {
            claim.marks = run.openSteps[position]?.call ?? run.record(at: position)?.call
        }
        branch.anchor = Anchor(after: position)
        nextPosition = max(nextPosition, position + 1)
        markedCount += 1
        return claim
    }

    /// What each record says of its run.
    var traits: CallTraits {
        var traits = CallTraits(rawValue: 0)
        if isStrict { traits.formUnion(.isStrict) }
        if !isOrderReliable { traits.formUnion(.followsActor) }
        if isReordered { traits.formUnion(.isReordered) }
        return traits
    }

    private func skipRecordedPositions() {
        while freePosition < replayEnd, run.hasRecord(at: freePosition) || run.openSteps[freePosition] != nil {
            freePosition += 1
        }
    }

    /// Nil unless the history has a call that the code has not made.
    func missedCall(whileCode deed: String) -> Stall? {
        guard !run.format.namesCalls else { return gate?.calls.firstMissed.flatMap { gate?.mismatch(of: $0, deed) } }
        let last = run.records.last { $0.patch?.isDeprecated != true }?.position
        guard let position = [last, run.openSteps.keys.max()].compactMap({ $0 }).first(where: { $0 >= nextPosition })
        else { return nil }
        return mismatch(at: position, deed)
    }

    // MARK: - Markers

    /// False: the history has no marker of the patch, or none at this place.
    func claimRecorded(_ patch: Patch) -> Bool {
        guard !run.format.namesCalls else {
            return [false, true].contains { gate?.calls.claimMarker(Patch(id: patch.id, isDeprecated: $0).key) == true }
        }
        if !passedPatches.contains(UTF8Key(patch.id)) { skipDeprecatedPatches() }
        if passedPatches.contains(UTF8Key(patch.id)) { return true }
        guard run.record(at: nextPosition)?.patch?.id.isExactly(patch.id) == true else { return false }
        nextPosition += 1
        return true
    }

    /// False: the history has no such marker, or none at this place.
    func claimRecorded(marker key: String) -> Bool {
        guard !run.format.namesCalls else { return gate?.calls.claimMarker(key) == true }
        skipDeprecatedPatches()
        guard run.record(at: nextPosition)?.key.isExactly(key) == true else { return false }
        nextPosition += 1
        return true
    }

    func claimNew(marker key: String) -> Claim {
        skipRecordedPositions()
        let position = run.format.namesCalls ? freePosition : nextPosition
        freePosition = position + 1
        nextPosition = max(nextPosition, position + 1)
        return Claim(
            position: position, key: key, marks: run.format.namesCalls ? CallMarks(traitBits: traits.rawValue) : nil)
    }

    // MARK: - Runs without marks

    private func claimNext(_ call: Call) throws(Stall) -> Claim {
        // Such a history has no place for an id. In the name, it makes another order stall the run.
        let key = call.hasID ? "\(call.name)/\(call.id)" : call.name
        skipDeprecatedPatches()
        let position = nextPosition
        nextPosition += 1
        let known =
            run.record(at: position).map { ($0.kind, $0.key) } ?? run.openSteps[position].map { (.step, $0.name) }
        guard let known else { return Claim(position: position, key: key) }
        let differsByID = call.hasID ? known.1.isExactly(call.name) : known.1.utf8.starts(with: "\(call.name)/".utf8)
        guard known.0 == call.kind, known.1.isExactly(key) || call.isUnique && differsByID else {
            throw mismatch(at: position, "asks for the \(call.kind) \"\(key)\"")
        }
        return Claim(position: position, key: known.1)
    }

    private func skipDeprecatedPatches() {
        while nextPosition < replayEnd, let patch = run.record(at: nextPosition)?.patch, patch.isDeprecated {
            passedPatches.insert(UTF8Key(patch.id))
            nextPosition += 1
        }
    }

    private func mismatch(at position: UInt32, _ deed: String) -> Stall {
        let fact =
            run.record(at: position).map { "the history holds the \($0.kind) \"\($0.key)\"" }
            ?? "the step \"\(run.openSteps[position]?.name ?? "")\" has paused there"
        return .divergence(at: position, "\(fact), the code \(deed)")
    }
}

extension Call {
    /// - Parameter id: as the history has it.
    fileprivate func with(id: String?) -> Call {
        var call = self
        call.id = id ?? ""
        call.traits = id == nil ? traits.subtracting(.hasID) : traits.union(.hasID)
        return call
    }
}
