import RaftoralArchive
import RaftoralArguments
import RaftoralBase
import RaftoralClientCommands
import RaftoralReactor

extension ArchiveCommand {
    struct List: ProgramCommand {
        static let info = CommandInfo(
            name: "list", summary: "Show the times that can be restored, and how much work that is.",
            details: "It reads only a few objects. 'raftoral archive verify' checks all of them.")
        @Include var options: Options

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
            /// Some states within these cannot be restored.
            var damaged: [Span] = []
            var images: [PointView]
            var newest: PointView
            var predecessorID: String?
            /// The cluster that the seal names.
            var successorID: String?
            /// What an extract of the newest state reads.
            var imageByteCount, entryCount: UInt64?
            var readSeconds: Int64?
            var group: UInt64?
        }

        private struct GroupsView: Encodable {
            struct Times: Encodable { let from, to: String }

            var clusterID: String
            /// The times that all groups can restore.
            var ranges: [Times] = []
            var groups: [View] = []
            /// The groups whose archives have not begun.
            var lackingGroups: [UInt64] = []
        }

        func run() throws {
            try options.run { chain, loop throws(ArchiveError) in
                let own = try await options.chains(beside: chain)[0]
                let survey = try await ArchiveSurvey(own)
                if options.onlyGroup == nil, !survey.end.branches.isEmpty {
                    return try await list(GroupChains(chain), on: loop)
                }
                var view = try await describe(own, survey, on: loop)
                view.group = options.onlyGroup
                if options.output == .json { Console.json(view) } else { show(view) }
                guard view.ranges.isEmpty, view.damaged.isEmpty else { return }
                throw .refused("nothing can be restored. 'raftoral archive verify' names the missing image")
            }
        }

        private func list(_ chains: GroupChains, on loop: EventLoop) async throws(ArchiveError) {
            try await chains.refresh()
            var (all, oldest) = (GroupsView(clusterID: chains.first.clusterID), [GroupID: Int64]())
            all.lackingGroups = chains.liveParts.filter { $0.end == nil }.map(\.group.rawValue)
            for part in chains.parts where part.end != nil {
                let survey = try await ArchiveSurvey(part.chain)
                var view = try await describe(part.chain, survey, on: loop)
                (view.group, oldest[part.group]) = (part.group.rawValue, survey.ranges.first?.first.milliseconds)
                all.groups.append(view)
            }
            all.ranges = chains.commonSpans(from: oldest).map {
                GroupsView.Times(from: ArchivePoint.text($0.lowerBound), to: ArchivePoint.text($0.upperBound))
            }
            if options.output == .json { Console.json(all) } else { show(all) }
            guard all.ranges.isEmpty else { return }
            throw .refused("the groups have no common time. 'raftoral archive verify' names what is missing")
        }

        private func describe(_ chain: ArchiveChain, _ survey: ArchiveSurvey, on loop: EventLoop)
            async throws(ArchiveError) -> View
        {
            let effort = try await RestoreEffort(chain, survey, clock: loop.clock, executor: loop)
            var view = View(
                clusterID: chain.clusterID, ranges: survey.ranges.map { Span($0.first, $0.last) },
                gaps: survey.gaps.filter { $0.first > 1 }.map { Span($0.beforeGap, $0.end) },
                images: survey.images.map { PointView($0.point) }, newest: PointView(survey.end.end),
                predecessorID: survey.gaps.first?.predecessor,
                successorID: survey.end.kind == .seal ? survey.end.members.clusterID : nil,
                imageByteCount: effort?.imageByteCount, entryCount: effort?.entryCount,
                readSeconds: effort?.readSeconds)
            view.damaged = survey.damagedRange.map { [Span($0.first, $0.last)] } ?? []
            if effort != nil, effort?.readSeconds == nil, let last = view.ranges.popLast() { view.damaged.append(last) }
            return view
        }

        private func show(_ all: GroupsView) {
            for view in all.groups {
                show(view)
                Console.out("")
            }
            Console.out("All groups together")
            Console.table(["", "FROM", "TO"], all.ranges.map { ["restorable", $0.from, $0.to] })
            for group in all.lackingGroups { Console.out("The archive of group \(group) has not begun.") }
        }

        private func show(_ view: View) {
            Console.out("Cluster \(view.clusterID)" + (view.group.map { ", group \($0)" } ?? ""))
            let spans =
                view.damaged.map { $0.row("damaged") } + view.ranges.map { $0.row("restorable") }
                + view.gaps.map { $0.row("gap") }
            Console.table(
                ["", "FROM", "TO", "ENTRIES"], spans + view.images.map { ["image", $0.time, "", "\($0.index)"] })
            if !view.damaged.isEmpty {
                Console.out("In a damaged span, the times before its first bad object can still be restored.")
            }
            if let id = view.predecessorID { Console.out("Earlier times are those of --cluster \(id).") }
            if let id = view.successorID {
                Console.out("It is sealed after entry \(view.newest.index). Cluster \(id) continues.")
            }
            guard let byteCount = view.imageByteCount, let entryCount = view.entryCount else { return }
            Console.out(
                "The newest state is an image of \(byteCount) bytes and \(counted(entryCount, "entry", plural: "entries"))."
            )
            guard let seconds = view.readSeconds else {
                return Console.out("Some of that cannot be read: run 'raftoral archive verify'.")
            }
            Console.out(
                "By a sample, reading them here takes \(TimeSpan(seconds: max(1, seconds))). The replay adds to that.")
        }
    }
}
