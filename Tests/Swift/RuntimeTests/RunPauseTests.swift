import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

extension TestCluster {
    fileprivate func pause() {
        XCTAssertEqual(execute(.pause(request: .init(workflowID: "w"))), .done)
        run()
    }

    fileprivate func unpause() {
        XCTAssertEqual(execute(.unpause(request: .init(workflowID: "w"))), .done)
        run()
    }
}

final class RunPauseTests: XCTestCase {
    private let ledger = Ledger()

    private var approval: Strict {
        Strict { [ledger] context in
            let number = try await context.next(WorkflowSignal<Int>("go"))
            try await context.step("charge") { ledger.record("charge") }
            return number
        }
    }

    func test_aPauseOutlastsSnapshotsRestartsAndOwners() throws {
        let (cluster, run) = try TestCluster.running(approval)
        cluster.pause()
        cluster.signal("go", "5")
        cluster.run()
        cluster[1].machine = try cluster[1].machine.reloaded()
        cluster[1].runtime?.replace(EngineRuns(cluster[1].machine))
        cluster.run()
        try cluster.restartOwner(of: run)
        try cluster.changeOwner(run, to: 2)
        cluster.run()
        XCTAssertEqual(ledger.all, [])
        XCTAssertEqual(cluster[1].machine.run(run.index)?.wait(awaitedMessage: nil)?.kind, .workflowPaused)
        cluster.unpause()
        XCTAssertEqual(try cluster.outcome(run), "completed 5")
        XCTAssertEqual(ledger.all, ["charge"])
    }

    func test_aRetryWaitsWithoutASlot_andKeepsItsNumber() throws {
        var limits = WorkflowLimits()
        limits.executingRunCountMax = 1
        let code = Strict { [ledger] context in
            try await context.step("charge") { try ledger.attempt(context.workflowID, $0) }
        }
        let (cluster, _) = try TestCluster.running(code, limits: limits, until: 0)
        cluster.pause()
        XCTAssertEqual(cluster[1].runtime?.isAtRest, true)
        ledger.record("repaired")
        _ = try cluster.startRun("code", id: "other")
        cluster.run()
        cluster.unpause()
        XCTAssertEqual(ledger.all, ["w 1", "repaired", "other 1", "w 2"])
    }

    func test_anAttemptThatWaitsForAThreadDoesNotBegin() throws {
        let threads = TestLoop()
        let (cluster, _) = try TestCluster.running(approval, threads: threads)
        cluster.signal("go", "5")
        cluster.run()
        cluster.pause()
        threads.run()
        cluster.run()
        XCTAssertEqual(ledger.all, [])
        cluster.unpause()
        threads.run()
        cluster.run()
        XCTAssertEqual(ledger.all, ["charge"])
    }

    func test_anEndInFlightWaits_andIsNotProposedAgainDuringThePause() throws {
        let cluster = TestCluster(registry: .of(isStrict: true) { _ in 1 })
        let run = try cluster.startRun("code")
        cluster.loop.run()
        cluster.pause()
        XCTAssertEqual(try cluster.outcome(run), "running ")
        XCTAssertEqual(cluster.log.count, 2)
        cluster.unpause()
        XCTAssertEqual(try cluster.outcome(run), "completed 1")
    }

    func test_aParkedRunSeesItsCancellationAfterThePause() throws {
        let (cluster, run) = try TestCluster.running(approval)
        cluster.pause()
        XCTAssertEqual(cluster[1].runtime?.release(run), true)
        cluster.cancel()
        cluster.run()
        XCTAssertEqual(try cluster.run(run).status, .running)
        cluster.unpause()
        XCTAssertEqual(try cluster.run(run).status, .cancelled)
    }

    func test_theRunOfAResetIsNotPaused_althoughItsHistoryHasThePause() throws {
        let cluster = TestCluster(registry: .of(isStrict: true, approval.code))
        _ = try cluster.startRun("code")
        cluster.loop.run()
        cluster.pause()
        cluster.signal("go", "5")
        let next = try cluster.reset(before: 3)
        cluster.run()
        XCTAssertTrue(cluster.events(of: next).contains(.workflowExecutionPaused))
        XCTAssertEqual(try cluster.outcome(next), "completed 5")
    }

    func test_belowLevel10APauseIsRefused() throws {
        let (cluster, _) = try TestCluster.running(approval, level: 9)
        XCTAssertTrue("\(cluster.execute(.pause(request: .init(workflowID: "w"))))".contains("upgrade all nodes"))
    }
}
