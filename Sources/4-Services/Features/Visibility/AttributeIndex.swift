import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// The search attributes of all runs, one row for each value. The rows depend on the run alone, not on what is registered.
enum AttributeIndex: RunIndex {
    static var tables: Tables {
        // `value` has no affinity, so that the string '1' stays a string. The index ends in `run`, the rest of the key.
        var tables = Tables(
            creation: """
                CREATE TABLE IF NOT EXISTS run_attributes (
                    run INTEGER, name TEXT, form INTEGER, value, namespace INTEGER NOT NULL, closed_ms INTEGER NOT NULL,
                    PRIMARY KEY (run, name, form, value)) WITHOUT ROWID;
                CREATE INDEX IF NOT EXISTS attributes_by_value ON run_attributes (namespace, name, form, value, closed_ms);
                \(FailureIndex.creation)
                """, removal: "")
        tables.describeInBackup = { database throws(StorageError) in
            try database.run(
                """
                CREATE VIEW execution_attributes AS SELECT
                    run, name, iif(form = \(IndexedValues.Form.bool.rawValue), iif(value, 'true', 'false'), value) AS value
                    FROM run_attributes WHERE form <= \(IndexedValues.Form.bool.rawValue) AND name != '\(FailureIndex.attribute)';
                """)
        }
        tables.descriptionRemoval = "DROP VIEW IF EXISTS execution_attributes;"
        return tables
    }

    // MARK: - Writing

    static func update(
        _ run: LogIndex, from old: ExecutionState?, to new: ExecutionState, in database: StateDatabase
    ) throws(StorageError) {
        try FailureIndex.update(run, from: old, to: new, in: database)
        let (before, after) = (old?.listedAttributes, new.listedAttributes)
        guard before?.indexedFields.isEmpty == false || after?.indexedFields.isEmpty == false else { return }
        let (run, end) = (StateValue.index(run), StateValue.integer(new.listedEndMilliseconds))
        try IndexedValues.forEachChanged(of: before, in: after) { (name) throws(StorageError) in
            try database.execute("DELETE FROM run_attributes WHERE run = ? AND name = ?", run, .text(name))
        }
        if let old, old.listedEndMilliseconds != new.listedEndMilliseconds {
            try database.execute("UPDATE run_attributes SET closed_ms = ? WHERE run = ?", end, run)
        }
        try IndexedValues.forEachNew(in: after, since: before) { (name, form, value) throws(StorageError) in
            try database.execute(
                "INSERT OR IGNORE INTO run_attributes VALUES (?, ?, ?, ?, ?, ?)", run, .text(name),
                .integer(form.rawValue), value, .int(new.section), end)
        }
    }

    static func remove(_ run: LogIndex, in database: StateDatabase) throws(StorageError) {
        try database.execute("DELETE FROM run_attributes WHERE run = ?", .index(run))
    }

    // MARK: - Names in use

    /// Unregistered search attributes that are offered in place of a misspelled name.
    private static let nameCountMax = 1_000

    static func has(_ name: String, in namespace: Namespace.Number, _ database: StateDatabase) throws(StorageError)
        -> Bool
    {
        try database.number(
            "SELECT 1 FROM run_attributes WHERE namespace = ? AND name = ? LIMIT 1", .int(namespace), .text(name)) == 1
    }

    /// Seeks from name to name, and reads one row of each.
    static func names(in namespace: Namespace.Number, _ database: StateDatabase) throws(StorageError) -> [String] {
        var names: [String] = []
        let sql = "SELECT name FROM run_attributes WHERE namespace = ? AND name > ? ORDER BY name LIMIT 1"
        while names.count < nameCountMax,
            let name = try database.first(sql, [.int(namespace), .text(names.last ?? "")], { $0.text(0) })
        {
            names.append(name)
        }
        return names
    }
}
