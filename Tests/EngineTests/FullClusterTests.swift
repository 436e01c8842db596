import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What the limits of the state refuse.
final class FullClusterTests: XCTestCase {
    private func startedCount(_ bench: Bench) -> Int {
        bench.machine.limits.stateByteCountMax = 2_000_000
        bench.request.input = [UInt8](repeating: 1, count: 100_000)
        return (0..<40).count { if case .started = bench.start("w\($0)", requestID: "r\($0)") { true } else { false } }
    }

    func test_theSizeOfRunsRefusesStartsOnlyBelowLevel7() {
        XCTAssertTrue((5..<20).contains(startedCount(Bench(level: 6))))
        XCTAssertEqual(startedCount(Bench()), 40)
    }

    func test_aFullClusterRecoversWhenItsLevelIsRaised() {
        let bench = Bench(level: 6)
        _ = startedCount(bench)
        guard case .refused(.exhausted) = bench.start("more") else { return XCTFail("it is full") }
        bench.apply(.raiseLevel(.init(level: 7)))
        guard case .started = bench.start("more") else { return XCTFail("runs do not count any more") }
    }

    func test_theLimitOfRunningWorkflowsRefusesNoChild() {
        let bench = Bench()
        bench.machine.limits.runningCountMax = 1
        bench.start()
        guard case .refused(.exhausted) = bench.start("other") else { return XCTFail("one is running") }
        bench.complete(bench.take(), .startChild("a"), .startChild("b"))
        bench.pass(0)
        XCTAssertEqual(bench.machine.runningCount, 3)
    }
}
