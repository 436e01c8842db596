import RaftoralBase
import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// A place among the runs that wait for partners, in the order of the index `waits_by_group`.
struct WaitCursor: Sendable {
    /// The runs belong to no machine, and only the loop uses them after the read.
    struct Page: @unchecked Sendable {
        var runs: [Execution] = []
        /// Nil: the pass is over.
        var next: WaitCursor?
    }

    /// A page ends with the run that brings its rows and partners to this count.
    private static let pageCountMax = 512
    private static let pageByteCountMax = 8 << 20

    private var group: (section: Int64, id: Int64) = (0, .min)
    private var run: LogIndex = 0

    func page(startedBefore milliseconds: Int64, _ reader: RunReader, _ database: StateDatabase) throws(StorageError)
        -> Page
    {
        let kinds = [Wait.Kind.child, .operation, .lost, .timedOut].map { "\($0.rawValue)" }.joined(separator: ", ")
        let groups = try database.all(
            "SELECT namespace, wait FROM wait_groups WHERE (namespace, wait) >= (?, ?) AND kind IN (\(kinds)) AND count > 0 ORDER BY 1, 2 LIMIT ?",
            [.integer(group.section), .integer(group.id), .int(Self.pageCountMax + 1)]
        ) { (section: $0.integer(0), id: $0.integer(1)) }
        var (page, count, byteCount) = (Page(), 0, 0)
        for next in groups {
            let indexes = try database.all(
                "SELECT run FROM run_waits INDEXED BY waits_by_group WHERE namespace = ? AND wait = ? AND run > ? ORDER BY run LIMIT ?",
                [
                    .integer(next.section), .integer(next.id), .number(next == group ? run.rawValue : 0),
                    .int(Self.pageCountMax),
                ]
            ) { LogIndex($0.number(0)) }
            for index in indexes {
                count += 1
                if case .success(let run)? = try reader.runWithoutEvents(index), Partners(of: run).areAwaited,
                    run.state.startedMilliseconds < milliseconds
                {
                    page.runs.append(run)
                    count += run.children.open.count + run.operations.open.count
                    byteCount += run.state.encoded().count
                }
                guard count < Self.pageCountMax, byteCount < Self.pageByteCountMax else {
                    page.next = WaitCursor(group: next, run: index)
                    return page
                }
            }
        }
        return page
    }
}
