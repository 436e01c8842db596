import RaftoralBase
import RaftoralEngineMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures
@testable import RaftoralWorkflows

/// A run as a test sees it.
struct ListedRun: Sendable {
    var index: UInt64 = 0
    var namespace: UInt32 = 0
    var id = "w"
    var type = "Order"
    var queue = "q"
    var parent: String?
    var root: String?
    var status: Int64 = 1
    var started: Int64 = 0
    var closed: Int64 = 0
    var closedIndex: UInt64 = 0
    var eventCount: Int64 = 0
    /// As JSON. `Note` has the stated type Text.
    var attributes: [String: String] = [:]
    var shape: @Sendable (inout ExecutionState) -> Void = { _ in }

    var end: Int64 { status == 1 ? RunTables.openMilliseconds : closed }

    fileprivate var stored: StoredExecution {
        var request = Temporal.StartWorkflowExecutionRequest(
            workflowID: id, workflowType: .init(name: type), taskQueue: .init(name: queue))
        var fields = attributes.mapValues { Temporal.Payload(data: Array($0.utf8)) }
        fields["Note"]?.metadata["type"] = Array("Text".utf8)
        request.searchAttributes = .init(indexedFields: fields)
        var state = ExecutionState(
            runID: "run-\(index)", request: request, status: .init(rawValue: Int32(status)),
            startedMilliseconds: started,
            closedMilliseconds: closed, closedIndex: LogIndex(closedIndex))
        state.parent = parent.map { ParentExecution(execution: .init(workflowID: $0, runID: "of-" + $0)) }
        state.root = root.map { .init(workflowID: $0, runID: "of-" + $0) }
        (state.executionMilliseconds, state.namespace) = (started, namespace)
        shape(&state)
        guard let event = EventLog.Piece(firstID: eventCount, [0x0A, 0]) else {
            invariantBroken("an empty event is a history")
        }
        return StoredExecution(
            index: LogIndex(index), state: state, events: event, historyByteCount: 2 * Int(eventCount),
            checkpointCount: eventCount,
            workflowHash: 0, isRemembered: false)
    }
}

/// A real state store in memory, and beside it the same runs in an array.
final class ListedStore {
    private(set) var runs: [ListedRun] = []
    var scope = SearchScope(namespace: 0, expiryMilliseconds: 0, registered: [:], group: 1, probeCount: 8)
    var time: Int64 = 1_000

    private let store: StateStore
    private let work = ManualWork()
    private var index: UInt64 = 0
    private var unwritten: [StoredExecution] = []

    init() throws {
        let schema = StateSchema(version: 1, tables: [RunTables.tables(indexes: []), Visibility.tables])
        store = try StateStore(1, directory: "/state", schema: schema, disk: MemoryDisk(), work: work)
    }

    deinit { store.close() }

    func start(_ run: ListedRun) {
        index += 1
        runs.append(run)
        change(runs.count - 1) { ($0.index, $0.started) = (index, time) }
    }

    func end(_ place: Int, status: Int64 = 2) {
        index += 1
        change(place) { ($0.status, $0.closed, $0.closedIndex) = (status, time, index) }
    }

    func change(_ place: Int, _ body: (inout ListedRun) -> Void) {
        var run = runs[place]
        body(&run)
        run.eventCount += 1
        runs[place] = run
        unwritten.append(run.stored)
    }

    /// Stores what has changed. With `expiry`, it also deletes the runs that ended before.
    func write(deletingBefore expiry: Int64 = 0, then sql: String? = nil) {
        var batch = StateBatch(head: StateHead(metadata: SnapshotMetadata(index: LogIndex(index), term: 1), digest: 0))
        batch.perform { [unwritten] database throws(StorageError) in
            var (writer, budget) = (
                RunWriter(database, indexes: [AttributeIndex.self, Objects.self]), RunWriter.Budget(runCount: 10_000)
            )
            for run in unwritten { try writer.write(run) }
            _ = try writer.deleteRuns(of: 0, endedIn: 0..<expiry, &budget)
            try writer.finish()
        }
        if let sql { batch.execute(sql) }
        unwritten = []
        store.apply(batch) { if case .failure(let error) = $0 { XCTFail("\(error)") } }
        work.runUntilIdle()
    }

    func read<Output: Sendable>(_ query: @escaping @Sendable (RunSearch) throws(StorageError) -> Output) throws
        -> Output
    {
        if !unwritten.isEmpty || index == 0 { write() }
        var result: Result<Output, StorageError>?
        store.read(until: Cancellation()) { [scope] database throws(StorageError) in
            try query(RunSearch(database, scope))
        } completion: {
            result = $0
        }
        work.runUntilIdle()
        return try XCTUnwrap(result).get()
    }

    func condition(_ text: String) throws -> Condition {
        let filter = try FilterSyntax(text)
        return try read { search throws(StorageError) in try search.condition(filter) }.get()
    }

    /// The position takes the way of a token.
    func page(_ condition: Condition, size: Int, after token: inout [UInt8]) throws -> [UInt64] {
        let position = token.isEmpty ? nil : try XCTUnwrap(ListPosition(token: token))
        let page = try read { search throws(StorageError) in
            var found: [UInt64] = []
            let next = try search.list(condition, after: position, expectedCount: size) { run, _ in
                found.append(run.id.index.rawValue)
                return found.count < size
            }
            return (found, next?.encoded() ?? [])
        }
        token = page.1
        return page.0
    }

    func list(_ text: String, pageSize: Int = 1_000, betweenPages: () -> Void = {}) throws -> [UInt64] {
        let condition = try condition(text)
        var token: [UInt8] = []
        var found = try page(condition, size: pageSize, after: &token)
        while !token.isEmpty, found.count <= runs.count {
            betweenPages()
            found += try page(condition, size: pageSize, after: &token)
        }
        return found
    }

    func count(_ text: String) throws -> [Int64: Int64] {
        let condition = try condition(text)
        return try read { search throws(StorageError) in try search.count(condition) }
    }

    /// What a list without a filter has to show.
    var visible: [ListedRun] {
        runs.filter { $0.namespace == scope.namespace && $0.end >= scope.expiryMilliseconds }
            .sorted { ($0.end, $0.index) > ($1.end, $1.index) }
    }
}
