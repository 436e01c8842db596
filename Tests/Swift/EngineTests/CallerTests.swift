import RaftoralBase
import XCTest

@testable import RaftoralEngine

final class CallerTests: XCTestCase {
    /// The signals wait for the end of a task, and the second has no caller.
    private func callers(level: UInt32) -> [[UInt8]?] {
        let bench = Bench(level: level)
        bench.principal = [1]
        bench.start()
        let task = bench.take()
        bench.principal = [2]
        bench.signal("named")
        bench.principal = []
        bench.signal("anonymous")
        bench.principal = [3]
        bench.complete(task)
        return (1...bench.run.history.count).map { bench.run.history.event($0)?.principal }
    }

    func test_aBufferedEventKeepsItsOwnCaller() {
        XCTAssertEqual(callers(level: Version.correctionsLevel), [[1], [1], [3], [3], [2], [], [3]])
    }

    func test_belowLevel8NoEventHasACaller() {
        XCTAssertEqual(callers(level: Version.rulesLevel), Array(repeating: [], count: 7))
    }
}
