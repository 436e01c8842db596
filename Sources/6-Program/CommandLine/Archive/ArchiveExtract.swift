import Glibc
import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralClusterViews
import RaftoralMessages
import RaftoralReactor

extension ArchiveCommand {
    struct Extract: ProgramCommand {
        static let info = CommandInfo(
            name: "extract",
            summary: "Write a backup of the newest state in the archive, or of an earlier one.",
            details: "'raftoral restore' makes a new cluster from the file. The archive does not change.")
        @Include var options: Options
        @Option(help: "The file to write; with several groups, a folder.", completion: .file) var out: String
        @Option(
            help: Help("Include all entries up to this time: \(PastTime.forms).", valueName: "time"),
            transform: PastTime.argument)
        var at: PastTime?
        @Option(
            help: Help("Include all entries before this one of 'raftoral archive log'.", valueName: "index"))
        var before: UInt64?
        @Option(help: "With several groups: the newest time that all have (the default), or the newest state of each.")
        var cut: Cut.Choice?
        @Flag(help: "Replace the file if it exists.") var force = false
        @Include var replaying: ReplayOptions

        private struct View: Encodable {
            var file: String
            var byteCount: UInt64
            var appliedIndex: UInt64?
            var time: String
            var clusterID: String
            var groups: [UInt64]?
        }

        func validate() throws {
            if at != nil, before != nil { throw UsageError("Give --at or --before, not both.") }
            if before == 0 {
                throw UsageError("--before must be at least 1. 'raftoral archive log' shows the indexes.")
            }
            if cut != nil, at != nil || before != nil || options.onlyGroup != nil {
                throw UsageError(
                    "--cut chooses among the newest states of all groups: give it without --at, --before and --only-group."
                )
            }
            // The files are not encrypted, and must not end up in a folder such as the archive's.
            let hasOtherFiles = ((try? FileDisk().list(out)) ?? []).contains { name in
                !["manifest", "group-", "extracting", "lost+found"].contains { name.hasPrefix($0) }
            }
            guard ["", "-"].contains(out) || hasOtherFiles else { return }
            throw UsageError(
                "--out must be the name of a file, such as then.sqlite. With several groups it is a folder of its own.")
        }

        func run() throws {
            try options.run { first, loop throws(ArchiveError) in
                let chains = try await options.chains(beside: first)
                // A bad object after the target must not prevent the extraction, and the replay names one before it.
                let survey = try? await ArchiveSurvey(chains[0])
                let isDivided = options.onlyGroup == nil && (chains.count > 1 || survey?.end.branches.isEmpty == false)
                let cut = isDivided ? try await findCut(GroupChains(first), on: loop) : nil
                if let cut, cut.positions.count > 1 { return try await extract(cut, of: first, on: loop) }
                let made = try await extract(from: chains[0], survey, cut, on: loop)
                let view = View(
                    file: out, byteCount: made.byteCount, appliedIndex: made.point.index.rawValue,
                    time: PointView(made.point).time, clusterID: first.clusterID, groups: options.onlyGroup.map { [$0] }
                )
                show(view, at: "\(made.point)")
            }
        }

        private func show(_ view: View, at point: String) {
            let groups = view.groups.map {
                "group\($0.count == 1 ? "" : "s") \($0.map(\.description).joined(separator: ", ")) of "
            }
            let line = "✓ \(out): \(view.byteCount) bytes, \(groups ?? "")cluster \(view.clusterID) at \(point)"
            Console.answer(options.output, view, line)
            guard options.output == .table, options.onlyGroup == nil else { return }
            Console.show("  Make a cluster from it: raftoral restore --from \(out) --data-dir … --address …")
        }

        private func findCut(_ chains: GroupChains, on loop: EventLoop) async throws(ArchiveError) -> Cut {
            guard before == nil else {
                throw .refused(
                    "each group of this cluster has its own indexes. Give --before with --only-group, or --at for all groups"
                )
            }
            try await chains.refresh()
            if let at { return try await chains.cut(at: at.milliseconds(by: loop.clock)) }
            if let cut { return try await chains.cut(cut) }
            if let promoted = try await chains.promotedCut() { return promoted }
            let (found, lag) = (try await chains.cut(.common), chains.lag)
            if lag.milliseconds > Promotion.cutLagMillisecondsMax {
                Console.error(
                    "! The archive of group \(lag.group) holds all groups back by \(lag.milliseconds / 1000) s. "
                        + "--cut newest takes the newest state of each.")
            }
            return found
        }

        private func extract(_ cut: Cut, of first: ArchiveChain, on loop: EventLoop) async throws(ArchiveError) {
            guard mkdir(out, 0o700) == 0 || (try? FileDisk().list(out)) != nil else {
                throw .refused(
                    "the backup of several groups is a folder, and \(out) cannot be one. Choose another --out")
            }
            let (progress, directory) = (ArchiveProgress(clock: loop.clock), try WorkDirectory(out + "/extracting"))
            defer { directory.remove() }
            let signals = WorkDirectory.removeAtSignal([directory], on: loop)
            defer { signals.cancel() }
            let (limits, machines) = replaying.resources(stateCount: 1)
            let byteCount = try await Extraction.run(
                cut, of: first, into: out, replaces: force, workingIn: directory.path, machines: machines,
                environment: loop.environment(disk: FileDisk(), randomSeed: 0), limits: limits,
                willBegin: { (progress.group, progress.lastIndex) = ($0.group, $0.point.index) },
                onEvent: progress.report)
            let time = ArchivePoint.text(cut.header.lastMilliseconds)
            let groups = cut.positions.map(\.group.rawValue)
            show(
                View(file: out, byteCount: byteCount, time: time, clusterID: first.clusterID, groups: groups), at: time)
        }

        private func extract(from chain: ArchiveChain, _ survey: ArchiveSurvey?, _ cut: Cut?, on loop: EventLoop)
            async throws(ArchiveError) -> Extraction.Outcome
        {
            guard !out.hasSuffix("/"), (try? FileDisk().list(out)) == nil else {
                throw .refused("--out must be the name of a file, such as then.sqlite, for the backup of one group")
            }
            let progress = ArchiveProgress(clock: loop.clock)
            var target = ReplayTarget.end
            if let index = cut?[chain.group]?.point.index {
                (target, progress.lastIndex) = (.index(index), index)
            } else if let at {
                target = .time(at.milliseconds(by: loop.clock))
            } else if let before {
                (target, progress.lastIndex) = (.index(LogIndex(before - 1)), LogIndex(before - 1))
            } else {
                progress.lastIndex = survey?.end.last
                // A second group may begin during the replay.
                if let end = survey?.end, !end.members.isUndivided { target = .index(end.last) }
            }
            try survey?.check(target)
            let (limits, machines) = replaying.resources(stateCount: 1)
            let directory = try WorkDirectory(Extraction.workDirectory(for: out))
            defer { directory.remove() }
            let signals = WorkDirectory.removeAtSignal([directory], on: loop)
            defer { signals.cancel() }
            return try await Extraction.run(
                chain: chain, target: target, out: out, replaces: force, of: cut,
                machines: machines,
                environment: loop.environment(disk: FileDisk(), randomSeed: 0), limits: limits, onEvent: progress.report
            )
        }
    }
}
