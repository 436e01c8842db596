import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

final class VisibilityTests: XCTestCase {
    private let run = Temporal.WorkflowExecutionInfo(
        execution: .init(workflowID: "order-7", runID: "r"), type: .init(name: "Order"), status: .completed)

    func test_filtersSelectRuns() throws {
        for (filter, matches) in [
            ("", true), ("WorkflowType = 'Order'", true), ("WorkflowType != 'Order'", false),
            ("WorkflowId STARTS_WITH 'order-' AND ExecutionStatus = 'Running'", false),
            ("ExecutionStatus IN ('Running', 'Completed')", true), ("CloseTime IS NULL", true),
            ("WorkflowId = 'a' AND RunId = 'b' OR RunId = 'r'", true),
            ("WorkflowId = 'a' AND (RunId = 'b' OR RunId = 'r')", false),
        ] {
            XCTAssertEqual(try VisibilityFilter(filter).matches(run), matches, filter)
        }
    }

    func test_malformedAndEndlessFiltersAreRefused() {
        let deep = String(repeating: "(", count: 51) + "RunId = 'r'" + String(repeating: ")", count: 51)
        let long = [String](repeating: "RunId = 'r'", count: 2_000).joined(separator: " OR ")
        for filter in ["RunId =", "RunId = 'r' more", "(RunId = 'r'", "GROUP BY RunId", deep, long] {
            XCTAssertThrowsError(try VisibilityFilter(filter), "\(filter.prefix(40))")
        }
    }

    func test_aSearchAttributeKeepsItsTypeUntilItIsRemoved() throws {
        let engine = ExecutionMachine(group: 1)
        engine.begin(level: Version.protocolLevel, requestKey: SipKey(low: 1, high: 2), at: 0)
        engine.components = [try Visibility(nil, in: engine)]
        func apply(added: SearchAttributeTypes = [:], removed: [String] = []) -> Bool {
            let context = ApplyContext(group: 1, index: 1, timeMilliseconds: 1)
            return engine.apply(.searchAttributes(.init(added: added, removed: removed)), context).result == .done
        }
        XCTAssertTrue(apply(added: ["Shop": .keyword]))
        XCTAssertFalse(apply(added: ["Shop": .int]))
        XCTAssertTrue(apply(removed: ["Shop"]))
        XCTAssertTrue(apply(added: ["Shop": .int]))
        XCTAssertFalse(apply(added: Dictionary(uniqueKeysWithValues: (0..<1_000).map { ("a\($0)", .int) })))
        XCTAssertEqual(engine.searchAttributes, ["Shop": .int])
    }
}
