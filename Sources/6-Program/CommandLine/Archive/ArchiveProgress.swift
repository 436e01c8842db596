import RaftoralArchive
import RaftoralBase
import RaftoralClientCommands

/// Tells on standard error how far a command has come.
final class ArchiveProgress {
    /// The time between two lines of progress of `raftoral archive`.
    private static let archiveProgressInterval = Nanoseconds.seconds(2)

    /// The entry at which the work ends, if that is known.
    var lastIndex: LogIndex?
    /// The one of several groups that the work has come to.
    var group: GroupID?
    private let clock: any Clock
    private var shownAt: Nanoseconds
    private var programs: Set<String> = []

    init(clock: any Clock) { (self.clock, shownAt) = (clock, clock.now) }

    func show(_ line: @autoclosure () -> String) {
        guard clock.now >= shownAt + Self.archiveProgressInterval else { return }
        shownAt = clock.now
        Console.error((group.map { "group \($0): " } ?? "") + line().escapingControls())
    }

    func reach(_ point: ArchivePoint) {
        let left = lastIndex.map {
            ", \(counted($0.rawValue - min($0, point.index).rawValue, "entry is", plural: "entries are")) left"
        }
        show("the log is read up to \(point)\(left ?? "")")
    }

    func report(_ event: ReplayEvent) {
        switch event {
        case .image(let index, let doneByteCount, let byteCount):
            show("the image at entry \(index): \(doneByteCount * 100 / max(1, byteCount)) % of \(byteCount) bytes")
        case .applied(let header): reach(header.end)
        case .gap(let gap): Console.error("the log has a gap, and continues with the image at \(gap.end)")
        case .damage(let cause): Console.error("! Another image is used, because \(cause.escapingControls())")
        case .belowFloor: Console.error("the next entries were pruned meanwhile: starting again from an image")
        case .lead(let milliseconds):
            Console.error(
                "! Another group's clock was ahead, so this group's timestamps end \(milliseconds / 1_000) s before the archive's time. "
                    + "To choose a time by them, add that much to --at.")
        case .otherProgram(let program):
            guard programs.insert(program).inserted else { return }
            Console.error(
                "! Raftoral \(program) wrote entries that \(Version.text) now executes again. "
                    + "'raftoral archive verify --deep' checks that the results are the same.")
        }
    }
}
