import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

final class ValidatorTests: XCTestCase {
    private static let withdraw = UpdateDefinition<Int, Int>("withdraw")

    /// Returns what 2 withdrawals leave of 10.
    private func account(overdraft: Int = 0) -> Strict {
        Strict { context in
            var balance = 10
            for _ in 1...2 {
                try await context.answer(Self.withdraw) {
                    balance -= $0
                    return balance
                } validator: {
                    if $0 > balance + overdraft { throw Declined() }
                }
            }
            return balance
        }
    }

    private func withdraw(_ amounts: Int..., in cluster: TestCluster) {
        for amount in amounts { cluster.update("withdraw", "\(amount)") }
        cluster.run()
    }

    func test_rejectionsLeaveNothing_andTheWaitingUpdatesAreBounded() throws {
        let (cluster, run) = try TestCluster.running(account())
        let events = cluster.events(of: run)
        let results = (11...30).map { cluster.update("withdraw", "\($0)") }
        XCTAssertEqual(results.count { $0 == .updating(run.index) }, UpdatePart.openUpdateCountMax)
        cluster.run()
        XCTAssertEqual(cluster.events(of: run), events)
        XCTAssertEqual(cluster[1].machine.run(run.index)?.updates.all.count, 0)
        cluster.expectEqualReplicas()
    }

    func test_twoUpdatesCannotBothPassOnTheSameState_andAnswersOutlastTheirValidator() throws {
        for level: UInt32 in [9, 10] {
            let (cluster, run) = try TestCluster.upgraded(account(), from: level)
            withdraw(7, 6, in: cluster)
            for overdraft in [-100, 100] {
                try cluster.deploy(.of(isStrict: true, account(overdraft: overdraft).code), for: run)
                cluster.run()
                XCTAssertEqual(try cluster.run(run).stalled, "")
            }
            withdraw(1, in: cluster)
            XCTAssertEqual(try cluster.outcome(run), "completed 2")
        }
    }

    func test_continueAsNewDoesNotOvertakeAnAnswer() throws {
        let code = Strict { [serve = account().code] context in
            async let _ = serve(context)
            _ = try await context.next(WorkflowSignal<Int>("go"))
            try await context.continueAsNew(input: 0)
        }
        for level: UInt32 in [9, 10] {
            let (cluster, run) = try TestCluster.upgraded(code, from: level)
            cluster.update("withdraw", "1")
            cluster.run { false }
            cluster.signal("go", "0")
            cluster.run()
            XCTAssertEqual(
                cluster.events(of: run).suffix(2),
                [.workflowExecutionUpdateCompleted, .workflowExecutionContinuedAsNew])
        }
    }

    func test_anUpdateWakesAParkedRun_andOutlastsItsOwner() throws {
        let (cluster, run) = try TestCluster.running(account())
        XCTAssertEqual(cluster[1].runtime?.release(run), true)
        cluster.execute(.park(run: run.index, eventCount: 2))
        cluster.update("withdraw", "11")
        cluster.execute(.park(run: run.index, eventCount: 2))
        XCTAssertEqual(cluster[1].machine.functionOwners, [1])
        cluster.run()
        XCTAssertEqual(try cluster.run(run).admittedUpdates.count, 0)
        cluster.crash(1)
        withdraw(12, 1, 2, in: cluster)
        try cluster.restartOwner(of: run)
        XCTAssertEqual(try cluster.outcome(run), "completed 7")
        XCTAssertEqual(cluster.events(of: run).count { $0 == .workflowExecutionUpdateAccepted }, 2)
    }

    func test_aLateVerdictDoesNotMeetTheNextUpdateOfItsID() throws {
        let (cluster, run) = try TestCluster.running(account())
        withdraw(11, in: cluster)
        let verdict = try XCTUnwrap(cluster.log.last?.0)
        cluster.update("withdraw", "11")
        XCTAssertEqual(cluster.apply(verdict), .alreadyRecorded)
        XCTAssertEqual(try cluster.run(run).admittedUpdates.count, 1)
    }

    func test_aResetTakesAWaitingUpdateAlong() throws {
        let (cluster, _) = try TestCluster.running(account())
        withdraw(1, in: cluster)
        cluster.update("withdraw", "2")
        let next = try cluster.reset(before: 2)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(next), "completed 7")
    }

    func test_afterContinueAsNewAWaitingUpdateCanGoToTheNextRun() throws {
        let (cluster, run) = try TestCluster.running(account())
        cluster.update("withdraw", "1")
        cluster.apply(.end(.init(run: run, epoch: 1, status: .completed, next: .init(type: "code", version: 1))))
        let engine = cluster[1].machine
        XCTAssertEqual(engine.run(run.index)?.updates.stage(ofUpdate: "1", engine.rules), .unseen)
        let next = RunID(group: 1, index: cluster.index)
        XCTAssertEqual(engine.run(next.index)?.updates.inherits(update: "1", engine.rules), false)
        withdraw(1, 2, in: cluster)
        XCTAssertEqual(try cluster.outcome(next), "completed 7")
    }
}
