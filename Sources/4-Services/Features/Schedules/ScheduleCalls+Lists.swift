import RaftoralEngine
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralStorage
import RaftoralTemporalMessages

// Lists and counts of schedules. They take the filters of lists of runs, and read the state store on another thread.
extension ScheduleCalls {
    /// Schedules on one page of a list.
    private static let pageSizeMax = 1_000
    /// A page ends with the schedule that exceeds this.
    private static let pageByteCount = 1 << 20
    /// Of the recent and of the future actions.
    private static let listedActionCount = 5

    /// The newest schedule comes first.
    func listSchedules(_ call: any ServiceCall, _ request: Temporal.ListSchedulesRequest) {
        let limit = request.maximumPageSize > 0 ? min(Int(request.maximumPageSize), Self.pageSizeMax) : Self.pageSizeMax
        let token = String(decoding: request.nextPageToken, as: UTF8.self)
        guard let before = token.isEmpty ? Int64.max : Int64(token) else {
            return call.refusePageToken(of: "this cluster")
        }
        let (now, rules) = (milliseconds, workflows.engine.rules)
        search(request.query, in: request.namespaceName, for: call) { database, matches, zones throws(StorageError) in
            let rows = try database.prepare(
                sql: """
                    \(Self.source) SELECT r.run, namespace, workflow_id, progress, definition
                    FROM r CROSS JOIN schedule_definitions ON schedule = r.run
                    WHERE \(matches) AND r.run < \(before) ORDER BY r.run DESC
                    """)
            var (page, byteCount, last) = (Temporal.ListSchedulesResponse(), 0, before)
            while try rows.step() {
                guard page.schedules.count < limit, byteCount <= Self.pageByteCount else {
                    page.nextPageToken = Array("\(last)".utf8)
                    break
                }
                guard let schedule = try? ScheduleTables.schedule(rows) else {
                    throw .damaged(file: database.path, offset: 0, reason: "a schedule cannot be read")
                }
                let entry = Self.entry(of: schedule, zones, rules, at: now)
                page.schedules.append(entry)
                (byteCount, last) = (byteCount + entry.encoded().count, rows.integer(0))
            }
            return page.encoded()
        }
    }

    func countSchedules(_ call: any ServiceCall, _ request: Temporal.CountSchedulesRequest) {
        search(request.query, in: request.namespaceName, for: call) { database, matches, _ throws(StorageError) in
            let count = try database.number(sql: "\(Self.source) SELECT count(*) FROM r WHERE \(matches)")
            return Temporal.CountSchedulesResponse(count: count).encoded()
        }
    }

    private static func entry(of schedule: Schedule, _ zones: TimeZones, _ rules: Rules, at now: Int64)
        -> Temporal.ScheduleListEntry
    {
        let (definition, progress) = (schedule.definition, schedule.progress)
        let info = Temporal.ScheduleListInfo(
            spec: definition.spec, workflowType: definition.action.workflowType, notes: progress.state.notes,
            paused: progress.state.paused, recentActions: progress.recent.suffix(listedActionCount),
            futureActionTimes: schedule.futureTimes(definition, zones, rules, at: now, count: listedActionCount))
        return .init(
            scheduleID: schedule.id, memo: definition.memo ?? .init(), searchAttributes: definition.shownAttributes,
            info: info)
    }

    /// Gives the tables of schedules the names that the SQL of a `Condition` has for those of runs.
    private static var source: SQL {
        """
        WITH r AS NOT MATERIALIZED (SELECT schedule AS run, namespace, schedule_id AS workflow_id, progress FROM schedules),
        run_attributes AS NOT MATERIALIZED (SELECT schedule AS run, name, form, value FROM schedule_attributes)
        """
    }

    /// Answers with what `query` encodes. It sees all that was acknowledged before the call.
    private func search(
        _ text: String, in name: String, for call: any ServiceCall,
        _ query: @escaping @Sendable (StateDatabase, _ matches: SQL, TimeZones) throws(StorageError) -> [UInt8]
    ) {
        workflows.read(name, for: call) { namespace in
            let registered = namespace.record.searchAttributes
            let parsed = Result { () throws(FilterProblem) in try Self.condition(text, registered: registered) }
            guard let condition = call.accept(parsed) else { return }
            let (number, zones) = (Int64(namespace.number), workflows.engine.zones)
            let suspects = Self.nearMisses(in: text, registered: registered)
            workflows.runs.scan(for: call, of: namespace.number) {
                database throws(StorageError) -> Result<[UInt8], FilterProblem> in
                // Schedules may have attributes that nobody has registered.
                for (name, meant) in suspects {
                    let users: SQL =
                        "FROM schedules CROSS JOIN schedule_attributes USING (schedule) WHERE namespace = \(number)"
                    guard try database.number(sql: "SELECT 1 \(users) AND name = \(.text(name)) LIMIT 1") == 0 else {
                        continue
                    }
                    return .failure(
                        .init(
                            reason:
                                "invalid search attribute: \(name) (did you mean \(meant)? If not, register \(name))"))
                }
                return .success(try query(database, "r.namespace = \(number) AND \(condition.sql)", zones))
            } completion: { result in
                if let bytes = call.accept(result) { call.respond(bytes) }
            }
        }
    }

    /// Of the first unknown names of the filter, those that resemble a known one.
    private static func nearMisses(in text: String, registered: SearchAttributeTypes) -> [(String, meant: String)] {
        let known = ["ScheduleId", ScheduleTables.pausedAttribute, "SchedulePaused"] + registered.keys.ordered()
        let short = ["id": "ScheduleId", "paused": ScheduleTables.pausedAttribute]
        let names = (try? FilterSyntax(text))?.root.terms.map(\.name) ?? []
        return names.filter { !known.contains($0) }.prefix(10).compactMap { name in
            let meant =
                short[name.lowercased()] ?? name.closest(among: known, mistakeCountMax: min(name.utf8.count / 5, 2))
            return meant.map { (name, $0) }
        }
    }

    private static func condition(_ text: String, registered: SearchAttributeTypes) throws(FilterProblem) -> Condition {
        let filter = try FilterSyntax(text)
        guard !filter.isGroupedByStatus else { throw .unsupported("'GROUP BY' clause for schedules") }
        return try Condition(filter) { name throws(FilterProblem) in
            if let type = registered[name] { return .custom(name, type) }
            if name == "ScheduleId" { return .column(.workflowID) }
            if name == ScheduleTables.pausedAttribute || name == "SchedulePaused" {
                return .custom(ScheduleTables.pausedAttribute, .bool)
            }
            guard Column(rawValue: name) == nil else {
                throw .unsupported(
                    "schedules have no '\(name)': use ScheduleId, \(ScheduleTables.pausedAttribute) or their own attributes"
                )
            }
            return .custom(name, nil)
        }
    }
}
