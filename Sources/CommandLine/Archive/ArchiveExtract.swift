import ArgumentParser
import RaftoralArchive
import RaftoralBase
import RaftoralClientCommands
import RaftoralReactor

extension ArchiveCommand {
    struct Extract: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "extract",
            abstract: "Write a backup of the newest state in the archive, or of an earlier one.",
            discussion: "'raftoral restore' makes a new cluster from the file. The archive does not change.")
        @OptionGroup var options: Options
        @Option(help: "The file to write.", completion: .file()) var out: String
        @Option(
            help: ArgumentHelp("Include all entries up to this time: \(PastTime.forms).", valueName: "time"),
            transform: PastTime.argument)
        var at: PastTime?
        @Option(
            help: ArgumentHelp("Include all entries before this one of 'raftoral archive log'.", valueName: "index"))
        var before: UInt64?
        @Flag(help: "Replace the file if it exists.") var force = false
        @OptionGroup var replaying: ReplayOptions

        private struct View: Encodable {
            var file: String
            var byteCount: UInt64
            var appliedIndex: UInt64
            var time: String
            var clusterID: String
        }

        func validate() throws {
            if at != nil, before != nil { throw ValidationError("Give --at or --before, not both.") }
            if before == 0 { throw ValidationError("--before is an index from 1. 'raftoral archive log' shows them.") }
            guard ["", "-"].contains(out) || out.hasSuffix("/") || (try? FileDisk().list(out)) != nil else { return }
            throw ValidationError("--out is the name of a file, such as then.sqlite.")
        }

        func run() throws {
            try options.run { chain, loop throws(ArchiveError) in
                let made = try await extract(from: chain, on: loop)
                let view = View(
                    file: out, byteCount: made.byteCount, appliedIndex: made.point.index.rawValue,
                    time: PointView(made.point).time, clusterID: chain.clusterID)
                let line = "✓ \(out): \(made.byteCount) bytes, cluster \(chain.clusterID) at \(made.point)"
                Console.answer(options.output, view, line)
                guard options.output == .table else { return }
                Console.show("  Make a cluster from it: raftoral restore --from \(out) --data-dir … --address …")
            }
        }

        private func extract(from chain: ArchiveChain, on loop: EventLoop) async throws(ArchiveError)
            -> Extraction.Outcome
        {
            // A bad object after the target must not prevent the extraction, and the replay names one before it.
            let survey = try? await ArchiveSurvey(chain)
            let progress = ArchiveProgress(clock: loop.clock)
            var target = ReplayTarget.end
            if let at {
                target = .time(at.milliseconds(by: loop.clock))
            } else if let before {
                (target, progress.lastIndex) = (.index(LogIndex(before - 1)), LogIndex(before - 1))
            } else {
                progress.lastIndex = survey?.end.last
            }
            try survey?.check(target)
            let (limits, machines) = replaying.resources(stateCount: 1)
            let directory = try WorkDirectory(Extraction.workDirectory(for: out))
            defer { directory.remove() }
            let signals = WorkDirectory.removeAtSignal([directory], on: loop)
            defer { signals.cancel() }
            return try await Extraction.run(
                chain: chain, target: target, out: out, replaces: force,
                machines: machines,
                environment: loop.environment(disk: FileDisk(), randomSeed: 0), limits: limits, onEvent: progress.report
            )
        }
    }
}
