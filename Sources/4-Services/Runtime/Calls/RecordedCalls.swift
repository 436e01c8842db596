import RaftoralBase
import RaftoralModel

/// The calls that earlier executions have made, and which of them this one has made again.
///
/// A call finds the record that has its name and follows the same call in its task. One that names its subject finds its record
/// anywhere, as long as no value reaches another item of a loop by that.
final class RecordedCalls {
    struct Record {
        let position: UInt32
        let call: Call
        let anchor: Anchor
        /// The call was made before the code received any later entry.
        let index: LogIndex
        let isPending: Bool
    }

    private var all: [UInt32: Record] = [:]
    private var byAnchor: [Anchor: [UInt32]] = [:]
    private var byLabel: [Call.Label: [UInt32]] = [:]
    private var unclaimed = ChunkedSortedSet<UInt32>()
    /// Has all that are unclaimed, the oldest entry last.
    private var byIndex: [UInt32] = []
    private var claimers: [UInt32: Branch] = [:]
    private var unclaimedRoles: [Call.Role: Int] = [:]
    private var unclaimedIDs: [UTF8Key: Int] = [:]
    /// Of subjects, by `Call.series`.
    private var unclaimedSeries: [UTF8Key: Int] = [:]
    private var calledSeries: Set<UTF8Key> = []
    /// Behind the highest position of a subject that the code has called.
    private var subjectEnd: UInt32 = 0
    /// The origins of tasks whose first calls have other subjects now.
    private var reorderedOrigins: Set<UInt64> = []

    /// The code visits its subjects in another order than before.
    private(set) var isReordered = false
    /// Of all records together.
    private(set) var traits: CallTraits = []
    /// No new call acts while the history has calls that the code has not reached, and the tasks of the code keep their order.
    var keepsOrder: Bool
    /// The last patch without a step that was false, and the place in its task.
    var declinedPatch: (id: String, anchor: Anchor)?

    init(_ run: WorkflowRun, _ names: inout CallNames) {
        keepsOrder = run.format.keepsOrder
        for event in run.records {
            let anchor = Anchor(stored: event.call.anchor, at: event.position)
            let record = Record(
                position: event.position, call: Call(event), anchor: anchor, index: event.index,
                isPending: event.isPending)
            add(record, isRequired: event.patch?.isDeprecated != true && Turn(event) == nil)
            names.add(recorded: record.call, keyNumber: event.call.keyNumber)
        }
        for (position, step) in run.openSteps.ordered(by: { $0.key < $1.key }) {
            let record = Record(
                position: position, call: Call(.step, step.name, step.call),
                anchor: Anchor(stored: step.call.anchor, at: position), index: step.index, isPending: true)
            add(record, isRequired: true)
            names.add(recorded: record.call, keyNumber: step.call.keyNumber)
        }
        isReordered = traits.contains(.isReordered)
        byIndex = all.values.ordered { ($0.index, $0.position) > ($1.index, $1.position) }.map(\.position)
    }

    private func add(_ record: Record, isRequired: Bool) {
        all[record.position] = record
        traits.formUnion(record.call.traits)
        byLabel[record.call.label, default: []].append(record.position)
        guard isRequired else { return }
        byAnchor[record.anchor, default: []].append(record.position)
        unclaimed.insert(record.position)
        count(record.call, 1)
    }

    private func count(_ call: Call, _ change: Int) {
        unclaimedRoles[call.role, default: 0] += change
        if call.role == .subject { unclaimedSeries[call.series, default: 0] += change }
        if call.hasID { unclaimedIDs[UTF8Key(call.id), default: 0] += change }
    }

    private func remove(_ record: Record) {
        guard unclaimed.contains(record.position) else { return }
        unclaimed.remove(record.position)
        count(record.call, -1)
    }

    private func hasUnclaimed(_ role: Call.Role) -> Bool { unclaimedRoles[role, default: 0] > 0 }

    private func first(of positions: [UInt32]?, where isWanted: (Record) -> Bool = { _ in true }) -> Record? {
        for position in positions ?? [] where unclaimed.contains(position) {
            if let record = all[position], isWanted(record) { return record }
        }
        return nil
    }

    // MARK: - Finding the record of a call

    /// The record that follows the same call in the same task.
    func successor(_ call: Call, of branch: Branch) -> Record? {
        first(of: byAnchor[branch.anchor]) {
            $0.call.label == call.label && (!isReordered || $0.call.lastsAsLong(as: call))
        }
    }

    /// As `successor(_:of:)`, with any id or none.
    func successor(namedAs call: Call, of branch: Branch) -> Call? {
        first(of: byAnchor[branch.anchor]) {
            $0.call.kind == call.kind && $0.call.name.isExactly(call.name)
                && $0.call.isCompensation == call.isCompensation
        }?.call
    }

    /// Whether the call has a record as it is: anywhere if it has an id, and otherwise at its place.
    func has(_ call: Call, of branch: Branch) -> Bool {
        (call.hasID ? first(of: byLabel[call.label]) : successor(call, of: branch)) != nil
    }

    /// The position of the first record with this label that the code has not reached.
    func firstUnreached(_ call: Call) -> UInt32? { first(of: byLabel[call.label])?.position }

    func hasOtherSuccessor(than call: Call, of branch: Branch) -> Bool {
        first(of: byAnchor[branch.anchor]) { $0.call.series != call.series } != nil
    }

    /// Returns nil for a call that is new.
    /// - Parameters:
    ///   - freePosition: the lowest one that has no record, and no call of this execution.
    ///   - isOrderReliable: the tasks of the run take turns as they did before.
    func claim(_ call: Call, by branch: Branch, isStrict: Bool, freePosition: UInt32, isOrderReliable: Bool)
        throws(Stall) -> Record?
    {
        var found = successor(call, of: branch)
        if found == nil, isReordered, call.role != .subject { found = firstBehindLoop(call, of: branch) }
        // A call that was in flight has left a gap, and a later one of its name may have a record.
        let fillsGap = freePosition < unclaimed.first ?? .max
        if found == nil, call.role == .subject || call.isUnique && isStrict {
            if call.kind != .sentSignal || !fillsGap { found = try jump(to: call, by: branch) }
        } else if found == nil, !fillsGap || isReordered {
            found = next(call, by: branch).flatMap {
                isOrderReliable || $0.anchor.position.flatMap { claimers[$0] } === branch ? $0 : nil
            }
        }
        if call.role == .subject {
            subjectEnd = max(subjectEnd, (found?.position ?? freePosition) &+ 1)
            calledSeries.insert(call.series)
        }
        guard let found else { return nil }
        if isStrict, call.keepsDuration, !found.call.lastsAsLong(as: call), found.isPending || !isPassed(found) {
            throw .divergence(
                at: found.position,
                "the \(call.title) began with \(found.call.durationMilliseconds) ms, the code asks for "
                    + "\(call.durationMilliseconds) ms")
        }
        remove(found)
        claimers[found.position] = branch
        return found
    }

    /// For a task that was made behind a loop, whose last item was another one then.
    private func firstBehindLoop(_ call: Call, of branch: Branch) -> Record? {
        guard branch.anchor.beginsBranch, let descent = branch.descent, byLabel[call.label] != nil else { return nil }
        let positions = claimers.filter { $0.value === descent.ancestor }.keys.ordered().reversed()
        for position in positions {
            let anchor = descent.ordinals.reduce(Anchor(after: position)) { Anchor(branch: $1, of: $0) }
            if let record = first(of: byAnchor[anchor], where: { $0.call.label == call.label }) { return record }
        }
        return nil
    }

    /// Whether the code has gone on after the timer had fired.
    private func isPassed(_ timer: Record) -> Bool {
        byAnchor[Anchor(after: timer.position)] != nil
            || all.values.contains { $0.position > timer.position && $0.index > timer.index }
    }

    /// For a call that no other one is like.
    private func jump(to call: Call, by branch: Branch) throws(Stall) -> Record? {
        let found = first(of: byLabel[call.label])
        let displaces = call.hasID && first(of: byAnchor[branch.anchor], where: \.call.hasID) != nil
        guard call.role == .subject, found != nil || displaces else { return found }
        isReordered = true
        if branch.anchor.beginsBranch, let origin = branch.origin { reorderedOrigins.insert(origin) }
        var anchor = found?.anchor
        for _ in 0..<all.count {
            guard let earlier = anchor?.position.flatMap({ all[$0] }) else { break }
            let claimer = claimers[earlier.position]
            if earlier.call.role == .barrier, claimer == nil || claimer !== branch && claimer?.origin != nil {
                throw mismatch(of: earlier, "asks for the \(call.title)", asked: call)
            }
            anchor = claimer == nil ? earlier.anchor : nil
        }
        return found
    }

    /// For a call that has moved to another task, or that follows a loop whose last item is another one now.
    private func next(_ call: Call, by branch: Branch) -> Record? {
        guard let namesakes = byLabel[call.label] else { return nil }
        // This match is lost when the code repeats the call, as a `select` in a loop does. No code could then replay the run.
        if !keepsOrder, branch.anchor.beginsBranch, !isReordered, namesakes.count == 1,
            let only = first(of: namesakes, where: \.anchor.beginsBranch)
        {
            return only
        }
        // After a loop in another order, the tasks of a run no longer take their turns as they did.
        if let first = unclaimed.first.flatMap({ all[$0] }), first.call.label == call.label, !isReordered {
            return first
        }
        if call.role == .barrier {
            return first(of: namesakes) { isReordered && $0.anchor.position.flatMap { claimers[$0] } === branch }
        }
        // What is recorded behind one item says nothing of an item that is new.
        guard isReordered, call.role == .loose, branch.anchor.position.map({ all[$0] != nil }) ?? false else {
            return nil
        }
        return first(of: namesakes) {
            $0.call.lastsAsLong(as: call) && $0.anchor.position.flatMap { claimers[$0] } === branch
        }
            ?? first(of: namesakes) { $0.call.lastsAsLong(as: call) && !$0.isPending && hasUnclaimed(.barrier) }
    }

    /// The marker of a patch or of an accepted update belongs to no task.
    func claimMarker(_ key: String) -> Bool {
        guard let marker = byLabel[Call(.sideEffect, key).label]?.first.flatMap({ all[$0] }) else { return false }
        remove(marker)
        return true
    }

    // MARK: - What the code has not asked for

    var isEmpty: Bool { unclaimed.isEmpty }

    func hasCompensation(named name: String, besides ids: Set<String>) -> Bool {
        firstUnclaimed { $0.call.isCompensation && $0.call.name == name && !ids.contains($0.call.id) } != nil
    }

    /// In another order, another item is the last one of its loop, and nobody asks for the wait behind it.
    var firstMissed: Record? {
        if isReordered, !hasUnclaimed(.subject) {
            while let left = firstUnclaimed(where: { $0.call.role == .loose && !$0.anchor.beginsBranch }),
                left.position < subjectEnd
            {
                remove(left)
            }
        }
        return unclaimed.first.flatMap { all[$0] }
    }

    private func firstUnclaimed(where isWanted: (Record) -> Bool) -> Record? {
        var found: Record?
        unclaimed.ascending { position in
            found = all[position].flatMap { isWanted($0) ? $0 : nil }
            return found == nil
        }
        return found
    }

    /// Whether the code has yet to make a call that it once made before it received this entry.
    func isBehind(_ index: LogIndex) -> Bool {
        while let oldest = byIndex.last.flatMap({ all[$0] }) {
            if unclaimed.contains(oldest.position), !isReordered || oldest.call.role == .barrier {
                return oldest.index < index
            }
            byIndex.removeLast()
        }
        return false
    }

    /// Whether a new call may act although records are left, because they are those of later items of its loop.
    func admits(_ call: Call) -> Bool {
        // Records of a name that the code has never called may be those of a step that it no longer has.
        let hasItemsLeft = calledSeries.contains { unclaimedSeries[$0, default: 0] > 0 }
        guard isReordered, hasItemsLeft, !hasUnclaimed(.barrier) else { return false }
        // The record of the same subject under another name is that of a renamed step.
        return call.hasID ? unclaimedIDs[UTF8Key(call.id), default: 0] == 0 : call.role != .barrier
    }

    /// Nil unless the wait may be that of another item's race, which it would decide wrongly.
    func doubt(aboutDelivering position: UInt32) -> Stall? {
        guard isReordered, let record = all[position], record.call.kind == .timer || record.call.kind.isMessage,
            record.anchor.beginsBranch, let origin = claimers[position]?.origin, reorderedOrigins.contains(origin),
            hasUnclaimed(.subject) || byLabel[record.call.label]?.count != 1
        else { return nil }
        return mismatch(of: record, "waits for it beside another id")
    }

    /// - Parameters:
    ///   - deed: what the code does instead.
    ///   - asked: the call of that deed.
    func mismatch(of record: Record, _ deed: String, asked: Call? = nil, hasPaused: Bool = false) -> Stall {
        let fact =
            hasPaused ? "the \(record.call.title) has paused there" : "the history holds the \(record.call.title)"
        let text = "\(fact), the code \(deed)"
        func step(_ call: Call?, withRecordCount count: Int) -> Call? {
            guard let call, call.kind == .step, !call.isCompensation else { return nil }
            return byLabel[call.label, default: []].count == count ? call : nil
        }
        let advice = DeployAdvice(
            added: step(asked, withRecordCount: 0), removed: step(record.call, withRecordCount: 1),
            declinedPatch: declinedPatch?.anchor == record.anchor ? declinedPatch?.id : nil)
        if let patch = Patch(record.call) {
            let remedy =
                ". After a rollback, deploy the code with the patch \"\(patch.id)\" again. If only its new branch remains, "
                + "call context.deprecatePatch(\(patch.id.debugDescription)) there"
            return .divergence(at: record.position, text + remedy + advice.text)
        }
        let onOrder = isReordered && !advice.mayBeRename ? adviceOnOrder : ""
        return .divergence(at: record.position, text + onOrder + advice.text)
    }

    private var adviceOnOrder: String {
        guard keepsOrder else {
            return ". If the code has not changed, its ids come in another order: sort the items of the loop"
        }
        return ". If a name or an id comes from a clock or a random value, take that from a step. "
            + Self.newOrderAdvice
    }

    static let newOrderAdvice =
        "If only the order of a loop differs, sort the items of the loop, and let this run finish by context.allowNewOrder()"
}
