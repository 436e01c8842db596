import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorage

/// Stops a node that has begun a cluster alone, when another cluster has a member at its address. The node has probably lost its
/// disk, and would serve an empty cluster beside the real one. It keeps its data, because it may have acknowledged writes.
final class BootstrapGuard {
    private let node: NodeContext
    private let membership: MembershipMachine
    private var askAt: Nanoseconds = 0

    init(node: NodeContext, membership: MembershipMachine) { (self.node, self.membership) = (node, membership) }

    /// A supervisor starts the node again, and it must not serve until the next call arrives.
    static func refuseIfClaimed(_ configuration: NodeConfiguration, _ environment: Environment) throws(NodeError) {
        let file = FoundingFile(configuration, environment)
        guard configuration.foundsAlone, !configuration.injectedBugs.contains(.forgetsClaim),
            let claim = try file.record()?.claim, !claim.isEmpty
        else { return }
        throw error(claim, file)
    }

    /// A restored, recovered or promoted cluster has spent ids, and expects calls from its predecessor.
    private var applies: Bool {
        node.configuration.foundsAlone && membership.state.members.count == 1 && membership.state.removedNodeIDs.isEmpty
            && node.phase == .running && !node.configuration.injectedBugs.contains(.ignoresCallingMembers)
    }

    /// A node of another cluster has opened a stream. Its membership shows whether it means this address.
    func check(_ caller: PeerHandshake) {
        guard applies, node.clock.now >= askAt else { return }
        askAt = node.clock.now + Discovery.attemptTimeout
        let client = NodeClient(
            environment: node.environment, limits: node.limits.wire, target: caller.address,
            random: SeededRandom(seed: node.random.next()))
        client.call(
            ClusterServicePath.status, ClusterStatusRequest(), ClusterStatusResponse.self,
            timeout: Discovery.attemptTimeout
        ) { [self] result in
            client.close()
            guard let status = try? result.get(), status.clusterID == caller.clusterID,
                let former = status.members.first(where: { $0.address == node.address.description })
            else { return }
            // The node cannot stop inside a callback of the connection.
            _ = node.clock.schedule(after: 0) { [self] in
                stop("the cluster of \(caller.address) has its node \(former.nodeID) at \(node.address)")
            }
        }
    }

    private func stop(_ claim: String) {
        guard applies else { return }
        let file = FoundingFile(node.configuration, node.environment)
        // If the disk fails, the next call stops the node again.
        try? file.keep(FoundingRecord(roster: Roster(), claim: claim))
        node.stop(because: Self.error(claim, file))
    }

    private static func error(_ claim: String, _ file: FoundingFile) -> NodeError {
        .explained(
            "This node has begun a second cluster: \(claim). It has probably lost its data directory.",
            remedies: [
                "To return to that cluster, start with a new --data-dir, and with --peers in place of --bootstrap.",
                "Writes that this node has acknowledged since are only in \(file.directory). To read them, start it on "
                    + "that directory at another --address, without --bootstrap.",
                "If you want this new cluster, stop all nodes of the other one, and delete \(file.path).",
            ])
    }
}

extension NodeConfiguration {
    fileprivate var foundsAlone: Bool { (bootstrap || bootstrapExpect == 1) && development == nil }
}
