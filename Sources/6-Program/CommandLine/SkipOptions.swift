import RaftoralArguments
import RaftoralCluster

/// For everything that applies a log.
struct SkipOptions: ArgumentGroup {
    @Option(
        help: Help(
            """
            Do not apply this log entry, and terminate its workflow. A node that stops at the entry prints the value to use. \
            All nodes of the group need it. May be repeated.
            """, valueName: "entry"))
    var skipEntry: [String] = []

    var entries: Set<SkippedEntry> { Set(skipEntry.compactMap { SkippedEntry($0) }) }

    func brokenRules() -> [String] {
        skipEntry.filter { SkippedEntry($0) == nil }.map {
            "--skip-entry \($0) is not GROUP:INDEX:TIME: copy the value from the last lines of the node that has stopped."
        }
    }
}
