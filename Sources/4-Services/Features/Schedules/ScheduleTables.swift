import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorage

/// Schedules and time zones as rows of the state store, and back.
///
/// - `schedules`: a schedule, by the log entry that created it. `progress` is a `ScheduleProgress`.
/// - `schedule_definitions`, `schedule_outcomes`: its `ScheduleDefinition`, and its `ScheduleOutcome` if it has one.
/// - `schedule_attributes`: a value of one of its search attributes, as in `run_attributes`.
/// - `time_zones`: the `TimeZoneRules` of a zone that the cluster has used.
enum ScheduleTables {
    /// What is large and changes rarely has a table of its own, so that an action does not write it again.
    struct Parts: OptionSet, Sendable {
        let rawValue: UInt8

        static let definition = Parts(rawValue: 1)
        static let outcome = Parts(rawValue: 2)
        static let attributes = Parts(rawValue: 4)
        static let all: Parts = [.definition, .outcome, .attributes]
    }

    /// Since the last batch.
    struct Changes {
        var schedules: [LogIndex: Parts] = [:]
        var zones: Set<String> = []

        func fill(_ batch: inout StateBatch, zones known: TimeZones, _ find: (LogIndex) -> Schedule?) {
            for rules in zones.ordered().compactMap({ known[$0] }) {
                batch.execute(
                    "INSERT OR REPLACE INTO time_zones VALUES (?, ?)", .text(rules.name), .bytes(rules.encoded()))
            }
            guard !schedules.isEmpty else { return }
            let rows = schedules.ordered { $0.key < $1.key }.map {
                (number: $0.key, parts: $0.value, schedule: find($0.key))
            }
            batch.perform { database throws(StorageError) in
                for row in rows { try ScheduleTables.write(row.schedule, row.parts, as: row.number, in: database) }
            }
        }
    }

    static let pausedAttribute = "TemporalSchedulePaused"

    static let tables = Tables(
        creation: """
            CREATE TABLE IF NOT EXISTS schedules (
                schedule INTEGER PRIMARY KEY, namespace INTEGER NOT NULL, schedule_id TEXT NOT NULL, progress BLOB NOT NULL);
            CREATE INDEX IF NOT EXISTS schedules_by_namespace ON schedules (namespace);
            CREATE TABLE IF NOT EXISTS schedule_definitions (schedule INTEGER PRIMARY KEY, definition BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS schedule_outcomes (schedule INTEGER PRIMARY KEY, outcome BLOB NOT NULL);
            CREATE TABLE IF NOT EXISTS schedule_attributes (
                schedule INTEGER, name TEXT, form INTEGER, value, PRIMARY KEY (schedule, name, form, value)) WITHOUT ROWID;
            CREATE TABLE IF NOT EXISTS time_zones (name TEXT PRIMARY KEY, rules BLOB NOT NULL);
            """,
        removal: """
            DELETE FROM schedules; DELETE FROM schedule_definitions; DELETE FROM schedule_outcomes;
            DELETE FROM schedule_attributes; DELETE FROM time_zones;
            """)

    /// - Parameter schedule: nil if it is deleted.
    private static func write(_ schedule: Schedule?, _ parts: Parts, as number: LogIndex, in database: StateDatabase)
        throws(StorageError)
    {
        let key = StateValue.index(number)
        if parts.contains(.attributes) {
            try database.execute("DELETE FROM schedule_attributes WHERE schedule = ?", key)
        }
        if parts.contains(.outcome) { try database.execute("DELETE FROM schedule_outcomes WHERE schedule = ?", key) }
        guard let schedule else {
            try database.execute("DELETE FROM schedule_definitions WHERE schedule = ?", key)
            return try database.execute("DELETE FROM schedules WHERE schedule = ?", key)
        }
        try database.execute(
            "INSERT INTO schedules VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET progress = excluded.progress", key,
            .int(schedule.namespace), .text(schedule.id), .bytes(schedule.progress.encoded()))
        if parts.contains(.definition) {
            try database.execute(
                "INSERT OR REPLACE INTO schedule_definitions VALUES (?, ?)", key, .bytes(schedule.storedDefinition))
        }
        if parts.contains(.outcome), schedule.outcome.byteCount > 0 {
            try database.execute("INSERT INTO schedule_outcomes VALUES (?, ?)", key, .bytes(schedule.outcome.encoded()))
        }
        guard parts.contains(.attributes) else { return }
        var fields = schedule.definition.searchAttributes?.indexedFields ?? [:]
        fields[pausedAttribute] = .init(data: Array("\(schedule.progress.state.paused)".utf8))
        for (name, payload) in fields.ordered(by: { $0.key < $1.key }) {
            for (form, value) in IndexedValues.values(of: payload) {
                try database.execute(
                    "INSERT OR IGNORE INTO schedule_attributes VALUES (?, ?, ?, ?)", key, .text(name),
                    .integer(form.rawValue), value)
            }
        }
    }

    /// Gives each schedule to `take`, and returns the zones.
    static func load(from database: StateDatabase, _ take: (Schedule) -> Void) throws -> TimeZones {
        guard try database.hasTable("schedules") else { return [:] }
        var zones = TimeZones()
        try database.each("SELECT rules FROM time_zones") { row in
            let rules = try TimeZoneRules(stored: row.bytes(0))
            guard rules.isWellFormed else { throw ImpossibleContent("the rules of a time zone are malformed") }
            zones[rules.name] = rules
        }
        try database.each(
            """
            SELECT schedule, namespace, schedule_id, progress, definition, outcome
            FROM schedules LEFT JOIN schedule_definitions USING (schedule) LEFT JOIN schedule_outcomes USING (schedule)
            """
        ) { row in
            guard !row.isNull(4) else { throw ImpossibleContent("schedule '\(row.text(2))' has no definition") }
            var schedule = try schedule(row)
            if !row.isNull(5) { schedule.outcome = try ScheduleOutcome(stored: row.bytes(5)) }
            take(schedule)
        }
        return zones
    }

    /// From the columns of `schedules`, followed by the definition.
    static func schedule(_ row: StateStatement) throws -> Schedule {
        Schedule(
            number: LogIndex(row.number(0)), namespace: Namespace.Number(truncatingIfNeeded: row.integer(1)),
            id: row.text(2), storedDefinition: row.bytes(4), progress: try ScheduleProgress(stored: row.bytes(3)))
    }
}
