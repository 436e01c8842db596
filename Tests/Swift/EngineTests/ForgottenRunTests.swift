import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Below protocol level 7: starts whose workflow id may have had a run that the machine has forgotten.
final class ForgottenRunTests: XCTestCase {
    private let bench = Bench(level: 6)

    /// Run 1 has ended first, so that its end is the first to be forgotten.
    private func forget() {
        bench.machine.limits.endedCountMax = 1
        bench.start(requestID: "r")
        bench.terminate()
        bench.now += 61_000
        bench.start("other", requestID: "s")
        XCTAssertEqual(bench.machine.newestForgotten, 0)
        bench.apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "other")))))
        XCTAssertEqual(bench.machine.newestForgotten, 1)
        XCTAssertNil(bench.machine.run(workflowID: "w"))
    }

    private func start(
        _ policy: Temporal.WorkflowIdReusePolicy, _ former: FormerRun?, requestID: String = "other request"
    ) -> ExecutionResult {
        var request = bench.request
        request.workflowID = "w"
        request.workflowIDReusePolicy = policy
        request.requestID = requestID
        return bench.apply(.start(.init(runID: "new", request: request, former: former)))
    }

    func test_theProposerHasToKnowWhatWasForgotten() {
        forget()
        let former = FormerRun(knownIndex: 1, run: 1, status: .terminated, runID: "run-1", requestID: "r")
        XCTAssertEqual(start(.rejectDuplicate, nil), .refused(.outdated))
        var old = former
        old.knownIndex = 0
        XCTAssertEqual(start(.rejectDuplicate, old), .refused(.outdated))
        XCTAssertEqual(
            start(.rejectDuplicate, former),
            .refused(.alreadyEnded(workflowID: "w", runID: "run-1", startRequestID: "r")))
        XCTAssertEqual(
            start(.rejectDuplicate, former, requestID: "r"), .started(1, runID: "run-1", isNew: true),
            "a repeated request has the answer of the first one")
        XCTAssertNil(bench.machine.run(workflowID: "w"))
        guard case .started(_, "new", true, _) = start(.allowDuplicateFailedOnly, former) else {
            return XCTFail("it was terminated")
        }
    }

    func test_anIDWithoutARunIsFree() {
        forget()
        guard case .started(_, "new", true, _) = start(.rejectDuplicate, FormerRun(knownIndex: 9)) else {
            return XCTFail("there was none")
        }
    }

    func test_otherPoliciesDoNotAsk() {
        forget()
        guard case .started(_, "new", true, _) = start(.allowDuplicate, nil) else { return XCTFail("it may") }
    }

    func test_aSharedRequestIDMeansTheSameAfterAReload() throws {
        for id in ["stays", "w"] {
            bench.request.workflowID = id
            bench.apply(
                .start(.init(runID: id, request: bench.request, function: .init(version: 1, owner: 1, epoch: 1))))
        }
        bench.machine.limits.endedCountMax = 1
        bench.terminate()
        bench.now += 61_000
        bench.start(requestID: "other")
        bench.terminate()
        XCTAssertEqual(bench.machine.newestForgotten, 2)
        let reloaded = try bench.machine.reloaded()
        let name = RunName.request(0, UTF8Key("r"))
        XCTAssertEqual(reloaded.lookUp(name)?.id, bench.machine.lookUp(name)?.id)
    }

    func test_level7FindsForgottenRunsAgain() {
        forget()
        bench.apply(.raiseLevel(.init(level: 7)))
        guard case .refused(.alreadyEnded(_, "run-1", _, _)) = start(.rejectDuplicate, nil) else {
            return XCTFail("the id has had a run")
        }
    }
}
