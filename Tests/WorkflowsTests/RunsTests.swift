import RaftoralBase
import RaftoralReactor
import RaftoralTransport
import XCTest

@testable import RaftoralWorkflows

final class RunsTests: XCTestCase {
    func test_readsOfTheStoreAreBoundedAlsoWhenTheirCallersHaveLeft() throws {
        let loop = try EventLoop()
        defer { loop.close() }
        var limits = Limits()
        limits.node.pendingReadCountMax = 2
        let group = TestGroup(loop, limits: limits)
        group.machine.engine.hasOlderRunsInStore = true
        let runs = Runs(group, group.machine)
        func refusals() -> [GRPCCode] {
            let call = TestCall()
            runs.find(.index(7), for: call) { _ in XCTFail("there is no such run") }
            call.cancel()
            return call.answers.map { if case .failure(let status) = $0 { status.code } else { .ok } }
        }
        XCTAssertEqual([refusals(), refusals(), refusals()], [[], [], [.resourceExhausted]])
        XCTAssertEqual(group.storeReads.count, 2)
        group.storeReads.removeFirst()()
        XCTAssertEqual(refusals(), [])
    }
}
