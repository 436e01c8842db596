import RaftoralStorage
import XCTest

@testable import RaftoralFeatures

final class FoldedRunsTests: XCTestCase {
    private let folded = "RaftoralFoldedUnder IS NULL"
    private let batch = "map-0b7f1c1e-52a4-5d0c-9d55-3f1f6c2b8a10-from-0"

    /// The runs 1 to 5 are rows, and 6 to 9 are folded.
    private func shop() throws -> ListedStore {
        let store = try ListedStore()
        store.start(ListedRun(id: "order"))
        store.start(ListedRun(id: "mail", type: "Mail", parent: "order"))
        store.start(ListedRun(id: "raftoral/object/Seat/a/of-a-client", type: "Seat"))
        store.start(ListedRun(id: "raftoral/object/Seat/a/no-call", parent: "order"))
        store.start(ListedRun(id: "tile", parent: "map-of-europe-from-1914"))
        store.start(ListedRun(id: "raftoral/object/Seat/a/1", type: "Seat", parent: "order"))
        store.start(ListedRun(id: batch, type: "raftoral/map", parent: "order"))
        store.start(ListedRun(id: "resize-0", type: "resize", parent: batch))
        store.start(ListedRun(id: "raftoral/children/a", type: "raftoral/children", parent: "order"))
        return store
    }

    private func newest(in store: ListedStore, scanCount: Int) throws -> [String] {
        try store.read { search throws(StorageError) in
            var page = SummaryPage(countMax: 100, byteCountMax: 1 << 20)
            _ = try search.listByStart(.unfolded, before: nil, scanCount: scanCount, &page)
            return page.summaries.map(\.workflowID)
        }
    }

    func test_onlyCallsOfRunsBatchesAndItemsAreFolded() throws {
        let store = try shop()
        XCTAssertEqual(try store.list(folded, pageSize: 2), [5, 4, 3, 2, 1])
        XCTAssertEqual(try store.list("RaftoralFoldedUnder IS NOT NULL"), [9, 8, 7, 6])
        XCTAssertEqual(try store.list("RaftoralFoldedUnder = 'order'"), [9, 7, 6])
        XCTAssertEqual(try store.list("\(folded) OR WorkflowType = 'resize'"), [8, 5, 4, 3, 2, 1])
        XCTAssertEqual(try store.list("WorkflowType = 'Seat'"), [6, 3])
        XCTAssertEqual(try store.list("").count, 9)
    }

    func test_countsAgreeWithLists() throws {
        let store = try shop()
        for place in [0, 2, 5] { store.end(place) }
        store.time += 1_000
        for place in [1, 7] { store.end(place, status: 3) }
        XCTAssertEqual(try store.count(folded), [1: 2, 2: 2, 3: 1])
        XCTAssertEqual(try store.list("\(folded) AND ExecutionStatus != 'Running'"), [2, 3, 1])
        XCTAssertEqual(try store.count("\(folded) AND ExecutionStatus != 'Running'"), [2: 2, 3: 1])
        XCTAssertEqual(try store.count("\(folded) AND WorkflowType = 'Seat'"), [2: 1])
        store.scope.expiryMilliseconds = store.time
        XCTAssertEqual(try store.count(folded), [1: 2, 3: 1])
    }

    func test_eachKindIsLeftOutOfACountByItself() throws {
        for run in try shop().runs.suffix(4) {
            let store = try ListedStore()
            store.start(ListedRun(id: "order"))
            XCTAssertEqual(try store.count(folded), [1: 1])
            store.start(run)
            XCTAssertEqual(try store.count(folded), [1: 1], run.id)
        }
    }

    func test_aLargeMapNeitherIsReadNorEmptiesThePage() throws {
        let store = try shop()
        for number in 1...100 { store.start(ListedRun(id: "resize-\(number)", type: "resize", parent: batch)) }
        let condition = try store.condition("ExecutionStatus = 'Running' AND \(folded)")
        let read = try store.read { search throws(StorageError) in
            try RunPlanner(search).sources(for: condition).best.count
        }
        XCTAssertEqual(read, 5)
        let rows = store.runs.prefix(5).reversed().map(\.id)
        XCTAssertEqual(try newest(in: store, scanCount: 10), rows)
        XCTAssertEqual(try newest(in: store, scanCount: 3), Array(rows.prefix(3)))
    }
}
