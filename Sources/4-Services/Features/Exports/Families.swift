import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// Says which runs of one shard a move selects, within one read transaction. A family is named by the workflow id of its root.
struct Families {
    private let search: RunSearch
    private let reader: RunReader
    private let holder: String
    /// Whether a run that the first parameter names meets the condition.
    private let check: StateStatement

    init(of query: String, _ search: RunSearch, _ condition: Condition) throws(StorageError) {
        (self.search, holder) = (search, ExportCalls.holder(query))
        reader = RunReader(search.database, group: search.scope.group)
        check = try search.database.prepare(
            sql: "SELECT 1 FROM run_states AS r NOT INDEXED WHERE run = \(StateValue.null) AND \(condition.sql)")
    }

    func run(_ index: Int64) throws(StorageError) -> Execution? {
        let found = try reader.runWithoutEvents(LogIndex(UInt64(clamping: index)))
        return try? found?.get()
    }

    func matches(_ index: Int64) throws(StorageError) -> Bool {
        try check.bind([.integer(index)])
        defer { check.reset() }
        return try check.step()
    }

    func standing(of root: String) throws(StorageError) -> FamilyStanding {
        let members = try search.database.statement(
            """
            SELECT run, workflow_id FROM run_states INDEXED BY states_by_workflow
            WHERE namespace = ?1 AND workflow_id = ?2 AND closed_ms = ?3
            UNION ALL SELECT run, workflow_id FROM run_states INDEXED BY states_by_root
            WHERE namespace = ?1 AND root_id = ?2 AND closed_ms = ?3
            """)
        try members.bind([.integer(search.namespace), .text(root), .integer(RunTables.openMilliseconds)])
        defer { members.reset() }
        var family = FamilyStanding()
        while !family.isSelected || !family.hasMovable, try members.step() {
            guard search.scope.owned.contains(id: members.text(1)) else { continue }
            let member = try run(members.integer(0))
            if try matches(members.integer(0)) || member?.state.hold?.holder == holder { family.isSelected = true }
            if member?.isSwiftWorkflow == false { family.hasMovable = true }
        }
        return family
    }
}

extension FamilyStanding {
    /// Adds the members of another shard.
    func adding(_ other: Self) -> Self {
        Self(isSelected: isSelected || other.isSelected, hasMovable: hasMovable || other.hasMovable)
    }
}
