import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralCluster

extension StandbyCommand {
    struct Promote: ProgramCommand {
        static let info = CommandInfo(
            name: "promote", summary: "Stop the archived cluster permanently, and make standbys its successor.",
            details: "It checks the standbys before it changes anything. After a failure, retry the same command.")

        @Include var location: ArchiveLocation

        @Option(
            help: "The directory of the one standby, on this machine. No process needs to run on it.",
            completion: .directory)
        var dataDir: String?

        @Option(help: "The addresses of running standbys, separated by commas.", transform: PeerList.argument)
        var members: PeerList?

        @Option(
            help: "A node of the old cluster, HOST:PORT. The cluster is stopped first, so nothing is lost.",
            transform: HostPort.argument)
        var from: HostPort?

        @Flag(
            help:
                "Confirm that the old nodes are down and stay down. Needed without --from, unless they have --archive-lag-max."
        )
        var oldClusterIsDown = false

        @Option(
            help: "With several groups: continue from the newest time that all have, or from the newest state of each.")
        var cut: Cut.Choice?

        @Flag(
            help:
                "With --old-cluster-is-down: continue from what the standbys have, although the archive may come back with more."
        )
        var withoutArchive = false
        @Flag(
            help:
                "With --from: switch although the clocks differ by over 30 s. Timers and schedules then shift by that.")
        var allowTimeJump = false

        @Flag(help: "Only say whether the promotion could begin. Nothing is written or stopped.")
        var check = false

        @Option(
            help: .duration(
                "How long to wait without progress, such as 2m, after the old cluster is fenced. The default unit is seconds."
            ), transform: TimeSpan.waitSeconds)
        var timeout: UInt64 = 60

        @Option(
            help: .size("The memory for the replay, if no standby runs on --data-dir."), transform: MemorySize.argument)
        var memory = MemorySize.available

        @Include var file: ConfigOption

        @Include(title: "TLS and access") var security: ClientSecurityOptions

        func validate() throws {
            if (dataDir == nil) == (members == nil) {
                throw UsageError("Name the standbys by either --data-dir DIR or --members A,B,C.")
            }
            if from != nil, cut != nil { throw UsageError("--from loses nothing in any group: leave --cut out.") }
            if from != nil, oldClusterIsDown {
                throw UsageError("--from stops a cluster that runs: leave --old-cluster-is-down out.")
            }
            if withoutArchive, !oldClusterIsDown {
                throw UsageError("--without-archive cannot stop the old cluster: also give --old-cluster-is-down.")
            }
            if !(1...86_400).contains(timeout) { throw UsageError("--timeout must be from 1 to 86400 seconds.") }
        }

        func run() throws {
            var failure: ClientFailure?
            try OfflineCommand.run { loop throws(NodeError) in
                var takeover: Takeover?
                do {
                    takeover = try Takeover(self, on: loop)
                    try await takeover?.run()
                } catch {
                    let isTransient = (error as? ArchiveError)?.isTransient == true
                    failure = error as? ClientFailure ?? ClientFailure("\(error)", isTransient ? .unavailable : .failed)
                    if let takeover { failure?.text += "\n  • \(takeover.standing)" }
                }
                await takeover?.close()
                return nil
            }
            guard let failure else { return }
            Console.fail(failure.text)
            throw ExitCode(failure.exit.rawValue)
        }
    }
}
