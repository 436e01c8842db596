import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

extension TestCluster {
    /// With a run that has begun at this protocol level, in a cluster that has reached the newest one since.
    static func upgraded(_ workflow: some Workflow, from level: UInt32) throws -> (TestCluster, RunID) {
        let (cluster, run) = try running(workflow, level: level, until: 0)
        for node in cluster.nodes {
            node.machine.begin(level: Version.protocolLevel, requestKey: SipKey(low: 1, high: 2), at: 0)
        }
        cluster.run()
        return (cluster, run)
    }

    fileprivate func commit(_ count: Int) {
        for _ in 0..<count where loop.run() { _ = commitOne() }
        loop.run()
    }

    fileprivate func deploy(_ workflow: Strict, for run: RunID) throws {
        try deploy(.of(isStrict: true, workflow.code), for: run)
    }
}

final class ChangedValidatorTests: XCTestCase {
    private static let withdraw = UpdateDefinition<Int, Int>("withdraw")

    /// Returns the amount of its one withdrawal. Without a limit it has no validator.
    private func account(limit: Int?, _ ledger: Ledger) -> Strict {
        Strict { context in
            var paid = 0
            func handle(_ amount: Int) async throws -> Int {
                paid = amount
                try await context.step("debit") { ledger.record("\($0)") }
                try await context.sleep(for: .seconds(1))
                return amount
            }
            if let limit {
                try await context.answer(Self.withdraw, handle) { if $0 > limit { throw Declined() } }
            } else {
                try await context.answer(Self.withdraw, handle)
            }
            return paid
        }
    }

    func test_anUpdateWhoseHandlerHasActedStaysAccepted() throws {
        let histories: [[Int?]] = [
            [9, 9, 1], [9, 1, 9], [9, nil, 1], [9, 9, nil], [nil, 1, 1], [nil, 9, 1], [1, 9, 1],
        ]
        for level: UInt32 in [9, 10] {
            for limits in histories {
                for crashes in 0..<15 {
                    let ledger = Ledger()
                    let (cluster, run) = try TestCluster.upgraded(account(limit: limits[0], ledger), from: level)
                    cluster.update("withdraw", "5")
                    for (count, limit) in zip([crashes / 3, crashes % 3], limits.dropFirst()) {
                        cluster.commit(count)
                        try cluster.deploy(account(limit: limit, ledger), for: run)
                    }
                    cluster.run()
                    let title = "level \(level), limits \(limits), crashes \(crashes)"
                    XCTAssertEqual(try cluster.run(run).stalled, "", title)
                    XCTAssertEqual(try cluster.outcome(run), ledger.all.isEmpty ? "running " : "completed 5", title)
                    XCTAssertLessThanOrEqual(Set(ledger.all).count, 1, title)
                    XCTAssertEqual(try cluster.verdict(on: run, with: cluster.registry), .same, title)
                }
            }
        }
    }

    func test_aCrashLetsNoInvalidUpdatePass() throws {
        for level: UInt32 in [9, 10] {
            for count in 0...3 {
                let ledger = Ledger()
                let code = account(limit: 1, ledger).code
                let late = Strict { try await $0.next(WorkflowSignal<Int>("go")) + code($0) }
                let (cluster, run) = try TestCluster.upgraded(late, from: level)
                cluster.update("withdraw", "5")
                cluster.signal("go", "0")
                cluster.commit(count)
                try cluster.deploy(late, for: run)
                cluster.run()
                XCTAssertEqual(ledger.all, [])
                XCTAssertEqual(try cluster.run(run).answer(toUpdateAt: 1)?.failure, "Declined()")
            }
        }
    }

    func test_anAddedValidatorJudgesTheUpdatesAfterItsDeploy() throws {
        for level: UInt32 in [9, 10] {
            let (cluster, run) = try TestCluster.upgraded(account(limit: nil, Ledger()), from: level)
            try cluster.deploy(account(limit: 1, Ledger()), for: run)
            cluster.run()
            for amount in ["5", "1"] { cluster.update("withdraw", amount) }
            cluster.run()
            XCTAssertEqual(try cluster.outcome(run), "completed 1")
        }
    }

    func test_nothingBuildsOnARejectionThatIsLost() throws {
        let ledger = Ledger()
        func tellers(limit: Int) -> Strict {
            Strict { context in
                _ = try await context.next(WorkflowSignal<Int>("go"))
                let taken = Ledger()
                @Sendable func serve() async throws {
                    try await context.answer(Self.withdraw) { amount in
                        taken.record("all")
                        try await context.step("debit", id: amount) { ledger.record("\(amount)") }
                        return amount
                    } validator: {
                        if $0 > limit || !taken.all.isEmpty { throw Declined() }
                    }
                }
                async let first: Void = serve()
                async let second: Void = serve()
                _ = try await (first, second)
                return 0
            }
        }
        let (cluster, run) = try TestCluster.running(tellers(limit: 6))
        for amount in ["7", "6"] { cluster.update("withdraw", amount) }
        cluster.signal("go", "0")
        cluster.fault = {
            if case .checkpoint(let answer) = $0, !answer.failure.isEmpty { .outcomeUnknown("lost") } else { nil }
        }
        cluster.run(until: .seconds(1))
        cluster.fault = nil
        try cluster.deploy(tellers(limit: 9), for: run)
        cluster.run()
        XCTAssertEqual(ledger.all, ["7"])
        XCTAssertEqual(try cluster.run(run).stalled, "")
    }

    func test_codeThatStallsAcceptsNothing() throws {
        let ledger = Ledger()
        func code(limit: Int, step: String) -> Strict {
            Strict { [serve = account(limit: limit, ledger).code] context in
                async let paid = serve(context)
                async let other: Void = context.step(step) {}
                return try await (paid, other).0
            }
        }
        let cluster = TestCluster(registry: .of(isStrict: true, code(limit: 1, step: "old").code))
        let run = try cluster.startRun("code")
        cluster.update("withdraw", "5")
        cluster.commit(2)
        XCTAssertEqual(try cluster.run(run).records.map(\.key), ["withdraw"])
        XCTAssertEqual(try cluster.run(run).openSteps.values.map(\.name), ["old"])
        for (limit, step) in [(9, "new"), (1, "old")] {
            try cluster.deploy(code(limit: limit, step: step), for: run)
            cluster.run()
            XCTAssertEqual(try cluster.run(run).stalled.isEmpty, step == "old")
        }
        XCTAssertEqual(ledger.all, [])
    }
}
