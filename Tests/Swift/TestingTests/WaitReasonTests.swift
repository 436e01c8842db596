import Raftoral
import RaftoralMessages
import RaftoralNode
import RaftoralTesting
import XCTest

private struct BankDown: Error {}

private struct Payment: Workflow {
    static let receipt = Signal<String>("receipt")
    let repairs: Notes<Bool>

    func run(_ input: Int, _ context: Context<Self>) async throws -> String {
        try await context.step("charge", retry: .untilItSucceeds) { if repairs.all.isEmpty { throw BankDown() } }
        return try await context.next(Self.receipt)
    }
}

extension RunningNode {
    /// What the only run waits for.
    fileprivate func wait() async throws -> String {
        try await call { node throws(GRPCStatus) in
            let ids = try await node.listWorkflows(ListWorkflowsRequest()).workflows.map(\.runID.description)
            return try await node.call(GetWaitsRequest(runIDs: ids)).waits.map { "\($0.reason): \($0.summary)" }
                .joined()
        }
    }
}

final class WaitReasonTests: XCTestCase {
    func testAStepThatKeepsFailingIsReportedUntilItSucceeds() async throws {
        let repairs = Notes<Bool>()
        try await withTestCluster(Payment(repairs: repairs)) { node, time in
            let run = try await node.start(Payment.self, 1)
            try await time.advance(by: .seconds(600))
            expect(try await node.wait(), is: #"activityFails: Step charge keeps failing: BankDown "BankDown()""#)
            repairs.add(true)
            try await time.advance(by: .seconds(600))
            expect(try await node.wait(), is: "signal: signal receipt")
            try await run.send(Payment.receipt, "paid")
            expect(try await run.result(), is: "paid")
            expect(try await node.wait(), is: "")
        }
    }
}
