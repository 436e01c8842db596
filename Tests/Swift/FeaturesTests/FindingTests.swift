import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures

extension ListedStore {
    fileprivate func problems() throws -> [WorkflowProblem] {
        let pollers = Pollers(GetPollersResponse(nowMilliseconds: time + 20_000))
        return try read { search throws(StorageError) in
            try WaitSurvey(of: [0], pollers, group: 1, search.database).report([0: "default"], schedules: []).overview
                .problems
        }
    }

    fileprivate func reasons() throws -> [String] { try problems().map { "\($0.count) \($0.reason)" } }

    fileprivate func limit(_ types: [String], perKey count: Int32) {
        let queues = types.map {
            QueueSettings(kind: .admission, name: $0, config: .init(), keyLimit: .init(concurrentTasks: count))
        }
        let digits = NamespaceRecord(queues: queues).encoded().map { String(256 + Int($0), radix: 16).dropFirst() }
        write(then: "CREATE TABLE IF NOT EXISTS namespaces (number INTEGER PRIMARY KEY, record BLOB)")
        write(then: "INSERT OR REPLACE INTO namespaces VALUES (0, x'\(digits.joined())')")
    }
}

final class FindingTests: XCTestCase {
    func testALostCallbackIsReportedUntilItIsDismissedOrItsRunExpires() throws {
        let store = try ListedStore()
        let lost = PendingCallback(
            callback: .init(nexus: .init(url: "http://127.0.0.1:1/in")), state: .failed, attempts: .init())
        for _ in 0..<2 { store.start(ListedRun { $0.callbacks = [lost, lost] }) }
        for place in 0..<2 { store.end(place) }
        XCTAssertEqual(try store.reasons(), ["4 callbackLost"])
        XCTAssertEqual(try store.list(store.problems()[0].query), [2, 1])
        store.change(0) {
            $0.shape = {
                $0.callbacks = [lost, lost]
                $0.callbacks[1].isDismissed = true
            }
        }
        XCTAssertEqual(try store.reasons(), ["3 callbackLost"])
        store.write(deletingBefore: 2_000)
        XCTAssertEqual(try store.reasons(), [])
    }

    func testAbandonedStepsThatAreNamedAfterTheirItemsAreOneProblem() throws {
        let store = try ListedStore()
        for number in 0..<1_010 { store.start(ListedRun { $0.abandonedSteps = ["charge-\(number)"] }) }
        store.start(ListedRun(type: "Refund") { $0.abandonedSteps = ["pay"] })
        XCTAssertEqual(try store.reasons(), ["1010 stepAbandoned", "1 stepAbandoned"])
        XCTAssertEqual(try store.problems().map(\.cause), ["", "pay"])
    }

    func testARunIsReportedFromFourFifthsOfALimitUntilItEnds() throws {
        let store = try ListedStore()
        store.start(ListedRun())
        for (count, reasons) in [(7_999, []), (8_000, ["1 nearLimit"]), (10_000, ["1 messageLimit", "1 nearLimit"])] {
            store.change(0) { $0.shape = { $0.signalRequestIDs = Array(repeating: "s", count: count) } }
            XCTAssertEqual(try store.reasons(), reasons)
        }
        store.change(0) { $0.shape = { $0.updates = Array(repeating: .init(), count: 2_000) } }
        XCTAssertEqual(try store.problems().map(\.cause), ["updates", "updates"])
        store.change(0) { ($0.shape, $0.eventCount) = ({ _ in }, 41_000) }
        XCTAssertEqual(try store.problems().map(\.cause), ["events"])
        store.end(0)
        XCTAssertEqual(try store.reasons(), [])
    }

    func testFailuresAreAProblemWhenTheirShareJumpsOrIsAHalf() throws {
        for (before, lately, isProblem) in [(0, 4, false), (0, 5, true), (3, 8, false), (2, 8, true), (20, 10, true)] {
            let store = try ListedStore()
            for failedCount in [before, lately] {
                store.time += 1_800_000
                for number in 0..<20 {
                    store.start(ListedRun())
                    store.end(store.runs.count - 1, status: number < failedCount ? 3 : 2)
                }
            }
            XCTAssertEqual(try store.reasons(), isProblem ? ["\(lately) runsFail"] : [])
            for problem in try store.problems() { XCTAssertEqual(try store.list(problem.query).count, lately) }
        }
    }

    func testHoldersThatWaitForEachOthersLimitAreADeadlock() throws {
        let store = try ListedStore()
        for (type, other) in [("A", "B"), ("B", "A")] {
            store.start(
                ListedRun(id: type, type: type) {
                    ($0.slot, $0.children) = (
                        Slot(queue: type), [PendingChild(execution: .init(workflowID: "of-" + type))]
                    )
                })
            store.start(
                ListedRun(id: "of-" + type, type: other) { $0.slot = Slot(queue: other, waitingMilliseconds: 1_000) })
        }
        store.limit(["A", "B"], perKey: 2)
        XCTAssertEqual(try store.reasons(), [], "the other slots may become free")
        store.limit(["A", "B"], perKey: 1)
        XCTAssertEqual(try store.reasons(), ["1 limit", "1 limit", "1 deadlock", "1 deadlock"])
        XCTAssertFalse(try store.problems().contains { $0.remedy.hasPrefix("Wait,") })
        store.change(1) { $0.shape = { $0.slot = Slot(queue: "B", key: "other", waitingMilliseconds: 1_000) } }
        XCTAssertEqual(try store.reasons(), [], "one child waits for another key, and its end frees all")
    }
}
