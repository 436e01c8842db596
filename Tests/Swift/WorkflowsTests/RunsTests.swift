import RaftoralBase
import RaftoralStorage
import RaftoralTransport
import XCTest

@testable import RaftoralWorkflows

final class RunsTests: XCTestCase {
    func test_readsOfTheStoreAreBoundedAlsoWhenTheirCallersHaveLeft() throws {
        let group = try makeGroup {
            $0.node.pendingReadCountMax = 2
            $0.workflow.cachedRunCountMax = 0
        }
        group.start("w")
        group.save()
        let runs = group.runs
        func refusals() -> [GRPCCode] {
            let call = TestCall()
            runs.find(.index(7), in: "", for: call) { _ in XCTFail("there is no such run") }
            call.cancel()
            return call.answers.map { if case .failure(let status) = $0 { status.code } else { .ok } }
        }
        XCTAssertEqual([refusals(), refusals(), refusals()], [[], [], [.resourceExhausted]])
        group.commit()
        XCTAssertEqual(refusals(), [])
    }

    /// The time of release 0.1.0 could go back.
    func test_theNewestRunOfAWorkflowNeedNotHaveEndedLast() throws {
        let group = try makeGroup { $0.workflow.cachedRunCountMax = 0 }
        for _ in 0..<2 {
            group.start("w")
            group.apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "w")))))
        }
        group.save()
        var batch = StateBatch(
            head: StateHead(metadata: .init(index: group.appliedIndex, term: 1, confState: .init()), digest: 0))
        batch.perform { database throws(StorageError) in
            try database.run("UPDATE run_states SET closed_ms = closed_ms + 1000 WHERE run = 1")
        }
        group.store.write(batch) { if case .failure(let error) = $0 { XCTFail("\(error)") } }
        group.commit()
        XCTAssertEqual(group.newest("w")?.id.index, 3)
    }
}
