import RaftoralBase
import RaftoralCluster
import RaftoralMessages

/// Ends a chain with a seal that names standbys as the new cluster. Tests/Models/fence.pml checks the rules.
package struct Promotion {
    /// Why the old cluster will not serve beside the new one. The standbys wait for an archived bound in every case.
    package enum Proof: Equatable, Sendable {
        case archivedBound
        /// The operator says so.
        case oldClusterIsDown
        /// The old cluster has committed a stop entry at this index.
        case stopEntry(LogIndex)
    }

    /// The attempts at a seal that a running leader may win, before `raftoral standby promote` gives up.
    private static let sealAttemptCountMax = 200

    private let chain: ArchiveChain
    private let standbys: [StandbyReport]
    private let randomSeed: UInt64

    package init(chain: ArchiveChain, standbys: [StandbyReport], environment: Environment) {
        (self.chain, self.standbys, randomSeed) = (chain, standbys, environment.randomSeed)
    }

    /// Returns the chain's seal. That may be an earlier one, which names other standbys. It can be repeated after an error.
    package func seal(_ proof: Proof) async throws(ArchiveError) -> ObjectHeader {
        var last = try await chain.authenticEnd()
        for _ in 0..<Self.sealAttemptCountMax where last.kind != .seal {
            let seal = try draft(after: last, proof)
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

    /// The seal that would follow `last`. Throws if it would be unsafe, or of no use to a standby. Writes nothing.
    package func draft(after last: ObjectHeader, _ proof: Proof) throws(ArchiveError) -> ObjectHeader {
        try checkStandbys()
        if proof == .archivedBound, last.boundMilliseconds == nil {
            throw .refused(
                """
                Nothing proves that cluster \(chain.clusterID) has stopped, because not all its nodes have --archive-lag-max.
                  • If it runs, switch without loss: --from HOST:PORT of one of its nodes.
                  • If you are sure that its nodes are down and stay down: --old-cluster-is-down.
                """)
        }
        if case .stopEntry(let index) = proof, last.last < index {
            let text = "the archive ends at entry \(last.last), before the stop entry \(index). Try again"
            throw .store(ObjectStoreError(.unavailable, text))
        }
        // One seed may serve several promotions, and each successor needs an id of its own.
        var random = SeededRandom(seed: randomSeed ^ last.digestAfter ^ last.last.rawValue)
        var seal = last.next(.seal)
        seal.members = try Self.successor(after: last, of: standbys, &random)
        return seal
    }

    private func checkStandbys() throws(ArchiveError) {
        invariant(!standbys.isEmpty, "a seal names a standby")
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

    static func successor(after last: ObjectHeader, of standbys: [StandbyReport], _ random: inout SeededRandom)
        throws(ArchiveError) -> MembershipState
    {
        var old = last.members
        old.highestNodeID = standbys.map(\.highestProposer).reduce(old.highestNodeID, max)
        (old.groupIDs, old.protocolLevel) = (
            [.membership, .firstWorkflows], max(old.protocolLevel, last.protocolLevel)
        )
        // A member without a level counts as a node that never arrived, and would be removed if its standby is late.
        let members = standbys.map {
            MembershipRecord(address: $0.record.address, requestID: $0.record.token, protocolLevel: old.protocolLevel)
        }
        guard let successor = Succession.membership(after: old, of: members, &random) else {
            throw .refused("cluster \(old.clusterID) has spent all node ids, so it can have no successor")
        }
        return successor
    }
}
