import Raftoral
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTesting
import XCTest

private struct Checkout: Workflow {
    enum Failure: Error, Codable { case soldOut }

    func run(_ isOutage: Bool, _ context: Context<Self>) async throws {
        try await context.saga { saga in
            try await saga.step("charge") { _ in
            } undo: { _, _ in
            }
            do {
                if isOutage { try await context.child(Broken.self, (), id: "broken") }
                try await context.call(Wallet.add, key: "stock", -1)
            } catch { throw Failure.soldOut }
        }
    }
}

private struct Broken: Workflow {
    private struct Outage: Error {}

    func run(_: Void, _ context: Context<Self>) async throws { throw Outage() }
}

private struct Export: Workflow {
    func run(_ isForChild: Bool, _ context: Context<Self>) async throws {
        let text = String(repeating: "x", count: 2_200_000)
        if isForChild {
            try await context.child(Print.self, text, id: "print")
        } else {
            _ = try await context.step("export") { text }
        }
    }
}

private struct Print: Workflow {
    func run(_: String, _ context: Context<Self>) async throws {}
}

private struct Rollout: Workflow {
    static let go = Signal<Bool>("go")
    let isNew: Bool

    func run(_: Void, _ context: Context<Self>) async throws {
        if isNew, try context.patched("check") { try await context.step("check") {} }
        _ = try await context.next(Self.go)
    }
}

/// What operators are told about Swift runs.
final class AdviceTests: XCTestCase {
    func testAFailureAfterADeclaredOneOfACallIsOnPurpose() async throws {
        try await withTestCluster(Wallet(), Checkout(), Broken()) { cluster, _ in
            for isOutage in [false, true] {
                let run = try await cluster.start(Checkout.self, isOutage, id: "\(isOutage)")
                await expectFailure("soldOut") { try await run.result() }
                let advice = try await cluster.send(PlanRepairRequest(workflowID: "\(isOutage)"), kind: .read).advice
                XCTAssertEqual(advice?.text.hasPrefix("It has failed on purpose"), !isOutage, advice?.text ?? "")
                XCTAssertEqual(advice?.action == "dismiss", !isOutage, advice?.text ?? "")
            }
        }
    }

    func testTheStoreIsTheRemedyForLargeValues() async throws {
        try await withTestCluster(Export(), Print(), allowsPauses: true) { cluster, _ in
            for isForChild in [false, true] {
                let run = try await cluster.start(Export.self, isForChild)
                try await eventually { try await run.currentWait?.isStuck == true }
                let summary = try await run.currentWait?.summary ?? ""
                XCTAssertTrue(summary.contains("set `store`"), summary)
            }
            await expectFailure("set `store`") {
                try await cluster.start(Print.self, String(repeating: "x", count: 2_200_000))
            }
        }
    }

    func testARunThatHasTakenAPatchWaitsForTheEndOfTheDeploy() async throws {
        try await withTestCluster(registering: { _ in }) { node, _ in
            func worker(isNew: Bool, _ body: (WorkflowWorker) async throws -> Void) async throws {
                let configuration = WorkerConfiguration(peers: [node.address])
                try await withWorker(configuration, workflows: Rollout(isNew: isNew), log: .silent, body: body)
            }
            await expectFailure("in the namespace 'default': start a Swift worker") {
                try await node.start(Rollout.self)
            }
            let run = node.workflow(Rollout.self, id: "w")
            try await worker(isNew: true) { _ in
                _ = try await node.start(Rollout.self, (), id: "w")
                try await eventually { try await run.currentWait?.reason == .signal }
            }
            try await run.send(Rollout.go, true)
            try await eventually { try await run.currentWait?.isStuck == true }
            expect(
                try await run.currentWait?.summary, is: "No worker or node with the code of Rollout, version 1, is up.")
            try await worker(isNew: false) { old in
                try await eventually { try await run.currentWait?.remedy.hasPrefix("Old code has got a run") == true }
                try await worker(isNew: true) { _ in
                    old.stop()
                    try await run.result()
                }
            }
        }
    }
}
