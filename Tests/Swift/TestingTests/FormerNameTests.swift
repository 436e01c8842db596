import Raftoral
import RaftoralTesting
import XCTest

final class FormerNameTests: XCTestCase {
    private struct Purchase: Workflow {
        func run(_ cents: Int, _ context: Context<Self>) async throws -> Int { 0 }
    }

    private struct Sale: Workflow {
        static let formerNames = ["Purchase"]

        func run(_ cents: Int, _ context: Context<Self>) async throws -> Int { cents }
    }

    func testCallersOfBothNamesMeetTheSameRuns() async throws {
        try await withTestCluster(Sale()) { cluster, _ in
            let former = try await cluster.start(Purchase.self, 5, id: "old").result()
            let repeated = try await cluster.start(Sale.self, 5, id: "old").result()
            let fresh = try await cluster.start(Sale.self, 6, id: "new").result()
            XCTAssertEqual([former, repeated, fresh], [5, 5, 6])
            let count = try await cluster.workflows(of: Sale.self, status: .completed).count()
            let filteredCount = try await cluster.workflows(of: Sale.self, where: "WorkflowId = 'old'").count()
            XCTAssertEqual([count, filteredCount], [2, 1])
        }
    }
}
