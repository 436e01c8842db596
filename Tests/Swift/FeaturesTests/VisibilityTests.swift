import RaftoralBase
import RaftoralEngine
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralFeatures

final class VisibilityTests: XCTestCase {
    func test_aSearchAttributeKeepsItsTypeUntilItIsRemoved() throws {
        let engine = ExecutionMachine(group: 1)
        engine.begin(level: Version.protocolLevel, requestKey: SipKey(low: 1, high: 2), at: 0)
        engine.components = [Visibility(nil, in: engine)]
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
