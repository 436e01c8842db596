import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages

/// The chains of all groups of one cluster, and the times that they can restore together.
///
/// No entry is earlier than an entry of another group that it depends on, so the entries up to any time are a consistent state. A
/// time that can be restored stays so until it is pruned. Confined to the loop.
///
/// 1. Each link announces the branches of its group: the groups that are split from it, and for group 1 also the added
///    ones. No entry before the time of a branch depends on its group. An aborted split is no branch.
/// 2. A chain begins only when the last link of its parent announces it, and is no seal.
/// 3. The first gap of a split group ends at `split`, and names its source. It has an image instead if the source's
///    chain lacks that entry.
/// 4. A time can be restored if each group that exists by then has a later entry, and no gap around it.
/// 5. A promotion seals group 1, then its branches, and so on. A chain that has not begun gets a seal named 1. These
///    seals have only the id of the new cluster. Then it creates `CLUSTER/cut`, with the new members and the entry
///    after which each group continues.
/// 6. A group is removed only when its chain shows it empty. The members in the last link of group 1 have that time. Later
///    states are without the group, and nobody seals its chain.
///
/// Why the rules are so:
///
/// - A chain begins only after its parent's chain has announced it, because following the announcements from group 1
///   finds every group that may have a lease.
/// - A plan is announced from its `split` on, because a group without a chain holds the common time back, and the copy
///   before the split may take hours.
/// - The chain of a split group begins after the commit, and continues its source's, because a chain proves the commit,
///   and the first lease waits for no image.
/// - An idle leader adds an entry every second, because the common time is that of the slowest chain.
/// - A standby applies entries only up to the common time, because it cannot undo them.
/// - A promotion seals all chains, and then creates one object with the cut and the members, because rival operators
///   cannot each win some of the groups.
/// - A planned switch continues from the end of each chain, because after the stop entries no group lacks anything.
/// - Pruning keeps the common time, and the source of a group that has no image of that age, because each leader prunes
///   only its own chain.
/// - A group that is recovered within its cluster continues at a far higher index, because its chain cannot go back,
///   but can have a gap.
///
/// Rejected: Leases that depend on the common time would bound the loss of the whole cluster, but one dead group would
/// stop all others.
package final class GroupChains {
    package struct Part {
        package let chain: ArchiveChain
        /// Nil: the chain has not begun.
        package var end: ObjectHeader?
        /// A state before this time is without the group.
        var sinceMilliseconds: Int64 = 0
        /// So is a state from this time on, if the group is removed.
        var untilMilliseconds = Int64.max
        /// Oldest first.
        var gaps: [ObjectHeader] = []

        package var group: GroupID { chain.group }

        /// Further entries may have the time of the last one, so that time is not complete. Nor is the one before a gap.
        var lackedTimes: [Range<Int64>] {
            let spans =
                gaps.map { ($0.firstMilliseconds, $0.lastMilliseconds) } + [(end?.lastMilliseconds ?? 0, Int64.max)]
            return spans.compactMap(lifetime)
        }

        /// The part of a span in which the group exists.
        func lifetime(from start: Int64, to end: Int64) -> Range<Int64>? {
            let (start, end) = (max(start, sinceMilliseconds), min(end, untilMilliseconds))
            return start < end ? start..<end : nil
        }
    }

    /// The groups of one cluster that a reader of the archive follows.
    static let archivedGroupCountMax = 10_000

    package let first: ArchiveChain
    /// In the order of the groups, as of the last `refresh`.
    package private(set) var parts: [Part] = []
    /// Without the removed groups.
    package var liveParts: [Part] { parts.filter { $0.untilMilliseconds == .max } }

    /// - Parameter chain: of any group.
    package init(_ chain: ArchiveChain) { first = chain.chain(ofGroup: .firstWorkflows) }

    /// Finds the end of each chain. It reads only headers, and needs no key.
    package func refresh() async throws(ArchiveError) {
        var (found, open) = ([Part](), [Branch(group: .firstWorkflows, sinceMilliseconds: 0)])
        // Two chains announce a group whose source is removed, and the earlier time holds.
        while let branch = open.min(by: { ($0.group, $0.sinceMilliseconds) < ($1.group, $1.sinceMilliseconds) }) {
            open.removeAll { $0.group == branch.group }
            guard found.count < Self.archivedGroupCountMax, found.last?.group ?? 0 < branch.group else {
                throw .foreign(
                    object: first.codec.describe(first.clusterID), reason: "its chains name impossible groups")
            }
            var part = parts.first { $0.group == branch.group } ?? Part(chain: first.chain(ofGroup: branch.group))
            part.end = try await part.chain.end(near: part.end?.first ?? 0)
            if let end = part.end {
                part.gaps += try await part.chain.gaps(upTo: end, after: part.gaps.last?.first ?? 0)
            }
            let split = part.gaps.first.flatMap { $0.source == nil ? nil : $0.lastMilliseconds }
            part.sinceMilliseconds = split ?? branch.sinceMilliseconds
            if let record = found.first?.end?.members.record(of: branch.group), record.phase == .removed {
                part.untilMilliseconds = record.removedMilliseconds
            }
            found.append(part)
            open += part.end?.branches ?? []
        }
        parts = found
    }

    /// Takes an end that the caller has read or written, without the gaps before it. That suffices for the newest cut.
    package func setEnd(_ end: ObjectHeader, of group: GroupID) {
        if let place = parts.firstIndex(where: { $0.group == group }) { parts[place].end = end }
    }

    /// The ends name no group that has come or gone since the last `refresh`.
    package var knowsAllGroups: Bool {
        guard let members = parts.first?.end?.members else { return false }
        return Set(parts.map(\.group)).isSuperset(of: parts.flatMap { $0.end?.branches ?? [] }.map(\.group))
            && liveParts.allSatisfy { members.record(of: $0.group)?.phase != .removed }
    }

    /// What the checks of single chains cannot find: a chain that is lacking as a whole, and a cut that cannot be read.
    package func problems() async throws(ArchiveError) -> [String] {
        try await refresh()
        if parts.count > 1 { _ = try await first.storedCut() }
        return liveParts.filter { $0.end == nil }.map {
            "\($0.chain.describe(log: 1)) is missing, so no time since the beginning of group \($0.group) can be restored. "
                + "Check that its nodes run with this --archive"
        }
    }

    // MARK: - Times

    /// The newest time that all groups can restore; nil if there is none. It does not know what is pruned.
    package func commonMilliseconds(until limit: Int64 = .max - 1) -> Int64? {
        var time = limit
        for lacked in parts.flatMap(\.lackedTimes).sorted(by: { $0.lowerBound > $1.lowerBound })
        where lacked.contains(time) {
            time = lacked.lowerBound - 1
        }
        return time > 0 ? time : nil
    }

    /// The group that holds the common time back, and by how much that is behind the newest chain.
    package var lag: (group: GroupID, milliseconds: Int64) {
        let common = commonMilliseconds() ?? 0
        let newest = parts.compactMap { $0.end?.lastMilliseconds }.max() ?? common
        return (part(lacking: common + 1)?.group ?? .firstWorkflows, newest - common)
    }

    /// The spans of time that all groups can restore, oldest first.
    /// - Parameter oldest: the first time that each chain still has after its pruning.
    package func commonSpans(from oldest: [GroupID: Int64]) -> [ClosedRange<Int64>] {
        let pruned = parts.compactMap { $0.lifetime(from: 0, to: oldest[$0.group] ?? .max) }
        var (spans, time) = ([ClosedRange<Int64>](), Int64(0))
        for lacked in (pruned + parts.flatMap(\.lackedTimes)).sorted(by: { $0.lowerBound < $1.lowerBound })
        where !lacked.isEmpty {
            if time < lacked.lowerBound { spans.append(time...lacked.lowerBound - 1) }
            time = max(time, lacked.upperBound)
        }
        return spans
    }

    func parts(at milliseconds: Int64) -> [Part] {
        parts.filter { $0.sinceMilliseconds <= milliseconds && milliseconds < $0.untilMilliseconds }
    }

    private func part(lacking milliseconds: Int64) -> Part? {
        parts.first { $0.lackedTimes.contains { $0.contains(milliseconds) } }
    }

    /// The time before which `group` may prune, if restores from `milliseconds` on are to stay possible. A group that is down, and a
    /// split group without an image of its own, need earlier entries.
    package func pruningMilliseconds(of group: GroupID, keepingFrom milliseconds: Int64) async throws(ArchiveError)
        -> Int64
    {
        let common = commonMilliseconds(until: milliseconds) ?? 0
        var needed: [GroupID: Int64] = [:]
        for part in parts.reversed() where part.group > group {
            guard let source = part.gaps.first?.source else { continue }
            let time = needed[part.group] ?? common
            guard time < part.untilMilliseconds,
                try await ArchiveImages(part.chain).newest(where: { $0.milliseconds <= time }) == nil
            else {
                continue
            }
            needed[source] = min(needed[source] ?? common, part.sinceMilliseconds - 1)
        }
        return needed[group] ?? common
    }

    // MARK: - Cuts

    package func cut(_ choice: Cut.Choice) async throws(ArchiveError) -> Cut {
        if choice == .common {
            guard let time = commonMilliseconds() else { throw lack(of: parts.first { $0.end?.last ?? 0 == 0 }) }
            return try await cut(at: time, refusesJumps: false)
        }
        var positions: [Cut.Position] = []
        for part in liveParts {
            guard let end = part.end, end.last > 0 else { throw lack(of: part) }
            positions.append(Cut.Position(group: part.group, point: end.end, digest: end.digestAfter))
        }
        return try await cut(of: positions) { _ in true }
    }

    /// - Parameter refusesJumps: whoever names a time that a log has jumped over does not mean the state before that jump.
    package func cut(at milliseconds: Int64, refusesJumps: Bool = true) async throws(ArchiveError) -> Cut {
        if let part = part(lacking: max(0, milliseconds)) {
            let earlier = commonMilliseconds(until: milliseconds).map(ArchivePoint.text)
            throw .refused(
                "the archive of group \(part.group) lacks \(ArchivePoint.text(milliseconds)). "
                    + (earlier.map { "The nearest earlier time that all groups have is \($0)" }
                        ?? "'raftoral archive list' shows the times that all groups have"))
        }
        var positions: [Cut.Position] = []
        for part in parts(at: max(0, milliseconds)) {
            positions.append(try await part.chain.position(at: milliseconds, refusesJumps: refusesJumps))
        }
        return try await cut(of: positions) { $0.removedMilliseconds <= milliseconds }
    }

    /// The state from which a successor has continued, with the members of this cluster; nil if there is none.
    package func promotedCut() async throws(ArchiveError) -> Cut? {
        guard let stored = try await first.storedCut() else { return nil }
        return try await cut(of: stored.positions) { stored.header.members.record(of: $0.groupID)?.phase == .removed }
    }

    /// - Parameter isPast: whether the removal of a group precedes the cut. If not, the cut may even precede its split.
    private func cut(of positions: [Cut.Position], isPast: (GroupRecord) -> Bool) async throws(ArchiveError) -> Cut {
        var header = ObjectHeader(.cut)
        for part in parts {
            guard let seen = part.end else { continue }
            let end = try await part.chain.read(seen.first)?.header
            guard let end, end == seen else { throw .missing(object: part.chain.describe(log: seen.first)) }
            if part.group == .firstWorkflows { header.members = end.members }
            header.members.learn(from: end.members)
            header.protocolLevel = max(header.protocolLevel, end.protocolLevel)
            header.boundMilliseconds = [header.boundMilliseconds, end.boundMilliseconds].compactMap { $0 }.max()
        }
        for var record in header.members.groups where record.phase == .removed && !isPast(record) {
            record.phase = .serving
            header.members.setRecord(record)
        }
        header.members = header.members.continuing(with: positions.map(\.group))
        header.members.clusterID = first.clusterID
        header.lastMilliseconds = positions.map(\.point.milliseconds).max() ?? 0
        return Cut(header: header, positions: positions)
    }

    private func lack(of part: Part?) -> ArchiveError {
        let text =
            part.map { "the archive of group \($0.group) has not begun" }
            ?? "the archives of the groups have no common time"
        return .refused("\(text). Wait if the cluster runs; 'raftoral archive list' shows what can be restored")
    }
}

extension ArchiveChain {
    /// The state before the first entry that is later than the time. Precondition: the chain has such an entry.
    fileprivate func position(at milliseconds: Int64, refusesJumps: Bool) async throws(ArchiveError) -> Cut.Position {
        let name = try await name(reaching: milliseconds + 1)
        let object = try await read(name)
        let isConfirmed = try await confirmed(name, object?.header) != nil
        let index = object?.entries.prefix { $0.point.milliseconds <= milliseconds }.last?.index ?? name - 1
        guard isConfirmed, try await floor() <= index, let digest = object?.digest(at: index) else {
            throw .refused(
                "\(ArchivePoint.text(milliseconds)) is pruned from the archive of group \(group). 'raftoral archive list' "
                    + "shows the times that all groups have")
        }
        if refusesJumps, let next = object?.entries.first(where: { $0.index > index }),
            let time = try? ProposalEnvelope(decoding: next.data).time, time.workflows < milliseconds,
            milliseconds < time.log - 5_000
        {
            throw .refused(
                "another group's clock was ahead, so the archive of group \(group) jumps from \(ArchivePoint.text(time.workflows)) to "
                    + "\(ArchivePoint.text(time.log)). Add \((time.log - time.workflows) / 1_000) s to the time, or find it with 'raftoral archive log'"
            )
        }
        return Cut.Position(group: group, point: ArchivePoint(index: index, milliseconds: milliseconds), digest: digest)
    }
}
