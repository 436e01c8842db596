import RaftoralBase
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

final class CallIdentityTests: XCTestCase {
    private static let go = WorkflowSignal<Int>("go")

    private func stall(_ workflow: some Workflow) throws -> String {
        let (cluster, id) = try TestCluster.running(workflow)
        return try cluster.run(id).stalled
    }

    /// Runs the old code for a second, and then the new one to its end.
    private func deploying(isStrict: Bool = true, _ old: @escaping Code, then new: @escaping Code) throws -> WorkflowRun
    {
        let cluster = TestCluster(registry: .of(isStrict: isStrict, old))
        let id = try cluster.startRun("code")
        cluster.run(until: .seconds(1))
        try cluster.deploy(.of(isStrict: true, new), for: id)
        cluster.run()
        return try cluster.run(id)
    }

    private static func paying(_ ids: [String?], _ ledger: Ledger = Ledger(), as name: String = "pay") -> Code {
        { context in
            for id in ids {
                let body: @Sendable (StepToken) async throws -> Void = {
                    ledger.record("\(id ?? "-") \($0)")
                    try await context.pause(for: .milliseconds(400))
                }
                if let id { try await context.step(name, id: id, body) } else { try await context.step(name, body) }
            }
            return 0
        }
    }

    func test_ambiguousCallsStallBeforeTheyAct() throws {
        let long = String(repeating: "x", count: Call.callIDByteCountMax)
        for ids in [["a", "a"], ["a", nil], [nil, "a"], [long + "1", long + "1"]] {
            let ledger = Ledger()
            XCTAssertEqual(StallCause(reason: try stall(Lenient(code: Self.paying(ids, ledger)))), .ambiguousCall)
            XCTAssertEqual(ledger.all.count, 1)
        }
        XCTAssertEqual(try stall(Lenient(code: Self.paying([nil, nil]))), "")
        XCTAssertEqual(StallCause(reason: try stall(Strict(code: Self.paying([nil, nil])))), .ambiguousCall)
        XCTAssertNotEqual(try stall(Strict { try await $0.randomNumber() == $0.randomNumber() ? 0 : 1 }), "")
        XCTAssertEqual(try stall(Strict { try await $0.randomNumber(id: 1) == $0.randomNumber(id: 2) ? 0 : 1 }), "")
    }

    func test_anyTextIsAnIDAndIsFoundInAnyOrder() throws {
        let long = String(repeating: "é", count: 5_000)
        let ids = ["", "a\0b", "a\0c", long + "1", long + "2", "1-2/3", "\u{301}"]
        for start in ids.indices {
            let ledger = Ledger()
            let first = Array(ids[start...] + ids[..<start])
            let reversed: Code = { context in
                context.allowNewOrder()
                return try await Self.paying(ids.reversed(), ledger)(context)
            }
            XCTAssertEqual(try deploying(Self.paying(first, ledger), then: reversed).status, .completed)
            XCTAssertEqual([ledger.all.count, Set(ledger.all).count], [ids.count + 1, ids.count])
        }
    }

    func test_inAStrictRunChangedIDsAndNamesStallWithoutAnEffect() throws {
        let ledger = Ledger()
        for (old, new) in [([nil], ["a"]), (["a"], [nil])] as [([String?], [String?])] {
            let waiting: Code = { try await Self.paying(old)($0) + $0.next(Self.go) }
            XCTAssertNotEqual(try deploying(waiting, then: Self.paying(new, ledger)).stalled, "")
        }
        let ids = ["a", "b", "c"]
        XCTAssertNotEqual(try deploying(Self.paying(ids), then: Self.paying(ids, ledger, as: "bill")).stalled, "")
        XCTAssertEqual(ledger.all, [])
    }

    func test_aRemovedStepWithAnIDStallsBeforeAnyLaterOneActs() throws {
        let ledger = Ledger()
        let run = try deploying(
            { try await Self.paying(["x"], as: "extra")($0) + Self.paying(["a", "b"])($0) },
            then: Self.paying(["a", "b"], ledger))
        XCTAssertNotEqual(run.stalled, "")
        XCTAssertEqual(ledger.all, [])
    }

    func test_aRunKeepsItsStrictness() throws {
        let code = Self.paying([nil, nil, nil, nil])
        XCTAssertEqual(try deploying(isStrict: false, code, then: code).status, .completed)
    }

    func test_noValueReachesAnotherItemOfALoop() throws {
        let ledger = Ledger()
        func stamping(_ ids: [String], _ ledger: Ledger) -> Code {
            { context in
                context.allowNewOrder()
                for id in ids {
                    _ = try await context.now()
                    _ = try await Self.paying([id], ledger)(context)
                }
                return 0
            }
        }
        for order in [["b", "a", "c", "d"], ["d", "a", "b", "c"]] {
            let run = try deploying(stamping(["a", "b", "c", "d"], Ledger()), then: stamping(order, ledger))
            XCTAssertTrue(run.stalled.contains("sort the items of the loop"), run.stalled)
        }
        XCTAssertEqual(ledger.all, [])
    }

    func test_aStrictSleepOfAFormerRunKeepsItsDurationUntilTheCodeHasPassedIt() throws {
        func sleeping(_ milliseconds: Int...) -> Code {
            { context in
                for time in milliseconds { try await context.sleep(for: .milliseconds(time)) }
                return 0
            }
        }
        XCTAssertEqual(try deploying(sleeping(5, 8_000), then: sleeping(7, 8_000)).status, .completed)
        XCTAssertEqual(try deploying(isStrict: false, sleeping(8_000), then: sleeping(9_000)).status, .completed)
        let (cluster, id) = try TestCluster.running(
            DeclaredStrict(code: sleeping(8_000, 90_000)), level: Version.applicationsLevel, until: .seconds(1))
        // The second time, the timer has fired.
        for _ in 0..<2 {
            try cluster.deploy(.of(isStrict: true, sleeping(90_000)), for: id)
            cluster.run()
            XCTAssertTrue(try cluster.run(id).stalled.hasSuffix("began with 8000 ms, the code asks for 90000 ms"))
        }
    }

    func test_aResetKeepsTheKeysThatCompensationsNeed() throws {
        let ledger = Ledger()
        let (cluster, _) = try TestCluster.running(
            Strict { context in
                try await context.saga { saga in
                    try await saga.step("charge") {
                        ledger.record("\($0)")
                    } undo: { step, _ in
                        ledger.record(step.key)
                    }
                    try await context.step("mail") { ledger.record("\($0)") }
                    return try await context.next(Self.go)
                }
            })
        cluster.execute(
            .reset(
                .init(
                    runID: "00000000-0000-7000-8000-000000000000",
                    request: .init(workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: 3))))
        cluster.run()
        cluster.cancel()
        cluster.run()
        XCTAssertEqual(ledger.all.map(ledger.all.firstIndex), [0, 1, 2, 0])
    }

    func test_childrenWithOneIDAreRefusedBeforeAnyStarts() throws {
        let (cluster, id) = try TestCluster.running(
            Strict { try await $0.children(Lenient.self, [1, 2, 1]) { "\($0 ?? 0)" }.count })
        XCTAssertTrue(try cluster.outcome(id).hasPrefix(#"failed two children have the id "1""#))
        XCTAssertEqual(try cluster.run(id).records, [])
    }

    func test_twoTypesOfOneNameConflict() {
        var registry = WorkflowRegistry.of(isStrict: true) { _ in 0 }
        registry.register(Strict { _ in 1 })
        XCTAssertNil(registry.conflict)
        registry.register(Lenient { _ in 1 })
        XCTAssertNotNil(registry.conflict)
    }

    func test_theCatalogForgetsOnlyWhatNoNodeHas() {
        let cluster = TestCluster(nodeCount: 1, registry: WorkflowRegistry())
        let count = UInt32(CodeCatalog.rememberedCodeCountMax)
        for (versions, remembered) in [(1...count, Int(count)), (1...2, Int(count)), (count...count + 1, 2)] {
            cluster.execute(
                .announceCode(.init(owner: 1, workflows: versions.map { .init(type: "code", version: $0) })))
            XCTAssertEqual(cluster[1].machine.catalog.all.count, remembered)
        }
    }
}
