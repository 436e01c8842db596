import Glibc
import Raftoral
import RaftoralAccess
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralClusterViews
import RaftoralMessages
import RaftoralReactor
import RaftoralStorage
import RaftoralTelemetry

/// What `restore` and `cluster recover` share.
struct RefoundingOptions: ArgumentGroup {
    // It is not --peers, which these commands would take from the settings of the node.
    @Option(
        help: Help(
            "Nodes of a running cluster that has lost this workflow group, or awaits it. Default: make a new cluster.",
            valueName: "addresses"), transform: PeerList.argument)
    var join: PeerList?
    @Flag("--yes -y", help: "Do not ask for confirmation.") var yes = false
    @Include(title: "TLS of the node, for --join") var security: PeerSecurityOptions

    func confirms(_ purpose: String) -> Bool { yes || isatty(STDIN_FILENO) != 0 && Console.asks(purpose) }

    /// Nil without --join. The caller closes it.
    func connect(on loop: EventLoop) throws(NodeError) -> Refounding? {
        guard let join else { return nil }
        let plain = loop.environment(disk: FileDisk(), randomSeed: .random(in: .min ... .max))
        let secured: Security
        do throws(SecurityFailure) {
            secured = try Security(
                security.files, environment: plain, files: plain.disk, limits: Limits(), metrics: MetricsRegistry(),
                log: .standardError())
        } catch {
            throw .cannotSecure(error.explanation)
        }
        secured.close()
        let refounding = Refounding(peers: join.addresses, environment: secured.environment)
        refounding.confirm = { group, members in
            Console.out("The cluster will remove the nodes of group \(group), and lose all that only they have:")
            for member in members { Console.out("  node \(member.nodeID) at \(member.address)") }
            return confirms("to replace group \(group)")
        }
        return refounding
    }

    /// For example "node 4 of the new cluster abc".
    func title(of node: NodeIdentity, in cluster: MembershipState) -> String {
        let group = cluster.isUndivided ? nil : node.groups.dropFirst().first
        return "node \(node.nodeID) of \(join == nil ? "the new " : "")cluster \(node.clusterID)"
            + (group.map { ", in group \($0)" } ?? "")
    }

    /// - Parameter command: the beginning of the one that brings an awaited group.
    func printNextSteps(
        for node: NodeIdentity, in cluster: MembershipState, directory: String, holdsWork: Bool = true,
        command: (GroupID) -> String
    ) {
        let address = node.advertisedAddress
        Console.out("  Start it: raftoral --address \(address) --data-dir \(directory)")
        if let group = node.groups.dropFirst().first {
            let flag = cluster.isUndivided ? "" : " --group \(group)"
            Console.out(
                "  Then let others join: raftoral --address … --peers \(address)\(flag), with new data directories")
        }
        for record in cluster.groups where record.phase == .awaited {
            Console.out(
                "  Then bring group \(record.groupID): raftoral \(command(record.groupID)) --join \(address) "
                    + "--data-dir … --address …")
        }
        if holdsWork { Console.out("  \(ReleaseCommand.nextStep)") }
    }
}
