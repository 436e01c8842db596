import RaftoralEngineMessages
import XCTest

@testable import RaftoralWorkflows

final class ForeignHandOutsTests: XCTestCase {
    func test_theNewestAreKeptAndEachIsTakenOnce() {
        var handOuts = ForeignHandOuts()
        for number in 0...ForeignHandOuts.countMax {
            handOuts.add(TaskToken(scheduledEventID: Int64(number)), for: "\(number)")
        }
        XCTAssertEqual(handOuts.take(["0", "1", "9"]).map(\.scheduledEventID), [1, 9])
        XCTAssertEqual(handOuts.take(["1", "2"]).map(\.scheduledEventID), [2])
    }
}
