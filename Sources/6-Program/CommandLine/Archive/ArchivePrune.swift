import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralReactor

extension ArchiveCommand {
    struct Prune: ProgramCommand {
        static let info = CommandInfo(
            name: "prune", summary: "Delete the objects that are only needed for times older than --archive-keep.",
            details: "It may run beside the cluster and its standbys. If it is interrupted, run it again.")
        @Include var options: Options
        @Option(
            help: Help("How far back a restore stays possible, such as 7d.", valueName: "duration"),
            transform: TimeSpan.argument)
        var archiveKeep: TimeSpan

        private struct View: Encodable {
            var clusterID: String
            var deletedCount: Int
            var keptImage: PointView?
        }

        private func prune(_ chain: ArchiveChain, before milliseconds: Int64, on loop: EventLoop)
            async throws(ArchiveError) -> Pruner.Outcome
        {
            let progress = ArchiveProgress(clock: loop.clock)
            let pruner = Pruner(chain) { count in
                progress.show("objects deleted: \(count)")
                return true
            }
            let verification = Verification(chain, executor: loop, report: progress.report)
            var outcome = try await pruner.prune(before: milliseconds, verification: verification)
            let swept = try await AbandonedImages(chain).sweepAllButNewest {
                progress.show("parts of failed uploads deleted: \($0)")
            }
            if let failure = swept.failure { throw .store(failure) }
            outcome.deletedCount += swept.deletedCount
            return outcome
        }

        func run() throws {
            try options.run { chain, loop throws(ArchiveError) in
                let (end, all) = (loop.clock.wallMilliseconds - archiveKeep.seconds * 1_000, GroupChains(chain))
                try await all.refresh()
                var outcomes: [Pruner.Outcome] = []
                for own in try await options.chains(beside: chain) {
                    let oldest =
                        all.parts.count == 1 ? end : try await all.pruningMilliseconds(of: own.group, keepingFrom: end)
                    outcomes.append(try await prune(own, before: oldest, on: loop))
                }
                let deletedCount = outcomes.reduce(0) { $0 + $1.deletedCount }
                let kept = outcomes.compactMap { $0.keptImage?.point }.max { $0.milliseconds < $1.milliseconds }
                let rest = kept.map { "Restores are possible from \($0)" } ?? "No image is older than \(archiveKeep)"
                Console.answer(
                    options.output,
                    View(
                        clusterID: chain.clusterID, deletedCount: deletedCount,
                        keptImage: kept.map(PointView.init)),
                    "✓ objects deleted: \(deletedCount). \(rest)")
            }
        }
    }
}
