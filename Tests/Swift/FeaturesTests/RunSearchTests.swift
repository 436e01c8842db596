import RaftoralBase
import RaftoralEngineMessages
import RaftoralStorage
import XCTest

@testable import RaftoralFeatures

final class RunSearchTests: XCTestCase {
    /// Starts a run, changes one or ends one. Many runs share a millisecond.
    private func step(_ store: ListedStore, _ random: inout RandomFilters) {
        if random.below(4) == 0 { store.time += 1 }
        let running = store.runs.indices.filter { store.runs[$0].status == 1 }
        guard !running.isEmpty, random.below(2) == 0 else { return store.start(random.run()) }
        let place = running[random.below(running.count)]
        if random.below(3) == 0 { store.change(place) { $0.attributes = random.attributes() } }
        if random.below(4) > 0 { store.end(place, status: Int64(2 + random.below(3))) }
    }

    private func filledStore(_ random: inout RandomFilters) throws -> ListedStore {
        let store = try ListedStore()
        store.scope.registered = RandomFilters.registered
        for _ in 0..<240 { step(store, &random) }
        return store
    }

    func test_pagesAndCountsOfRandomFiltersAgreeWithANaiveEvaluator() throws {
        var partialCount = 0
        for seed: UInt64 in 1...4 {
            var random = RandomFilters(seed: seed)
            let store = try filledStore(&random)
            store.scope.probeCount = [3, 8, 30, 5_000][Int(seed - 1)]
            // Some expired runs are still in the store.
            store.scope.expiryMilliseconds = 1_015
            store.write(deletingBefore: 1_008)
            let visible = store.visible
            for round in 0..<120 {
                let filter = random.filter(depth: round % 4)
                let expected = visible.filter { filter.holds($0) == true }
                XCTAssertEqual(
                    try store.list(filter.text, pageSize: 7 + random.below(40)), expected.map(\.index),
                    "seed \(seed): \(filter.text)")
                let counts = Dictionary(expected.map { ($0.status, Int64(1)) }, uniquingKeysWith: +)
                XCTAssertEqual(try store.count(filter.text), counts, "seed \(seed): \(filter.text)")
                if (1..<visible.count).contains(expected.count) { partialCount += 1 }
            }
        }
        XCTAssertGreaterThan(partialCount, 300, "most filters select some runs, and not all")
    }

    func test_noRunIsMissedOrRepeatedWhileRunsStartAndEndBetweenPages() throws {
        let filters: [RandomFilters.Filter] = [
            ("", { _ in true }), ("WorkflowId STARTS_WITH 'w-a'", { $0.id.hasPrefix("w-a") }),
            ("WorkflowType IN ('a', 'b', 'ab')", { ["a", "b", "ab"].contains($0.type) }),
            ("Paid = true", { $0.attributes["Paid"] == "true" }),
            ("Tags IS NOT NULL", { $0.attributes["Tags"] != nil }),
        ]
        for seed in 0..<2 * filters.count {
            let filter = filters[seed % filters.count]
            var random = RandomFilters(seed: UInt64(seed))
            let store = try filledStore(&random)
            let expected = store.visible.filter { filter.holds($0) == true }.map(\.index)
            let found = try store.list(filter.text, pageSize: 2) {
                store.start(random.run())
                store.time += Int64(random.below(2))
                for place in store.runs.indices where store.runs[place].status == 1 && random.below(5) == 0 {
                    store.end(place)
                }
            }
            XCTAssertEqual(found, expected, filter.text)
        }
    }

    func test_aCountOfAPrefixSubtractsTheFewRunsWithoutIt() throws {
        let store = try ListedStore()
        for id in ["a", "job", "job-", "job.", "z"] + (0..<30).map({ "job-\($0)" }) { store.start(ListedRun(id: id)) }
        for place in [0, 5] { store.end(place) }
        store.time += 10
        for place in [1, 6, 7] { store.end(place, status: 3) }
        store.scope.expiryMilliseconds = store.time
        XCTAssertEqual(try store.count("WorkflowId STARTS_WITH 'job-'"), [1: 28, 3: 2])
        XCTAssertEqual(try store.count("WorkflowId STARTS_WITH 'job-' AND ExecutionStatus != 'Running'"), [3: 2])
    }

    func test_theSmallestIndexGivesTheCandidates() throws {
        let store = try ListedStore()
        for number in 0..<60 {
            let parent = number == 3 ? "p" : nil
            store.start(
                ListedRun(
                    id: "w-\(number)", type: number < 2 ? "Rare" : "Order", parent: parent,
                    attributes: ["Size": "\(number)"]))
        }
        for place in 4..<60 { store.end(place) }
        for (filter, indexes) in [
            ("WorkflowType = 'Order' AND WorkflowId = 'w-7'", ["states_by_workflow"]),
            ("WorkflowId STARTS_WITH 'w-' AND WorkflowType = 'Rare'", ["states_by_type"]),
            ("WorkflowType = 'Order' AND ExecutionStatus = 'Running'", ["states_by_status"]),
            ("ExecutionStatus = 'Completed' AND Size > 57", ["attributes_by_value"]),
            ("ParentWorkflowId = 'p' OR RunId = 'run-9'", ["states_by_parent", "states_by_run_id"]),
            ("WorkflowId = 'w-7' OR TaskQueue = 'q'", ["states_by_end"]),
        ] {
            let condition = try store.condition(filter)
            let ranges = try store.read { search throws(StorageError) in
                try RunPlanner(search).sources(for: condition).best.ranges.map(\.rows.text)
            }
            XCTAssertEqual(ranges.map { String($0.split(separator: " ")[4]) }, indexes, filter)
        }
    }

    func test_listsByStartHaveTheNewestRunFirstAndEndAfterTheirScanCount() throws {
        var random = RandomFilters(seed: 9)
        let store = try filledStore(&random)
        store.scope.expiryMilliseconds = 1_015
        let filters: [RandomFilters.Filter] = [
            ("", { _ in true }), ("ExecutionStatus = 1", { $0.status == 1 }), ("WorkflowType = 'none'", { _ in false }),
            ("WorkflowType = 'a' AND ExecutionStatus = 2", { $0.type == "a" && $0.status == 2 }),
        ]
        for filter in filters {
            for (scanCount, byteCount) in [(10, 1 << 20), (1_000, 1 << 20), (1_000, 600)] {
                let condition = try store.condition(filter.text)
                var (found, last, pageCount): ([UInt64], LogIndex?, Int) = ([], nil, 0)
                repeat {
                    let page = try store.read { [last] search throws(StorageError) in
                        var page = SummaryPage(countMax: 7, byteCountMax: byteCount)
                        return (
                            try search.listByStart(condition, before: last, scanCount: scanCount, &page), page.summaries
                        )
                    }
                    XCTAssertLessThanOrEqual(page.1.count, byteCount == 600 ? 2 : 7)
                    (found, last, pageCount) = (
                        found + page.1.map { $0.runID.index.rawValue }, page.0?.index, pageCount + 1
                    )
                } while last != nil && pageCount < 1_000
                XCTAssertEqual(
                    found, store.visible.filter { filter.holds($0) == true }.map(\.index).sorted(by: >), filter.text)
                if found.isEmpty { XCTAssertEqual(pageCount, (store.runs.count + scanCount - 1) / scanCount) }
            }
        }
    }

    func test_aDeletedRunLeavesNoAttributes() throws {
        let store = try ListedStore()
        for name in ["Gone", "Kept"] { store.start(ListedRun(attributes: [name: "[\"a\", \"b\"]"])) }
        store.end(0)
        store.write(deletingBefore: store.time + 1)
        XCTAssertEqual(
            try store.read { search throws(StorageError) in try AttributeIndex.names(in: 0, search.database) }, ["Kept"]
        )
    }

    func test_aRunThatCannotBeDecodedHidesNoOther() throws {
        let store = try ListedStore()
        for _ in 0..<3 { store.start(ListedRun()) }
        store.write(then: "UPDATE run_states SET state = x'ff' WHERE run = 2")
        XCTAssertEqual(try store.list(""), [3, 1])
    }

    func test_onlyTokensOfListsAreAccepted() {
        let position = ListPosition(firstPageIndex: 9, firstPageMilliseconds: 5, closedMilliseconds: 5, run: 3)
        XCTAssertEqual(ListPosition(token: position.encoded()), position)
        for token in [
            Array("nonsense".utf8), position.encoded() + [0x28, 1], ListPosition(firstPageIndex: 9).encoded(),
            [8, 1, 32, 9],
        ] {
            XCTAssertNil(ListPosition(token: token))
        }
    }
}
