import Raftoral
import RaftoralTesting
import XCTest

private struct Launcher: Workflow {
    func run(_ unused: Int, _ context: Context<Self>) async throws -> String {
        try await context.startChild(Listener.self, "", id: "abandoned")
        try await context.startChild(Listener.self, "", id: "cancelled", onParentEnd: .cancel)
        try await context.startChild(Listener.self, "", id: "terminated", onParentEnd: .terminate)
        try await context.startChild(Listener.self, "to ", id: "signalled")
        try await context.send(Listener.word, "child", to: "signalled")
        try await context.sleep(for: .seconds(60))
        do {
            try await context.startChild(Listener.self, "", id: "abandoned", options: .init(idReuse: .allow))
        } catch let error as StepFailed {
            return error.message
        }
        return "started twice"
    }
}

private struct Sender: Workflow {
    func run(_ ids: [String], _ context: Context<Self>) async throws -> [String] {
        var outcomes: [String] = []
        for id in ids {
            do {
                try await context.send(Listener.word, "hello", to: id)
                outcomes.append("sent")
            } catch let error as StepFailed { outcomes.append(error.message) }
        }
        return outcomes
    }
}

final class OtherWorkflowTests: XCTestCase {
    func testChildrenThatAreNotAwaitedEndAsTheirPoliciesSay() async throws {
        try await withTestCluster(Launcher(), Listener()) { cluster, time in
            func child(_ id: String) -> StartedWorkflow<Listener> { cluster.workflow(Listener.self, id: id) }
            let parent = try await cluster.start(Launcher.self, 0)
            try await time.advance(by: .seconds(1))
            expect(try await child("signalled").result(), is: "to child")
            expect(try await child("terminated").status, is: .running)
            let report = try await cluster.checkReplay(with: Launcher(), Listener())
            XCTAssertEqual(report.checkedCount, 4)
            XCTAssertTrue(report.divergences.isEmpty, "\(report.divergences)")

            try await time.advance(by: .seconds(60))
            expect(try await parent.result(), is: "a workflow with the id 'abandoned' runs already")
            await expectFailure("cancelled") { try await child("cancelled").result() }
            await expectFailure("terminated") { try await child("terminated").result() }
            try await child("abandoned").send(Listener.word, "alive")
            expect(try await child("abandoned").result(), is: "alive")
            expect(
                try await parent.handle.describe().checkpoints.map(\.kind),
                is: Array(repeating: "child_start", count: 4) + ["sent_signal", "timer", "child_start"])
        }
    }

    func testASignalReachesOnlyAnotherRunningWorkflow() async throws {
        try await withTestCluster(Sender(), Listener()) { cluster, time in
            let listener = try await cluster.start(Listener.self, "", id: "l")
            let sender = try await cluster.start(Sender.self, ["l", "nobody", "s"], id: "s")
            expect(
                try await sender.result(),
                is: ["sent"] + ["nobody", "s"].map { "no other workflow with the id '\($0)' is running" })
            expect(try await listener.result(), is: "hello")
            let refused = try await cluster.start(Sender.self, [""])
            try await time.advance(by: .seconds(1))
            let stall = try await refused.handle.describe().summary.stalled
            XCTAssertTrue(stall.contains("no workflow id"), stall)
            await expectFailure("NUL") { try await cluster.start(Sender.self, ["l\0"]).result() }
        }
    }
}
