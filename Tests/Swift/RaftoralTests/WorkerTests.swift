import Raftoral
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import XCTest

private struct Shout: Workflow {
    func run(_ text: String, _ context: Context<Self>) async throws -> String {
        try await context.step("shout", on: .threadPool) { text.uppercased() }
    }
}

private struct Compose: Workflow {
    static let append = Update<String, Int>("append")
    static let text = Query<String>("text")
    static let go = Signal<Bool>("go")
    struct Empty: Error {}

    func run(_ input: String, _ context: Context<Self>) async throws -> String {
        var text = try await context.step("begin") { input }
        try await context.answer(Self.append) { suffix in
            text += suffix
            try await context.publish(Self.text, text)
            return text.count
        } validator: {
            if $0.isEmpty { throw Empty() }
        }
        _ = try await context.next(Self.go)
        try await context.sleep(for: .milliseconds(1))
        return try await context.child(Shout.self, text, id: "child")
    }
}

/// Workers in this process, with nodes that have no workflow, over loopback.
final class WorkerTests: LoopTestCase {
    func test_aWorkerHasStepsMessagesAndChildren_inItsNamespace() throws {
        try withPlainNodes { nodes, plain in
            _ = try await nodes[0].send(
                Temporal.RegisterNamespaceRequest(
                    namespace: "shop", workflowExecutionRetentionPeriod: .init(seconds: 86_400)),
                kind: .write)
            let configuration = WorkerConfiguration(peers: plain.peers, namespace: "shop")
            try await withWorker(configuration, workflows: Compose(), Shout(), log: .silent) { worker in
                let run = try await worker.start(Compose.self, "a", id: "one")
                try await run.send(Compose.go, true)
                let refused = try? await run.update(Compose.append, "")
                XCTAssertNil(refused)
                let count = try await run.update(Compose.append, "b")
                let result = try await run.result()
                let text = try await run.query(Compose.text)
                XCTAssertEqual(["\(count)", text, result], ["2", "ab", "AB"])
                let child = try await nodes[0].namespace("shop").workflow(Shout.self, id: "child").result()
                XCTAssertEqual(child, "AB")
                let others = try await nodes[0].listWorkflows(.init()).workflows
                XCTAssertEqual(others.count, 0)
                try await worker.schedules.create("daily", Shout.self, "a", at: .cron("0 9 * * *"), overlap: .skip)
                let own = try await nodes[0].namespace("shop").schedules.list()
                let foreign = try await nodes[0].schedules.list()
                XCTAssertEqual([own.map(\.id), foreign.map(\.id)], [["daily"], []])
            }
        }
    }

    func test_aCancellationRunsTheCompensations() throws {
        let seen = Happenings()
        let saga = Scripted { _, context in
            try await context.saga { saga in
                try await saga.step("charge") { _ in
                    seen.record("charge")
                } undo: { _, _ in
                    seen.record("refund")
                }
                try await context.sleep(for: .seconds(3_600))
                return 0
            }
        }
        try withPlainNodes { _, configuration in
            try await withWorker(configuration, workflows: saga, log: .silent) { worker in
                let run = try await worker.start(Scripted.self, 0)
                try await seen.wait(for: "charge")
                try await run.cancel()
                _ = try? await run.result()
                let status = try await run.handle.describe().summary.status
                XCTAssertEqual(status, .cancelled)
            }
        }
        XCTAssertEqual(seen.all, ["charge", "refund"])
    }

    /// Its first step lasts until `seen` has "go on".
    private static func twoSteps(_ worker: String, _ seen: Happenings, blocks: Bool = false) -> Scripted {
        Scripted { _, context in
            try await context.step("first", on: .eventLoop) {
                seen.record("first in \(worker)")
                if blocks { seen.block(until: "go on") } else if worker == "old" { try await seen.wait(for: "go on") }
            }
            try await context.step("second") { seen.record("second in \(worker)") }
            return 0
        }
    }

    func test_aStopFinishesTheOpenStep_andAnotherWorkerContinuesWithoutWaitingForTheLease() throws {
        let seen = Happenings()
        try withPlainNodes { nodes, plain in
            var configuration = plain
            configuration.lease = .seconds(60)
            configuration.shutdownGrace = .seconds(100)
            let old = try WorkflowWorker(configuration, log: .silent) { Self.twoSteps("old", seen) }
            let run = try await old.serve { worker in
                let run = try await worker.start(Scripted.self, 0)
                try await seen.wait(for: "first")
                worker.stop()
                try await until("the worker stops") {
                    try await nodes[0].send(GetWorkersRequest(), kind: .read).workers.first?.state == .stopping
                }
                seen.record("go on")
                return run
            }
            try await withWorker(configuration, workflows: Self.twoSteps("new", seen), log: .silent) { _ in
                _ = try await run.result(timeout: .seconds(50))
            }
        }
        XCTAssertEqual(seen.all, ["first in old", "go on", "second in new"])
    }

    func test_aStepThatOutlastsTheGraceIsCancelled_andRepeatedElsewhere() throws {
        let (seen, log) = (Happenings(), Happenings())
        try withPlainNodes { _, plain in
            var configuration = plain
            configuration.shutdownGrace = .zero
            let old = try WorkflowWorker(configuration, log: log.logger) { Self.twoSteps("old", seen) }
            let serving = Task { try await old.serve() }
            try await log.wait(for: "this worker takes runs")
            let run = try await old.start(Scripted.self, 0)
            try await seen.wait(for: "first")
            serving.cancel()
            try await serving.value
            _ = try await withWorker(configuration, workflows: Self.twoSteps("new", seen), log: .silent) { _ in
                try await run.result()
            }
        }
        XCTAssertEqual(seen.all, ["first in old", "first in new", "second in new"])
        XCTAssertTrue(log.has("stops before its open steps are recorded"), "\(log.all)")
    }

    func test_theLossOfTheLeaderInterruptsNoStep() throws {
        let (seen, testNodes) = (Happenings(), TestNodes(loop: loop))
        try withPlainNodes(count: 3) { nodes, plain in
            var configuration = plain
            configuration.lease = .seconds(60)
            try await withWorker(configuration, workflows: Self.twoSteps("old", seen), log: .silent) { worker in
                let run = try await worker.start(Scripted.self, 0)
                try await seen.wait(for: "first")
                try await testNodes.leader(of: nodes).shutdown(grace: .zero)
                seen.record("go on")
                _ = try await run.result()
            }
        }
        XCTAssertEqual(seen.all, ["first in old", "go on", "second in old"])
    }

    func test_aWorkerWhoseLeaseHasLapsedBeginsNoFurtherStep_andThenTakesNewRuns() throws {
        let (seen, log) = (Happenings(), Happenings())
        try withPlainNodes { _, plain in
            var frozen = plain
            frozen.lease = .seconds(1)
            frozen.limits.node.blockedOwnerMilliseconds = 0
            try await withWorker(frozen, workflows: Self.twoSteps("old", seen, blocks: true), log: log.logger) { old in
                let run = try await old.start(Scripted.self, 0)
                try await seen.wait(for: "first")
                _ = try await withWorker(plain, workflows: Self.twoSteps("new", seen), log: .silent) { _ in
                    try await run.result()
                }
                seen.record("go on")
                try await log.wait(for: "this worker has lost its runs")
                XCTAssertEqual(seen.all, ["first in old", "first in new", "second in new", "go on"])
                _ = try await old.start(Scripted.self, 1).result()
            }
        }
    }

    func test_aStepThatBlocksTheLoopForLongerThanTheLeaseIsNamed_andKeepsItsRun() throws {
        let (seen, log) = (Happenings(), Happenings())
        try withPlainNodes { _, plain in
            var configuration = plain
            configuration.limits.reactor.blockedLoopMilliseconds = 7_000
            try await withWorker(configuration, workflows: Self.twoSteps("old", seen, blocks: true), log: log.logger) {
                let run = try await $0.start(Scripted.self, 0, id: "blocker")
                try await log.wait(for: #"step "first" of workflow "Scripted" has blocked the event loop"#)
                seen.record("go on")
                _ = try await run.result()
            }
        }
        XCTAssertEqual(seen.all, ["first in old", "go on", "second in old"])
        XCTAssertTrue(log.has("workflow=blocker"), "\(log.all)")
    }

    func test_runsThatWaitForOthersLeaveRoomForThem() throws {
        try withPlainNodes { nodes, plain in
            var configuration = plain
            configuration.limits.workflow.executingRunCountMax = 4
            let node = nodes[0]
            let parent = Scripted { number, context in
                guard number % 2 == 0 else {
                    return try await context.child(Shout.self, "a", id: "child \(number)").count
                }
                return try await context.step("await") {
                    try await node.start(Shout.self, "a", id: "other \(number)").result().count
                }
            }
            try await withWorker(configuration, workflows: parent, Shout(), log: .silent) { worker in
                var runs: [StartedWorkflow<Scripted>] = []
                for number in 0..<20 { runs.append(try await worker.start(Scripted.self, number)) }
                var sum = 0
                for run in runs { sum += try await run.result() }
                XCTAssertEqual(sum, 20)
            }
        }
    }

    func test_aHistoryOfSeveralPagesMovesToAnotherWorker() throws {
        let seen = Happenings()
        let large = Scripted { _, context in
            var sum = 0
            for number in 0..<4 {
                sum += try await context.step("fetch", id: number) {
                    seen.record("fetch \(number)")
                    return String(repeating: "x", count: 1_500_000)
                }.utf8.count
            }
            _ = try await context.next(Scripted.go)
            return sum
        }
        try withPlainNodes { _, configuration in
            let run = try await withWorker(configuration, workflows: large, log: .silent) { worker in
                let run = try await worker.start(Scripted.self, 0)
                try await seen.wait(for: "fetch 3")
                return run
            }
            let sum = try await withWorker(configuration, workflows: large, log: .silent) { _ in
                try await run.send(Scripted.go, true)
                return try await run.result()
            }
            XCTAssertEqual(sum, 6_000_000)
        }
        XCTAssertEqual(seen.all, (0..<4).map { "fetch \($0)" })
    }
}
