import RaftoralBase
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
}
