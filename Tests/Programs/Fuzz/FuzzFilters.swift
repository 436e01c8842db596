import RaftoralBase
import RaftoralEngineMessages
import RaftoralRaft
import RaftoralStorage
import RaftoralStorageTesting
import RaftoralTemporalMessages

@testable import RaftoralEngine
@testable import RaftoralFeatures
@testable import RaftoralWorkflows

/// The filter of a list, from its text to the runs of a small store.
enum FuzzFilters {
    /// What the bytes from 0x80 on stand for. The fuzzer would take long to guess a whole comparison.
    private static let phrases: [String] =
        (Column.allCases.map(\.rawValue) + ["Shop", "Tags", "Note", "Size", "Due", "Other"]).map { " \($0) " } + [
            " AND ", " OR ", " NOT ", " IS NULL", " IS NOT NULL", " IN ('a', 'b')", " IN (1, 2)", " BETWEEN 1 AND ",
            " STARTS_WITH 'a'",
            " = 'a'", " != 'b c'", " = 1", " > 2.5", " <= 'Failed'", " < '1h30m'", " >= '1970-01-01T00:00:00.0055Z'",
            " = true",
            "9223372036854775807", "-9223372036854775808", "1e308", " GROUP BY ExecutionStatus", " AND (Tags = 'a' OR ",
            " AND Size > 1", " OR WorkflowId STARTS_WITH 'a'", "ExecutionStatus = 'Running'", "Shop = 'a')", "é",
        ]

    /// A filter that is accepted never makes SQLite fail, and its pages have as many runs as its count says.
    static func search(_ bytes: UnsafeRawBufferPointer) {
        let text = bytes.flatMap { $0 < 0x80 ? [$0] : Array(phrases[Int($0 - 0x80) % phrases.count].utf8) }
        guard let filter = try? FilterSyntax(String(decoding: text, as: UTF8.self)) else { return }
        let scope = SearchScope(
            namespace: 0, expiryMilliseconds: 0,
            registered: ["Shop": .keyword, "Tags": .keywordList, "Note": .text, "Due": .datetime],
            group: 1, probeCount: 3)
        do {
            let search = RunSearch(stored.database, scope)
            guard case .success(let condition) = try search.condition(filter) else { return }
            var (position, listedCount): (ListPosition?, Int64) = (nil, 0)
            repeat {
                position = try search.list(condition, after: position, expectedCount: 3) { _, _ in
                    listedCount += 1
                    return listedCount % 3 != 0
                }
            } while position != nil
            let count = try search.count(condition).values.reduce(0, +)
            precondition(count == listedCount, "\(count) runs are counted, and \(listedCount) are listed")
        } catch {
            preconditionFailure("\(error)")
        }
    }

    // libFuzzer has one thread.
    private nonisolated(unsafe) static let stored: (store: StateStore, database: StateDatabase) = {
        let schema = StateSchema(version: 1, tables: [RunTables.tables(indexes: []), Visibility.tables])
        var batch = StateBatch(head: StateHead(metadata: SnapshotMetadata(index: 100, term: 1), digest: 0))
        batch.perform { database throws(StorageError) in
            var writer = RunWriter(database, indexes: [AttributeIndex.self])
            for number in 1...8 { try writer.write(run(number)) }
            try writer.finish()
        }
        guard
            let store = try? StateStore(1, directory: "/state", schema: schema, disk: MemoryDisk(), work: ManualWork()),
            (try? store.begin(with: batch)) != nil, let state = try? store.load()
        else { invariantBroken("a store in memory opens") }
        return (store, state.database)
    }()

    private static func run(_ number: Int) -> StoredExecution {
        let name = ["a", "b", "ab"][number % 3]
        let values = [
            "Shop": "\"\(name)\"", "Tags": "[\"a\", \"\(name)\"]", "Note": "\"b \(name)\"", "Size": "\(number)",
            "Due": "\"1970-01-01T00:00:0\(number)Z\"",
        ]
        var request = Temporal.StartWorkflowExecutionRequest(workflowID: name, workflowType: .init(name: name))
        if number > 2 {
            request.searchAttributes = .init(indexedFields: values.mapValues { .init(data: Array($0.utf8)) })
        }
        let state = ExecutionState(
            runID: "\(number)", request: request, status: .init(rawValue: Int32(1 + number % 3)),
            startedMilliseconds: Int64(number),
            closedMilliseconds: Int64(8 + number / 4))
        guard let events = EventLog.Piece(firstID: 1, [0x0A, 0]) else { invariantBroken("an empty event is a history") }
        return StoredExecution(
            index: LogIndex(UInt64(number)), state: state, events: events, historyByteCount: 2, checkpointCount: 1,
            workflowHash: 0,
            isRemembered: false)
    }
}
