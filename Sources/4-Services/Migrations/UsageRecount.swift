import RaftoralEngine
import RaftoralStorage
import RaftoralWorkflows

/// Adds up the histories of a store in which release 0.3.0 or an earlier one has changed runs. They do not keep `UsageRows`.
enum UsageRecount {
    /// Runs whose sizes are added up between two reports of progress, when a store without current sums is opened.
    private static let runCountPerReport = 500_000

    static func performIfStale(in database: StateDatabase, report: (String) -> Void) throws(StorageError) {
        let isStale = """
            SELECT (EXISTS (SELECT 1 FROM run_counts) OR EXISTS (SELECT 1 FROM stored_bytes WHERE namespace >= 0))
            AND NOT EXISTS (SELECT 1 FROM stored_bytes, head WHERE namespace = -1 AND count = applied_index)
            """
        guard !database.isTrial, try database.number(isStale) == 1 else { return }
        let total = try database.number("SELECT sum(count) FROM run_counts")
        var sums = UsageRows()
        var done = 0
        try database.each("SELECT namespace, history_bytes FROM run_states", []) { row in
            sums.add(row.integer(1), to: RunSection(clamping: row.integer(0)).namespace)
            done += 1
            if done.isMultiple(of: runCountPerReport) {
                report("adding up the histories in \(database.path): \(done) of \(total) runs")
            }
        }
        try database.transaction { () throws(StorageError) in
            try database.run("DELETE FROM stored_bytes")
            try sums.write(to: database)
            try database.run(UsageRows.confirmation)
        }
        try database.checkpoint()
    }
}
