import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Reads one page of an export, within one read transaction. A history only grows, so its rest can follow on later pages.
final class ExportPage {
    /// The runs that one page of an export scans, including those of other namespaces.
    static let scannedCountMax: Int64 = 20_000
    /// The families about which one page of a move asks the other shards.
    static let surveyedFamilyCountMax = 500
    /// The description and the buffered events of an exported run, with the heartbeat details of its activities.
    private static let descriptionByteCountMax = 3 << 20
    /// With one description more, a page still fits into the 4 MiB that clients accept.
    static let pageByteCount = 768 << 10
    static let damagedState = "its state is damaged: run 'raftoral cluster verify'"

    private let search: RunSearch
    private let reader: RunReader
    private let scope: ExportScope
    private let holder: String
    private var position: ExportPosition
    private var page = ExportRunsResponse()
    private var room = ExportPage.pageByteCount
    private let families: Families
    private let keys: ExportedKeys
    private let listsClasses: Bool
    private let isAmongStates: Bool
    /// By the workflow id of the root.
    private var standings: [UTF8Key: FamilyStanding]
    private let isSurveyed: Bool

    /// - Parameter survey: what all shards have said about `nextRoots`. The page ends before a run of any other family.
    init(
        _ request: ExportRunsRequest, from position: ExportPosition, _ search: RunSearch, _ condition: Condition,
        survey: [UTF8Key: FamilyStanding]? = nil
    ) throws(StorageError) {
        (self.search, self.position) = (search, position)
        (scope, holder) = (request.scope, ExportCalls.holder(request.query))
        (standings, isSurveyed) = (survey ?? [:], survey != nil)
        reader = RunReader(search.database, group: search.scope.group)
        keys = ExportedKeys(request, search)
        listsClasses = request.listsClasses
        isAmongStates = position.last == 0
        families = try Families(of: request.query, search, condition)
        if position.last == 0 { self.position.last = try search.database.number("SELECT max(run) FROM run_states") }
    }

    func read() throws(StorageError) -> ExportRunsResponse {
        if listsClasses {
            page.classes = try keys.classes()
        } else if isAmongStates, let states = try keys.states(after: position.afterState) {
            page = states
        } else {
            try readRuns()
        }
        page.hasObjects = search.scope.owned.hasObjects
        return page
    }

    private func readRuns() throws(StorageError) {
        if position.nextEventID > 0 {
            // The caller may have made the token, so the run need not be of this namespace.
            let count = try search.database.number(
                sql:
                    "SELECT event_count FROM run_states WHERE run = \(position.after) AND namespace = \(search.namespace) AND \(SQL(search.scope.owned))"
            )
            if position.nextEventID <= position.eventCount, position.eventCount <= count {
                let history = try events()
                page.runs = [TransferredRun(history: history)]
            } else {
                position.nextEventID = 0
            }
        }
        if position.nextEventID <= 0, room > 0 { try addRuns() }
        page.isCut = position.nextEventID > 0
        if page.isCut || position.after < position.last { page.nextPageToken = position.encoded() }
    }

    // MARK: - Selecting

    /// A call of an object may outlast the retention of its namespace.
    private func nextRows() throws(StorageError) -> StateStatement {
        let running: SQL =
            "INDEXED BY states_by_end WHERE namespace = \(search.namespace) AND closed_ms = \(RunTables.openMilliseconds) AND"
        let source: SQL = scope == .held || scope == .unheld ? running : "NOT INDEXED WHERE"
        return try search.database.prepare(
            sql: """
                SELECT run, namespace = \(search.namespace) AND (closed_ms >= \(search.scope.expiryMilliseconds)
                OR due_ms IS NOT NULL AND instr(workflow_id, \(StateValue.text(ObjectID.prefix))) = 1),
                coalesce(root_id, workflow_id), workflow_id, run_id FROM run_states \(source)
                run > \(position.after) AND run <= \(position.last) ORDER BY run
                """)
    }

    private func isPresent(_ row: StateStatement) -> Bool {
        row.integer(1) != 0 && search.scope.owned.contains(id: row.text(3))
    }

    /// The families of the runs that the page may have.
    func nextRoots() throws(StorageError) -> [String] {
        let rows = try nextRows()
        defer { rows.reset() }
        var roots: Set<UTF8Key> = []
        for _ in 0..<Self.scannedCountMax {
            guard roots.count < Self.surveyedFamilyCountMax, try rows.step() else { break }
            if isPresent(rows) { roots.insert(UTF8Key(rows.text(2))) }
        }
        return roots.ordered().map(\.text)
    }

    private func addRuns() throws(StorageError) {
        let rows = try nextRows()
        defer { rows.reset() }
        for _ in 0..<Self.scannedCountMax {
            guard try rows.step() else {
                position.after = position.last
                return
            }
            if isSurveyed, isPresent(rows), standings[UTF8Key(rows.text(2))] == nil { return }
            position.after = rows.integer(0)
            guard isPresent(rows), try selects(position.after, id: rows.text(3), root: rows.text(2)) else { continue }
            var problem: String? = Self.damagedState
            let found = try families.run(position.after)
            if let found { problem = try add(found, root: rows.text(2)) }
            if let problem {
                let omitted = HeldRun(workflowID: rows.text(3), runID: rows.text(4), problem: problem)
                page.omitted.append(omitted)
                room -= omitted.encoded().count
            }
            if room <= 0 || position.nextEventID > 0 { return }
        }
    }

    private func selects(_ index: Int64, id: String, root: String) throws(StorageError) -> Bool {
        if scope == .held || keys.selects(ObjectID.text(ofCall: id)) { return true }
        if try families.matches(index) { return true }
        guard scope != .unspecified else { return false }
        return try standing(of: root).isSelected
    }

    private func standing(of root: String) throws(StorageError) -> FamilyStanding {
        if let known = standings[UTF8Key(root)] { return known }
        let family = try families.standing(of: root)
        standings[UTF8Key(root)] = family
        return family
    }

    // MARK: - Reading a run

    /// Returns why the run cannot be exported, or not all of it.
    private func add(_ run: Execution, root: String) throws(StorageError) -> String? {
        guard var result = TransferredRun(run, in: scope, holder: holder) else { return nil }
        if run.isSwiftWorkflow, run.isRunning {
            page.swiftCount += 1
            guard scope == .unheld else { return nil }
            let isMixed = try standing(of: root).hasMovable
            return isMixed ? "it is a Swift workflow, so its family cannot leave: let it end" : nil
        }
        if scope != .held {
            if run.call.isOne, let problem = keys.problem { return problem }
            result.object = run.calling.transferred(with: try keys.mark(of: run))
            var description = run.description
            // `DescribeWorkflowExecution` leaves out large details, which the next attempts need.
            if run.isRunning { description.pendingActivities = run.activities.open.map(\.info) }
            result.description = description.encoded()
            for event in run.state.bufferedEvents where run.isRunning {
                result.bufferedEvents.appendField(HistoryField.events, event.encoded())
            }
            result.unrecorded = try UnrecordedState(of: run, runID: runID)
            let byteCount =
                result.description.count + result.bufferedEvents.count + (result.object?.encoded().count ?? 0)
                + (result.unrecorded?.encoded().count ?? 0)
            guard byteCount <= Self.descriptionByteCountMax else {
                return
                    "its description and buffered events exceed \(Self.descriptionByteCountMax) bytes: let its tasks end"
            }
            room -= byteCount
            (position.nextEventID, position.eventCount) = (1, run.history.count)
            result.history = try events()
        }
        room -= 64 + result.workflowID.utf8.count
        page.runs.append(result)
        // An import derives the end of a child from its history, and no other message of an ended run.
        let losesMessage = run.state.undeliveredMessages.contains {
            switch $0.content {
            case .signal, .cancel, .parentClosed, .childConfirmed: scope == .families && !run.isRunning
            case .startChild(let child):
                scope == .families && !run.isRunning
                    && (run.state.hasRemoteMessages || ObjectID.text(ofCall: child.workflowID) != nil)
            default: false
            }
        }
        return losesMessage
            ? "it has ended with a message to another workflow, which only its own cluster can deliver" : nil
    }

    private func runID(of index: LogIndex) throws(StorageError) -> String? {
        try search.database.first("SELECT run_id FROM run_states WHERE run = ?", [.number(index.rawValue)]) {
            $0.text(0)
        }
    }

    /// The next events of the run at `position` that fit into the page. An empty page takes one of any size.
    private func events() throws(StorageError) -> [UInt8] {
        let pieces: [EventLog.Piece]
        do {
            pieces = try reader.events(
                of: LogIndex(UInt64(clamping: position.after)), from: position.nextEventID, byteCountMax: max(0, room))
        } catch {
            throw error as? StorageError ?? damage
        }
        guard !pieces.isEmpty else { throw damage }
        var bytes: [UInt8] = []
        for piece in pieces where position.nextEventID <= position.eventCount {
            let first = position.nextEventID
            guard piece.firstID <= first, first <= piece.lastID else { throw damage }
            let last = min(position.eventCount, piece.pageEnd(from: first, byteCountMax: room))
            let part = piece.part(from: first, through: last).bytes
            guard part.count <= room || room == Self.pageByteCount else { break }
            bytes += part
            (room, position.nextEventID) = (room - part.count, last + 1)
            if last < piece.lastID { break }
        }
        if position.nextEventID > position.eventCount { position.nextEventID = 0 }
        return bytes
    }

    private var damage: StorageError {
        .damaged(file: search.database.path, offset: 0, reason: "the history of run \(position.after) is malformed")
    }
}

extension TransferredRun {
    /// The ids and the hold of a run or a state. Nil if the scope excludes it.
    init?(_ run: Execution, in scope: ExportScope, holder: String) {
        let isOwn = run.state.hold?.holder == holder
        guard !run.state.isDeleted, scope != (isOwn ? .unheld : .held) else { return nil }
        self.init(workflowID: run.request.workflowID, runID: run.state.runID)
        if run.isRunning || run.kind == .object { stage = isOwn ? .exported : run.isHeld ? .failed : .copied }
        if isOwn { heldMilliseconds = run.state.hold?.heldMilliseconds ?? 0 }
    }
}
