import ArgumentParser
import RaftoralArchive
import RaftoralBase
import RaftoralClientCommands

extension ArchiveCommand {
    struct Prune: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "prune", abstract: "Delete what only a restore to an earlier time needs.",
            discussion: "It may run beside the cluster and its standbys. If it is interrupted, run it again.")
        @OptionGroup var options: Options
        @Option(
            help: ArgumentHelp("How far back a restore stays possible, such as 7d.", valueName: "duration"),
            transform: TimeSpan.argument)
        var archiveKeep: TimeSpan

        private struct View: Encodable {
            var clusterID: String
            var deletedCount: Int
            var keptImage: PointView?
        }

        func run() throws {
            try options.run { chain, loop throws(ArchiveError) in
                let progress = ArchiveProgress(clock: loop.clock)
                let end = loop.clock.wallMilliseconds - archiveKeep.seconds * 1_000
                let pruner = Pruner(chain) { count in
                    progress.show("objects deleted: \(count)")
                    return true
                }
                let verification = Verification(chain, executor: loop, report: progress.report)
                var outcome = try await pruner.prune(before: end, verification: verification)
                let swept = try await AbandonedImages(chain).sweepAllButNewest {
                    progress.show("parts of failed uploads deleted: \($0)")
                }
                if let failure = swept.failure { throw .store(failure) }
                outcome.deletedCount += swept.deletedCount
                let kept = outcome.keptImage?.point
                let rest = kept.map { "Restores are possible from \($0)" } ?? "No image is older than \(archiveKeep)"
                Console.answer(
                    options.output,
                    View(
                        clusterID: chain.clusterID, deletedCount: outcome.deletedCount,
                        keptImage: kept.map(PointView.init)),
                    "✓ objects deleted: \(outcome.deletedCount). \(rest)")
            }
        }
    }
}
