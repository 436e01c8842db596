import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralRuntime

/// Code that changes while runs are under way.
final class PatchTests: XCTestCase {
    private enum Code { case old, patched, deprecated, new }

    private let ledger = Ledger()

    /// Sleeps, checks in the new code, charges, and sleeps again. The ledger gets the positions of the tokens.
    private func registry(_ code: Code) -> WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("order") { [ledger] (context, _: Int?) in
            try await context.sleep(for: .seconds(10))
            if code == .deprecated { try context.deprecatePatch("check") }
            let checks = try code == .patched ? context.patched("check") : code != .old
            if checks { try await context.step("check") { ledger.record("check") } }
            try await context.step("charge") { ledger.record("charge \(StepAttempt.current?.position ?? 0)") }
            try await context.sleep(for: .seconds(10))
            return try code == .patched ? context.patched("check") : checks
        }
        return registry
    }

    private func deploy(_ registry: WorkflowRegistry, to cluster: TestCluster, _ run: RunID) throws {
        cluster.crash(1)
        cluster.inbox = []
        cluster.registry = registry
        try cluster.restart(1)
        try cluster.changeOwner(run, to: 1)
    }

    private func outcome(from old: Code, to new: Code, at seconds: UInt64) throws -> String {
        let cluster = TestCluster(nodeCount: 1, registry: registry(old))
        let run = try cluster.startRun("order")
        cluster.run(until: .seconds(seconds))
        try deploy(registry(new), to: cluster, run)
        cluster.run()
        return try cluster.run(run).stalled.isEmpty ? cluster.outcome(run) : "stalls"
    }

    func testARunTakesThePatchUnlessItHasPassedThePlace() throws {
        XCTAssertEqual(try outcome(from: .old, to: .patched, at: 5), "completed true")
        XCTAssertEqual(try outcome(from: .old, to: .patched, at: 15), "completed false")
        XCTAssertEqual(try outcome(from: .patched, to: .patched, at: 15), "completed true")
        XCTAssertEqual(ledger.all, ["check", "charge 3", "charge 1", "check", "charge 3"])
    }

    func testAPatchIsRemovedInTwoDeployments() throws {
        XCTAssertEqual(try outcome(from: .patched, to: .deprecated, at: 15), "completed true")
        XCTAssertEqual(try outcome(from: .deprecated, to: .patched, at: 15), "completed true")
        XCTAssertEqual(try outcome(from: .deprecated, to: .new, at: 15), "completed true")
        XCTAssertEqual(try outcome(from: .new, to: .deprecated, at: 15), "completed true")
        XCTAssertEqual(ledger.count("check"), 4)
        XCTAssertEqual(try outcome(from: .old, to: .deprecated, at: 15), "stalls")
        XCTAssertEqual(try outcome(from: .patched, to: .new, at: 15), "stalls")
    }

    func testAStepThatTheOldCodeHasBegunKeepsItsToken() throws {
        for level in [Version.contractLevel, Version.protocolLevel] {
            let cluster = TestCluster(nodeCount: 1, registry: registry(.old), level: level)
            let run = try cluster.startRun("order")
            cluster.fault = {
                if case .checkpoint(let step) = $0, step.announcement == 0 { .overloaded("lost") } else { nil }
            }
            cluster.run(until: .seconds(15))
            cluster.fault = nil
            try deploy(registry(.patched), to: cluster, run)
            cluster.run()
            XCTAssertEqual(try cluster.outcome(run), "completed false")
        }
        XCTAssertEqual(ledger.all, Array(repeating: "charge 1", count: 4))
    }

    func testARunThatReachesThePlaceWhileItsOwnerIsDownTakesThePatch() throws {
        let cluster = TestCluster(nodeCount: 1, registry: registry(.patched))
        let run = try cluster.startRun("order")
        cluster.run(until: .seconds(5))
        cluster.crash(1)
        cluster.run(until: .seconds(15))
        XCTAssertEqual(try cluster.verdict(on: run, with: registry(.patched)), .same)
        try deploy(registry(.patched), to: cluster, run)
        cluster.run()
        XCTAssertEqual(try cluster.outcome(run), "completed true")
        XCTAssertEqual(ledger.all, ["check", "charge 3"])
    }

    func testARunThatWakesAfterTheDeploymentTakesThePatch() throws {
        let cluster = TestCluster(nodeCount: 1, registry: registry(.old))
        let (parked, unclaimed) = (try cluster.startRun("order", id: "a"), try cluster.startRun("order", id: "b"))
        cluster.run(until: .seconds(5))
        try deploy(registry(.patched), to: cluster, parked)
        let deployment = cluster.index
        cluster.run(until: .seconds(5))
        XCTAssertEqual(cluster[1].runtime?.release(parked), true)
        cluster.run(until: .seconds(15))
        cluster[1].runtime?.willClaim(unclaimed, executedThrough: deployment)
        try cluster.changeOwner(unclaimed, to: 1)
        cluster.run()
        XCTAssertEqual(try [parked, unclaimed].map(cluster.outcome), ["completed true", "completed true"])
    }

    func testNothingBehindAMarkerHappensBeforeItIsRecorded() throws {
        var registry = WorkflowRegistry()
        registry.register("both") { [ledger] (context, _: Int?) in
            let answers = [try context.patched("a"), try context.patched("b")]
            async let pause: Void = context.sleep(for: .seconds(1))
            try await context.step("step") { ledger.record("step") }
            try await pause
            return answers
        }
        for lost in ["raftoral/patch/a", "raftoral/patch/b"] {
            let cluster = TestCluster(nodeCount: 1, registry: registry)
            let run = try cluster.startRun("both")
            let stepCount = ledger.count("step")
            cluster.fault = {
                if case .checkpoint(let marker) = $0, marker.key == lost { .overloaded("lost") } else { nil }
            }
            cluster.run(until: .seconds(5))
            XCTAssertEqual(try cluster.run(run).records.map(\.key), lost.hasSuffix("a") ? [] : ["raftoral/patch/a"])
            XCTAssertEqual(ledger.count("step"), stepCount)
            cluster.fault = nil
            cluster.run(until: .seconds(60))
            XCTAssertEqual(try cluster.outcome(run), "completed [true,true]")
        }
    }

    func testTheReplayCheckKnowsPatches() throws {
        func check(_ recorded: Code, with code: Code, at seconds: UInt64) throws -> Bool {
            let cluster = TestCluster(nodeCount: 1, registry: registry(recorded))
            let id = try cluster.startRun("order")
            cluster.run(until: .seconds(seconds))
            return try cluster.verdict(on: id, with: registry(code)) == .same
        }
        for seconds: UInt64 in [15, 25] {
            XCTAssertTrue(try check(.old, with: .patched, at: seconds))
            XCTAssertTrue(try check(.patched, with: .patched, at: seconds))
            XCTAssertTrue(try check(.patched, with: .deprecated, at: seconds))
            XCTAssertTrue(try check(.deprecated, with: .new, at: seconds))
            XCTAssertFalse(try check(.old, with: .deprecated, at: seconds))
            XCTAssertFalse(try check(.patched, with: .new, at: seconds))
        }
    }
}
