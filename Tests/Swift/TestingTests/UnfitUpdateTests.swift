import Raftoral
import RaftoralTesting
import XCTest

private struct Doubler: Workflow {
    static let double = Update<Int, Int>("double")

    func run(_ unused: Int, _ context: Context<Self>) async throws -> Int {
        try await context.answer(Self.double) { 2 * $0 }
        return 0
    }
}

final class UnfitUpdateTests: XCTestCase {
    func testAnUnfitUpdateLeavesItsIDAndItsWait() async throws {
        try await withTestCluster(Doubler()) { cluster, time in
            _ = try await cluster.start(Doubler.self, 0, id: "doubler")
            try await time.advance(by: .seconds(1))
            func send(_ json: String) async throws -> UpdateWorkflowResponse {
                try await cluster.updateWorkflow(
                    UpdateWorkflowRequest(
                        workflowID: "doubler", name: "double", input: Payload(data: Array(json.utf8)), requestID: "once"
                    ))
            }
            expect(try await send("true").failure.contains("does not fit"), is: true)
            expect(try await send("4").result?.data, is: Array("8".utf8))
        }
    }
}
