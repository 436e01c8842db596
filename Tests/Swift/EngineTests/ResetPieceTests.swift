import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

final class ResetPieceTests: XCTestCase {
    private let bench = Bench(level: 6)
    /// Of the run of `w`, which the machine has forgotten.
    private var bytes: [UInt8] = []

    override func setUp() {
        bench.machine.limits.endedCountMax = 1
        bench.start()
        bench.complete(bench.take())
        bench.signal("s")
        bench.terminate()
        bytes = ForgottenRuns(runs: [ForgottenRun(base: bench.run)]).encoded()
        bench.now += 61_000
        bench.start("other")
        bench.complete(bench.take("other"), .done)
    }

    @discardableResult
    private func send(_ piece: ArraySlice<UInt8>, for runID: String = "new") -> ExecutionResult {
        bench.apply(.resetPiece(.init(runID: runID, offset: UInt64(piece.startIndex), content: Array(piece))))
    }

    @discardableResult
    private func reset() -> ExecutionResult {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: 4)
        return bench.apply(.reset(.init(runID: "new", request: request, pieceByteCount: UInt64(bytes.count))))
    }

    func test_piecesTakeEffectWithTheirReset() {
        send(bytes[..<50])
        bench.now += ResetPieces.idleTimeoutMilliseconds
        send([1, 2, 3], for: "another")
        send(bytes[50...])
        bench.now += ResetPieces.idleTimeoutMilliseconds
        XCTAssertNil(bench.machine.run(workflowID: "w"))
        reset()
        XCTAssertEqual(
            bench.events.suffix(3), ["workflowTaskFailed", "workflowExecutionSignaled", "workflowTaskScheduled"])
        XCTAssertEqual(bench.machine.resetPieces.all.map(\.runID), ["another"])
    }

    func test_gapsAndRepetitionsAreRefused() {
        send(bytes[..<50])
        XCTAssertEqual(send(bytes[..<50]), .refused(.outdated))
        XCTAssertEqual(send(bytes[51...]), .refused(.outdated))
        XCTAssertEqual(reset(), .refused(.outdated))
        XCTAssertEqual(bench.machine.resetPieces.all, [])
    }

    func test_piecesOfALostProposerAreDropped() {
        send(bytes[...])
        bench.now += ResetPieces.idleTimeoutMilliseconds + 1
        bench.start("third")
        XCTAssertEqual(bench.machine.resetPieces.all, [])
        XCTAssertEqual(reset(), .refused(.outdated))
    }

    func test_aResetWithoutRoomGivesWay() {
        send(bytes[..<50])
        XCTAssertEqual(send(ArraySlice(repeating: 0, count: ResetPieces.byteCountMax - 50), for: "large"), .done)
        XCTAssertEqual(send(bytes[50..<51]), .refused(.tooManyResets))
        XCTAssertEqual(bench.machine.resetPieces.all.map(\.runID), ["large"])
    }

    func test_successorsTravelWithoutWhatIsNotAppliedAgain() {
        bench.start(requestID: "chain")
        var chain = [bench.run]
        for name in ["first", "second"] {
            bench.now += 1_000
            bench.complete(bench.take(), .continued)
            bench.signal(name)
            chain.append(bench.run)
        }
        bench.terminate()
        bench.now += 61_000
        bench.start("last")
        bench.complete(bench.take("last"), .done)
        XCTAssertNil(bench.machine.run(workflowID: "w"))
        let successors = chain.dropFirst().map { ForgottenRun(successor: $0, for: .init()) }
        let bare = ForgottenRun(successor: chain[1], for: .init(resetReapplyExcludeTypes: [.signal]))
        XCTAssertEqual(EventLog(bare.history)?.count, 1)
        XCTAssertEqual(successors.map { EventLog($0.history)?.count }, [2, 2])
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: chain[0].execution, workflowTaskFinishEventID: 4)
        bench.apply(
            .reset(.init(runID: "new", request: request, forgotten: [ForgottenRun(base: chain[0])] + successors)))
        XCTAssertEqual(bench.events.count { $0 == "workflowExecutionSignaled" }, 2)
    }
}
