import RaftoralBase
import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages

/// Ends a chain with a seal that names standbys as the new cluster. Tests/Models/fence.pml checks the rules.
///
/// With several groups it seals each chain, and then stores a `Cut` that names the standbys.
package struct Promotion {
    /// Why the old cluster will not serve beside the new one. The standbys wait for an archived bound, unless `areLeasesOver`.
    package enum Proof: Equatable, Sendable {
        case archivedBound
        /// The operator says so.
        case oldClusterIsDown
        /// Each group of the old cluster has committed a stop entry at this index.
        case stopEntries([GroupID: LogIndex])
    }

    /// The attempts at a seal that a running leader may win, before `raftoral standby promote` gives up.
    private static let sealAttemptCountMax = 200
    private static let attemptCountPerPause = 20
    /// Without `--cut`, a promotion refuses a common time of all groups that is further behind the newest archive.
    package static let cutLagMillisecondsMax: Int64 = 30_000

    /// Nil: the common time, unless that loses much. After stop entries it is always the end of each chain.
    package var choice: Cut.Choice?
    /// Each node that may have a lease has confirmed the stop of its group.
    package var areLeasesOver = false
    /// The leader of this group keeps taking the name of the seal.
    package var onRace: (GroupID) -> Void = { _ in }
    private let chain: ArchiveChain
    private let standbys: [StandbyReport]
    private let randomSeed: UInt64

    /// - Parameter chain: of group 1.
    package init(chain: ArchiveChain, standbys: [StandbyReport], environment: Environment) {
        (self.chain, self.standbys, randomSeed) = (chain, standbys, environment.randomSeed)
    }

    /// The header that names the successor of a chain with this end: its seal, or the cut. Nil: no promotion has come so far.
    package static func outcome(of chain: ArchiveChain, endingIn end: ObjectHeader) async throws(ArchiveError)
        -> ObjectHeader?
    {
        guard end.kind == .seal else { return nil }
        return end.branches.isEmpty ? end : try await chain.storedCut()?.header
    }

    /// Returns the `outcome`. That may be an earlier one, which names other standbys. It can be repeated after an error.
    /// - Parameter stopped: the chains with authentic ends after their stop entries. Clients wait, so they are not searched again.
    package func seal(_ proof: Proof, stopped: GroupChains? = nil) async throws(ArchiveError) -> ObjectHeader {
        let chains = stopped ?? GroupChains(chain)
        let newest = if let end = chains.parts.first?.end { end } else { try await chain.authenticEnd() }
        var isCurrent = stopped != nil
        if case .stopEntries = proof, newest.kind != .seal, !newest.branches.isEmpty {
            // A chain cannot begin after the seal of its parent, so its stop entry would never be archived.
            if !isCurrent { try await chains.refresh() }
            for part in chains.liveParts { try check(proof, of: part.group, endingIn: part.end) }
        }
        let first = try await seal(chain, after: newest) { last throws(ArchiveError) in
            try draft(after: last, proof)
        }
        if let outcome = try await Self.outcome(of: chain, endingIn: first) { return outcome }
        if isCurrent { chains.setEnd(first, of: .firstWorkflows) }
        // A chain may announce further groups until it is sealed.
        repeat {
            for part in chains.liveParts where part.end?.kind != .seal {
                var end = part.end ?? ObjectHeader(.entries)
                if part.end != nil, !isCurrent { end = try await part.chain.authenticEnd(near: end.first) }
                let sealed = try await seal(part.chain, after: end) { last throws(ArchiveError) in
                    try check(proof, of: part.group, endingIn: last)
                    var next = last.next(.seal)
                    next.members.clusterID = first.members.clusterID
                    return next
                }
                if isCurrent { chains.setEnd(sealed, of: part.group) }
            }
            isCurrent = isCurrent && chains.knowsAllGroups
            if !isCurrent { try await chains.refresh() }
        } while chains.liveParts.contains { $0.end?.kind != .seal }
        var cut = try await draftCut(of: chains, proof)
        cut.header.members.clusterID = first.members.clusterID
        if areLeasesOver { cut.header.boundMilliseconds = nil }
        return try await chain.propose(cut).header
    }

    /// Throws if a promotion would be unsafe now, or of no use to the standbys. Writes nothing.
    /// - Parameter proof: nil if all groups will be stopped first.
    /// - Returns: the longest wait for leases, and the entries that the standbys of each group can have before the seal.
    package func check(_ proof: Proof?) async throws(ArchiveError) -> (
        fenceMilliseconds: UInt64, indexes: [GroupID: LogIndex]
    ) {
        let end = try await chain.authenticEnd()
        _ = try draft(after: end, proof ?? .oldClusterIsDown)
        if end.branches.isEmpty { return (end.fenceMilliseconds, [.firstWorkflows: end.last]) }
        let chains = GroupChains(chain)
        try await chains.refresh()
        for part in chains.liveParts where part.end?.kind != .seal {
            try check(proof ?? .oldClusterIsDown, of: part.group, endingIn: part.end)
        }
        let cut = try await draftCut(of: chains, proof ?? .stopEntries([:]))
        let common = chains.commonMilliseconds() == nil ? [] : try await chains.cut(.common).positions
        return (
            cut.header.fenceMilliseconds, Dictionary(uniqueKeysWithValues: common.map { ($0.group, $0.point.index) })
        )
    }

    func seal(
        _ chain: ArchiveChain, after end: ObjectHeader, by draft: (ObjectHeader) throws(ArchiveError) -> ObjectHeader
    ) async throws(ArchiveError) -> ObjectHeader {
        var last = end
        for attempt in 0..<Self.sealAttemptCountMax where last.kind != .seal {
            if attempt % Self.attemptCountPerPause == 2 {
                reached("a promotion asks a busy leader to pause")
                onRace(chain.group)
                let name = chain.names.pause(randomSeed ^ last.last.rawValue)
                _ = try await inStore { () throws(ObjectStoreError) in try await chain.store.create(name, []) }
                last = try await chain.authenticEnd(near: last.first)
                if last.kind == .seal { break }
            }
            let seal = try draft(last)
            let isCreated = try await chain.create(chain.names.log(seal.first), seal) { [] }
            let found = isCreated ? seal : try await chain.read(seal.first)?.header
            if let link = try await chain.confirmed(seal.first, found) {
                last = link
            } else {
                last = try await chain.authenticEnd()
            }
        }
        guard last.kind == .seal else {
            throw .refused(
                "cluster \(chain.clusterID) runs, and has taken each name before the seal could. Stop it with --from")
        }
        return last
    }

    /// The seal of group 1. With several groups it fixes only the successor's id, and keeps the old members for the cut.
    private func draft(after last: ObjectHeader, _ proof: Proof) throws(ArchiveError) -> ObjectHeader {
        try checkStandbys()
        try check(proof, of: .firstWorkflows, endingIn: last)
        // One seed may serve several promotions, and each successor needs an id of its own.
        var random = SeededRandom(seed: randomSeed ^ last.digestAfter ^ last.last.rawValue)
        var (seal, alone) = (last.next(.seal), last)
        alone.members = last.members.continuing(with: [.firstWorkflows])
        let named = last.branches.isEmpty ? standbys : standbys.filter { $0.record.group == .firstWorkflows }
        let successor = try Self.successor(after: alone, of: named, &random)
        if areLeasesOver, last.branches.isEmpty { seal.boundMilliseconds = nil }
        if last.branches.isEmpty { seal.members = successor } else { seal.members.clusterID = successor.clusterID }
        return seal
    }

    private func draftCut(of chains: GroupChains, _ proof: Proof) async throws(ArchiveError) -> Cut {
        try checkStandbys()
        var choice = choice
        if case .stopEntries = proof { choice = .newest }
        var cut = try await chains.cut(choice ?? .common)
        let lag = chains.lag
        guard choice != nil || lag.milliseconds <= Self.cutLagMillisecondsMax else {
            throw .refused(
                """
                The archive of group \(lag.group) is \(lag.milliseconds / 1000) s behind that of another group.
                  • To set all groups back to \(ArchivePoint.text(cut.header.lastMilliseconds)): --cut common.
                  • To keep all that is archived: --cut newest. Nexus operations, children and signals between groups may then be lost or act twice.
                """)
        }
        var random = SeededRandom(seed: randomSeed)
        cut.header.members = try Self.successor(after: cut.header, of: standbys, &random)
        return cut
    }

    private func check(_ proof: Proof, of group: GroupID, endingIn last: ObjectHeader?) throws(ArchiveError) {
        if let index = last?.last, index > 0,
            let ahead = standbys.first(where: { $0.record.group == group && $0.index > index })
        {
            throw .refused(
                """
                The archive has lost its end: it has entry \(index), and the standby at \(ahead.record.address) entry \(ahead.index).
                  • To keep what the standby has: --without-archive, once the standby is unready for that reason.
                  • To seal the archive: promote a standby with a new --data-dir.
                """)
        }
        if proof == .archivedBound, last?.boundMilliseconds == nil {
            let reason =
                last?.last ?? 0 == 0
                ? "the archive of its group \(group) has not begun" : "not all its nodes have --archive-lag-max"
            throw .refused(
                """
                Nothing proves that cluster \(chain.clusterID) has stopped, because \(reason).
                  • If it runs, switch without loss: --from HOST:PORT of one of its nodes.
                  • If you are sure that its nodes are down and stay down: --old-cluster-is-down.
                """)
        }
        guard case .stopEntries(let indexes) = proof else { return }
        guard let index = indexes[group] else {
            throw .store(ObjectStoreError(.unavailable, "group \(group) has not stopped yet. Try again"))
        }
        guard last?.last ?? 0 < index else { return }
        let text = "the archive ends at entry \(last?.last ?? 0), before the stop entry \(index). Try again"
        throw .store(ObjectStoreError(.unavailable, text))
    }

    private func checkStandbys() throws(ArchiveError) {
        invariant(!standbys.isEmpty, "a seal names a standby")
        let countMax = Succession.firstVoterCountMax
        guard Dictionary(grouping: standbys, by: \.record.group).values.allSatisfy({ $0.count <= countMax }) else {
            throw .refused("--members names at most \(countMax) standbys of a group. Further nodes can join later")
        }
        var addresses = Set<String>()
        for standby in standbys {
            let name = "The standby at \(standby.record.address)"
            guard standby.record.clusterID == chain.clusterID else {
                throw .refused("\(name) does not follow cluster \(chain.clusterID). Check --members, and its --archive")
            }
            guard addresses.insert(standby.record.address).inserted else {
                throw .refused("\(name) is named twice. Check --members")
            }
            guard standby.keyIDs.contains(chain.keys.keys.first?.id ?? []) else {
                throw .refused("\(name) could not read the seal. Give this command the standby's --archive-key-file")
            }
        }
    }

    private static func check(_ standbys: [StandbyReport], cover groups: [GroupID]) throws(ArchiveError) {
        if let stray = standbys.map(\.record).first(where: { !groups.contains($0.group) }) {
            throw .refused(
                "The standby at \(stray.address) follows group \(stray.group), which the cluster does not have at the time "
                    + "from which it continues. Leave it out of --members")
        }
        guard let group = groups.first(where: { group in !standbys.contains { $0.record.group == group } }) else {
            return
        }
        throw .refused(
            "No standby follows group \(group). Start one with 'raftoral standby --group \(group)', and name those of all "
                + "groups in --members")
    }

    static func successor(
        after last: ObjectHeader, of standbys: [StandbyReport], mayAwaitGroups: Bool = false,
        _ random: inout SeededRandom
    )
        throws(ArchiveError) -> MembershipState
    {
        var old = last.members
        if !mayAwaitGroups { try check(standbys, cover: old.workflowGroups) }
        old.highestNodeID = standbys.map(\.highestProposer).reduce(old.highestNodeID, max)
        (old.groupIDs, old.protocolLevel) = (
            [.membership, .firstWorkflows], max(old.protocolLevel, last.protocolLevel)
        )
        // A member without a level counts as a node that never arrived, and would be removed if its standby is late.
        let members = standbys.map(\.record).map { record in
            var member = MembershipRecord(
                address: record.address, requestID: record.token, protocolLevel: old.protocolLevel)
            member.group = record.group
            return member
        }
        guard var successor = Succession.membership(after: old, of: members, &random) else {
            throw .refused("cluster \(old.clusterID) has spent all node ids, so it can have no successor")
        }
        successor.holdsRestoredWork = standbys.allSatisfy(\.holdsRestoredWork)
        return successor
    }
}
