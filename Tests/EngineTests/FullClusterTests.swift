import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// A full cluster refuses new workflows, lets running ones end, and recovers by itself.
final class FullClusterTests: XCTestCase {
    private let bench = Bench()
    private var count = 0
    private let large = [UInt8](repeating: 1, count: 100_000)

    /// Starts are refused afterwards.
    override func setUp() {
        bench.machine.limits.stateByteCountMax = 2_000_000
        bench.start()
        bench.request.input = large
        while case .started = bench.start("w\(count)", requestID: "r\(count)") { count += 1 }
        bench.request.input = []
    }

    private func signal(_ id: String, _ input: [UInt8]) -> ExecutionResult {
        bench.apply(
            .signal(.init(request: .init(workflowExecution: .init(workflowID: id), signalName: "s", input: input))))
    }

    private func fillTheLastEighth() { while signal("w0", large) == .done {} }

    private func terminateAll() {
        for number in 0..<count {
            bench.apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "w\(number)")))))
        }
    }

    /// As a node does it.
    private func start(_ id: String, requestID: String, former: FormerRun = FormerRun()) -> ExecutionResult {
        var (request, former) = (bench.request, former)
        (request.workflowID, request.requestID, former.knownIndex) = (id, requestID, 1_000)
        return bench.apply(.start(.init(runID: "new-\(id)", request: request, former: former)))
    }

    func test_startsSucceedAsSoonAsWorkflowsHaveEnded() {
        terminateAll()
        bench.request.input = large
        for number in 0..<count {
            guard case .started = start("next\(number)", requestID: "") else { return XCTFail("start \(number)") }
        }
        XCTAssertLessThan(bench.machine.byteCount, bench.machine.limits.stateByteCountMax + 2 * large.count)
    }

    func test_theStartOfARunThatLeftMemoryEarlyIsNotRepeated() {
        fillTheLastEighth()
        terminateAll()
        XCTAssertNil(bench.machine.run(workflowID: "w0"))
        XCTAssertEqual(bench.start("w0", requestID: "r0"), .refused(.outdated), "the proposer has to look it up")
        let former = FormerRun(run: 2, status: .terminated, runID: "run-2", requestID: "r0")
        XCTAssertEqual(start("w0", requestID: "r0", former: former), .started(2, runID: "run-2", isNew: true))
        bench.now += 60_001
        guard case .started = bench.start("w0", requestID: "other") else { return XCTFail("lookups do not end") }
    }

    func test_theLeaderIsAskedForAnEntryWhenEndedRunsAreDueToLeave() throws {
        bench.machine.limits.endedByteCountMax = 300_000
        terminateAll()
        var due: Int64? { bench.machine.housekeepingMilliseconds }
        XCTAssertGreaterThan(try XCTUnwrap(due), bench.now + 60_000)
        bench.now = try XCTUnwrap(due)
        bench.apply(.advance(.init(run: 0)))
        XCTAssertLessThan(bench.machine.byteCount, 310_000)
        XCTAssertNil(due)
    }

    func test_everyRunHasAnAllowanceForSmallSignals() {
        fillTheLastEighth()
        var accepted = 0
        while signal("w1", [1]) == .done, accepted < 1_000 { accepted += 1 }
        XCTAssertEqual(accepted, 128)
        XCTAssertEqual(signal("w2", [1]), .done)
        guard case .refused(.exhausted) = signal("w2", large) else { return XCTFail("a large one is accepted") }
    }

    func test_theChildrenOfAParentStartOneAfterTheOther() {
        fillTheLastEighth()
        bench.complete(bench.take(), .startChild("a"), .startChild("b"))
        bench.pass(0)
        XCTAssertNotNil(bench.machine.run(workflowID: "a"))
        XCTAssertNil(bench.machine.run(workflowID: "b"))
        XCTAssertEqual(bench.machine.dueRuns(at: bench.now, limit: 10), [], "the leader does not spin")
        bench.complete(bench.take("a"), .done)
        XCTAssertNotNil(bench.machine.run(workflowID: "b"))
    }

    func test_aRunWithWaitingMessagesKeepsNoOtherRunInMemory() {
        let task = bench.take()
        bench.signal("s")
        bench.complete(task, .done)
        _ = bench.take()
        bench.complete(bench.take("w1"), .signal(to: "w"), .done)
        XCTAssertEqual(bench.run("w1").state.outbox.count, 1)
        fillTheLastEighth()
        terminateAll()
        XCTAssertNotNil(bench.machine.run(workflowID: "w1"))
        XCTAssertLessThan(bench.machine.byteCount, bench.machine.limits.stateByteCountMax)
    }
}
