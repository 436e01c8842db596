import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralWorkflows

/// What an export reads about the objects of one shard, within one read transaction.
struct ExportedKeys {
    private let request: ExportRunsRequest
    private let search: RunSearch
    private let reader: RunReader
    private let filter: FilterSyntax?

    init(_ request: ExportRunsRequest, _ search: RunSearch) {
        (self.request, self.search) = (request, search)
        reader = RunReader(search.database, group: search.scope.group)
        filter = try? FilterSyntax(request.query)
    }

    private var section: StateValue { .int(RunKind.object.section(of: search.scope.namespace)) }

    /// Why the caller cannot take states and calls.
    var problem: String? {
        request.takesObjects ? nil : "it belongs to an object, which this client cannot export: upgrade raftoral"
    }

    /// Whether the query selects the key with all its calls.
    func selects(_ objectID: String?) -> Bool {
        guard search.scope.owned.hasObjects, let objectID, let id = ObjectID(objectID) else { return false }
        return filter?.surelyHolds(for: ["WorkflowType": id.className, "WorkflowId": objectID]) == true
    }

    func classes() throws(StorageError) -> [ExportedClass] {
        guard search.scope.owned.hasObjects else { return [] }
        // '0' follows '/'.
        let names = try search.database.all(
            """
            SELECT DISTINCT type FROM run_counts AS c WHERE namespace IN (?1, ?2) AND EXISTS (
                SELECT 1 FROM run_states AS s INDEXED BY states_by_workflow WHERE s.namespace = c.namespace
                AND s.workflow_id > ?3 || c.type || '/' AND s.workflow_id < ?3 || c.type || '0') ORDER BY type
            """, [.integer(search.namespace), section, .text(ObjectID.prefix)]
        ) { $0.text(0) }
        return names.map { ExportedClass(name: $0, isSelected: filter?.surelyHolds(for: ["WorkflowType": $0]) == true) }
    }

    /// Nil unless the run is a call.
    func mark(of run: Execution) throws(StorageError) -> TransferredObject? {
        guard let objectID = run.call.objectID else { return nil }
        guard let index = try reader.index(of: .state(of: objectID, in: run.state.namespace)),
            case .success(let state)? = try reader.runWithoutEvents(index)
        else { return run.call.transferred(stateVersion: "") }
        return run.call.transferred(stateVersion: ObjectState(state).version)
    }

    /// The next page of states, in the order of their ids. Nil if none is left.
    func states(after id: String) throws(StorageError) -> ExportRunsResponse? {
        guard request.takesObjects || request.scope != .held else { return nil }
        let rows = try search.database.statement(
            """
            SELECT run, workflow_id, run_id FROM run_states INDEXED BY states_by_workflow
            WHERE namespace = ? AND workflow_id > ? ORDER BY workflow_id
            """)
        try rows.bind([section, .text(id)])
        defer { rows.reset() }
        var page = ExportRunsResponse()
        var last: String?
        var room = ExportPage.pageByteCount
        for _ in 0..<ExportPage.scannedCountMax {
            guard room > 0, try rows.step() else { break }
            let named = TransferredRun(workflowID: rows.text(1), runID: rows.text(2))
            last = named.workflowID
            guard search.scope.owned.contains(id: named.workflowID), selects(named.workflowID) else { continue }
            let valueByteCount = try add(named, at: LogIndex(rows.number(0)), to: &page)
            room -= 256 + named.byteCount + valueByteCount
        }
        guard let last else { return nil }
        page.nextPageToken = ExportPosition(afterState: last).encoded()
        return page
    }

    /// Returns the size of the value that it has read.
    private func add(_ named: TransferredRun, at index: LogIndex, to page: inout ExportRunsResponse)
        throws(StorageError) -> Int
    {
        let needsValue = request.scope != .held && request.scope != .unheld
        var found: Execution?
        do {
            found = try needsValue ? reader.run(index) : reader.runWithoutEvents(index)?.get()
        } catch {
            if let error = error as? StorageError { throw error }
        }
        guard let run = found, problem == nil else {
            page.omitted.append(
                HeldRun(workflowID: named.workflowID, runID: named.runID, problem: problem ?? ExportPage.damagedState))
            return 0
        }
        guard var result = TransferredRun(run, in: request.scope, holder: ExportCalls.holder(request.query)) else {
            return 0
        }
        result.object = ObjectState(run).transferred
        if needsValue { result.objectState = ObjectState(run).value }
        page.runs.append(result)
        return result.objectState.count
    }
}
