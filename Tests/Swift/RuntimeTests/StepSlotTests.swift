import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

final class StepSlotTests: XCTestCase {
    func testARunThatIsUnpausedUsesNoSlotThatItsOwnerIsGivingBack() throws {
        let (ledger, mail) = (Ledger(), StepQueue("mail", limit: 1))
        var registry = WorkflowRegistry()
        registry.declare(mail)
        registry.register("send") { (context, _: Int) in
            try await context.step("send", queue: mail) { ledger.record("sent") }
        }
        let cluster = TestCluster(nodeCount: 1, registry: registry)
        let id = try cluster.startRun("send", "1")
        var isGranted: Bool { (try? cluster.run(id))?.openSteps.values.first?.slot?.isGranted == true }
        cluster.run { !isGranted }
        cluster.crash(1)
        let pause = Temporal.PauseWorkflowExecutionRequest(namespace: "default", workflowID: "w")
        XCTAssertEqual(cluster.execute(.pause(request: pause)), .done)
        cluster.startRuntime(of: cluster[1])
        cluster[1].runtime?.resume()
        cluster.loop.run()
        XCTAssertTrue(isGranted && cluster.inbox.count == 1, "the owner is giving the slot back")
        let unpause = Temporal.UnpauseWorkflowExecutionRequest(namespace: "default", workflowID: "w")
        XCTAssertEqual(cluster.execute(.unpause(request: unpause)), .done)
        cluster.loop.run()
        XCTAssertTrue(cluster.commitOne())
        cluster.loop.run()
        XCTAssertFalse(isGranted)
        XCTAssertEqual(ledger.all, [])
        cluster.run()
        XCTAssertEqual(ledger.all, ["sent"])
        XCTAssertEqual(try cluster.outcome(id), "completed null")
    }
}
