import ArgumentParser
import RaftoralArchive
import RaftoralBase
import RaftoralClientCommands

extension ArchiveCommand {
    struct List: ParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "Show the times that can be restored, and how much work that is.",
            discussion: "It reads only a few objects. 'raftoral archive verify' checks all of them.")
        @OptionGroup var options: Options

        private struct Span: Encodable {
            let from: PointView
            let to: PointView

            init(_ from: ArchivePoint, _ to: ArchivePoint) { (self.from, self.to) = (PointView(from), PointView(to)) }

            func row(_ kind: String) -> [String] { [kind, from.time, to.time, "\(from.index) to \(to.index)"] }
        }

        private struct View: Encodable {
            var clusterID: String
            var ranges: [Span]
            /// The states at both ends of a gap can be restored.
            var gaps: [Span]
            var images: [PointView]
            var newest: PointView
            var predecessorID: String?
            /// The cluster that the seal names.
            var successorID: String?
            /// What an extract of the newest state reads.
            var imageByteCount, entryCount: UInt64?
            var readSeconds: Int64?
        }

        func run() throws {
            try options.run { chain, loop throws(ArchiveError) in
                let survey = try await ArchiveSurvey(chain)
                let effort = try await RestoreEffort(chain, survey, clock: loop.clock, executor: loop)
                let view = View(
                    clusterID: chain.clusterID, ranges: survey.ranges.map { Span($0.first, $0.last) },
                    gaps: survey.gaps.filter { $0.first > 1 }.map { Span($0.beforeGap, $0.end) },
                    images: survey.images.map { PointView($0.point) }, newest: PointView(survey.end.end),
                    predecessorID: survey.gaps.first?.predecessor,
                    successorID: survey.end.kind == .seal ? survey.end.members.clusterID : nil,
                    imageByteCount: effort?.imageByteCount, entryCount: effort?.entryCount,
                    readSeconds: effort?.readSeconds)
                if options.output == .json { Console.json(view) } else { show(view) }
                guard view.ranges.isEmpty else { return }
                throw .refused("nothing can be restored. 'raftoral archive verify' names the missing image")
            }
        }

        private func show(_ view: View) {
            Console.out("Cluster \(view.clusterID)")
            let spans = view.ranges.map { $0.row("restorable") } + view.gaps.map { $0.row("gap") }
            Console.table(
                ["", "FROM", "TO", "ENTRIES"], spans + view.images.map { ["image", $0.time, "", "\($0.index)"] })
            if let id = view.predecessorID { Console.out("Earlier times are those of --cluster \(id).") }
            if let id = view.successorID {
                Console.out("It is sealed after entry \(view.newest.index). Cluster \(id) continues.")
            }
            guard let byteCount = view.imageByteCount, let entryCount = view.entryCount else { return }
            Console.out("The newest state is an image of \(byteCount) bytes and \(entryCount) entries.")
            guard let seconds = view.readSeconds else {
                return Console.out("Some of that cannot be read: run 'raftoral archive verify'.")
            }
            Console.out(
                "By a sample, reading them here takes \(TimeSpan(seconds: max(1, seconds))). The replay adds to that.")
        }
    }
}
