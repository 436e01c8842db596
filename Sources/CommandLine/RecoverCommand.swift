import ArgumentParser
import Glibc
import Raftoral
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster
import RaftoralReactor
import Synchronization

extension ClusterCommand {
    /// Works on the files of a stopped node; asks no other one.
    struct Recover: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "recover",
            abstract: "Make a new cluster of one node from a stopped survivor, when a majority is lost permanently.",
            discussion: """
                Prints what the survivor has and what may be lost, and asks before it makes the cluster. The new cluster has \
                an id of its own, and its node a new one, so that nodes of the old cluster cannot join it. Keep a copy of \
                the directory until the new cluster works. Then start the node as usual, and let others join with --peers \
                and empty data directories.
                """)

        @Option(name: .customLong("data-dir"), help: "The survivor's data directory.", completion: .directory)
        var dataDirectory: String
        @Option(help: "HOST:PORT at which other nodes will reach this one.", transform: HostPort.argument)
        var address: HostPort
        @Flag(name: .shortAndLong, help: "Do not ask for confirmation.") var yes = false

        func run() throws {
            try OfflineCommand.run { loop throws(NodeError) in try await recover(loop) }
        }

        /// Gives why nothing was done, if so.
        private func recover(_ loop: EventLoop) async throws(NodeError) -> String? {
            let disk = FileDisk()
            let isMigrated = Atomic(false)
            let machines = Node.machines { progress in
                isMigrated.store(true, ordering: .relaxed)
                Console.out(progress)
            }
            let recovery = try ClusterRecovery(dataDirectory: dataDirectory, machines: machines, disk: disk)
            defer { recovery.close() }
            for line in recovery.report.lines { Console.out(line) }
            guard yes || isConfirmed() else {
                let outcome =
                    isMigrated.load(ordering: .relaxed)
                    ? "no new cluster was made. The data was migrated, so earlier releases cannot read it"
                    : "nothing was changed"
                return "Not confirmed: \(outcome).\n  • --yes confirms it."
            }
            let new = try await recovery.carryOut(
                address: address, disk: disk, work: loop.work, randomSeed: .random(in: .min ... .max))
            Console.out("✓ \(dataDirectory) is node \(new.nodeID) of the new cluster \(new.clusterID)")
            if let damage = recovery.runsLeftBehind {
                Console.out("! Runs that could not be read are missing in the new cluster: \(damage)")
                Console.out(
                    "  A backup, or the directory of another member, may have them.")
            }
            Console.out("  Start it: raftoral --address \(address) --data-dir \(dataDirectory)")
            Console.out("  Then let others join: raftoral --address … --peers \(address), with empty data directories")
            return nil
        }

        private func isConfirmed() -> Bool {
            isatty(STDIN_FILENO) != 0 && Console.asks("to make the new cluster")
        }
    }
}

extension ClusterRecovery.Report {
    var lines: [String] {
        var lines = ["\(directory) holds node \(nodeID) of cluster \(clusterID)."]
        for group in groups {
            let voters = Set(group.configuration.voters + group.configuration.votersOutgoing).ordered()
            lines.append(
                "  group \(group.group): entries up to \(group.last.index) of term \(group.last.term), known to be "
                    + "committed up to \(group.knownCommit); "
                    + (voters.isEmpty ? "its voters are not known here" : "voters \(list(voters))"))
        }
        if otherMembers.isEmpty {
            lines.append("It knows of no other member: start it as it is, unless you want a cluster with another id.")
            return lines
        }
        lines.append("Other members, which can never come back with their data:")
        lines += otherMembers.map { "  node \($0.nodeID) at \($0.address)" }
        lines.append("What may be lost, which this directory cannot show:")
        for group in groups {
            lines.append(
                "  group \(group.group): all that the others acknowledged after entry \(group.last.index) of term "
                    + "\(group.last.term)")
        }
        lines.append("All entries that are here count as committed, even those never acknowledged to a client.")
        lines.append(
            "Run this on every survivor. Use the one whose last entry has the highest term, then the highest index.")
        return lines
    }

    private func list(_ nodes: [NodeID]) -> String { nodes.map { "\($0)" }.joined(separator: ", ") }
}
