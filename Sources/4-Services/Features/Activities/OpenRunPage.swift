import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// A part of a pass through all open runs of a store.
struct OpenRunPage<Finding: Sendable>: Sendable {
    private static var pageRunCount: Int { 256 }

    /// Nil: the pass is over.
    let last: LogIndex?
    private(set) var found: [Finding] = []

    init(
        after index: LogIndex, before end: LogIndex = LogIndex(UInt64(Int64.max)), of group: GroupID,
        in database: StateDatabase,
        examine: (Execution) -> Finding?
    ) throws(StorageError) {
        let runs = try database.all(
            "SELECT run FROM run_waits WHERE run > ? AND run < ? ORDER BY run LIMIT ?",
            [.index(index), .index(end), .int(Self.pageRunCount)]
        ) { LogIndex($0.number(0)) }
        last = runs.last
        let reader = RunReader(database, group: group)
        for index in runs {
            if case .success(let run)? = try reader.runWithoutEvents(index), let finding = examine(run) {
                found.append(finding)
            }
        }
    }
}
