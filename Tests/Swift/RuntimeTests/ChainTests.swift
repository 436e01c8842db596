import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralRuntime

/// Continue-as-new, children and signals between workflows, with the races and faults that a real node rarely shows.
final class ChainTests: XCTestCase {
    private static let word = WorkflowSignal<String>("word")

    private func makeCluster(level: UInt32 = Version.protocolLevel) -> TestCluster {
        var registry = WorkflowRegistry()
        registry.register("hurry") { (context, isFirst: Bool) -> [String] in
            guard isFirst else { return [try await context.next(Self.word), try await context.next(Self.word)] }
            // A wait that is given up still gets a signal from the cluster.
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { _ = try await context.next(Self.word) }
                group.addTask { try await context.sleep(for: .seconds(1)) }
                try await group.next()
                group.cancelAll()
            }
            try await context.sleep(for: .seconds(10))
            try await context.continueAsNew(input: false)
        }
        registry.register("send") { (context, words: [String]) in
            try await context.startChild("worker's", on: "queue", 0, id: "child of \(context.workflowID)")
            for word in words { try await context.send(Self.word, word, to: "w") }
        }
        return TestCluster(registry: registry, level: level)
    }

    private func newest(_ cluster: TestCluster, _ id: String = "w") throws -> Execution {
        try XCTUnwrap(cluster[1].machine.run(workflowID: id))
    }

    func testSignalsThatTheCodeHasNotReceivedGoToTheNextRun() throws {
        let cluster = makeCluster()
        let first = try cluster.startRun("hurry", "true")
        cluster.run(until: .seconds(5))
        _ = try cluster.startRun("send", #"["taken by the old wait","kept"]"#, id: "s")
        cluster.run(until: .seconds(6))
        // The next owner has to find out by replay which wait was given up.
        try cluster.changeOwner(first, to: 2)
        cluster.run()
        XCTAssertNotEqual(try newest(cluster).id, first)
        XCTAssertEqual(try cluster.outcome(newest(cluster).id), #"completed ["taken by the old wait","kept"]"#)
        cluster.expectEqualReplicas()
    }

    func testASignalAndAChildHappenOnceAlthoughAnswersAndOwnersAreLost() throws {
        for lostAt in 1...4 {
            let cluster = makeCluster()
            let receiver = try cluster.startRun("hurry", "false", owner: 3)
            cluster.run()
            let sender = try cluster.startRun("send", #"["a","b"]"#, id: "s")
            cluster.losesAnswer = { _ in true }
            var count = 0
            cluster.run {
                count += 1
                return count < lostAt
            }
            cluster.losesAnswer = nil
            cluster.crash(1)
            for node: NodeID in [1, 2] { try cluster.restart(node) }
            if try cluster.run(sender).status == .running { try cluster.changeOwner(sender, to: 2) }
            cluster.run()
            XCTAssertEqual(try cluster.outcome(sender), "completed null")
            XCTAssertEqual(try cluster.outcome(receiver), #"completed ["a","b"]"#)
            XCTAssertEqual(cluster[1].machine.rememberedRuns.count, 3)
        }
    }

    private func end(_ run: RunID) -> Command {
        .end(.init(run: run, epoch: 1, status: .completed, next: NextRun(type: "hurry", version: 1, input: .null)))
    }

    func testACancellationThatTheCodeHasNotSeenEndsTheChain() throws {
        let cluster = makeCluster()
        let run = try cluster.startRun("unregistered")
        let machine = cluster[1].machine
        let cancel = ExecutionCommand.cancel(
            .init(request: .init(workflowExecution: .init(workflowID: "w"), reason: "stop")))
        _ = machine.apply(cancel, ApplyContext(group: 1, index: 2, timeMilliseconds: 0))
        XCTAssertEqual(machine.apply(end(run), ApplyContext(group: 1, index: 3, timeMilliseconds: 0)).result, .ended)
        XCTAssertEqual(try newest(cluster).id, run)
        XCTAssertEqual(try cluster.outcome(run), "cancelled stop")
    }

    func testChildrenAndNextRunsInheritThePriority() throws {
        let cluster = makeCluster()
        let options = RunOptions(priorityKey: 2, fairnessKey: "tenant", fairnessWeight: 1.5)
        for (id, type, input) in [("s", "send", "[]"), ("w", "hurry", "true")] {
            cluster.apply(
                .start(
                    .init(
                        workflowID: id, type: type, version: 1, input: Payload(data: Array(input.utf8)), owner: 1,
                        ownerIncarnation: 1, options: options)))
        }
        cluster.run()
        XCTAssertNotNil(try newest(cluster).swift.previousRunID)
        for id in ["s", "child of s", "w"] {
            XCTAssertEqual(
                try Temporal.Priority(decoding: newest(cluster, id).request.priority),
                .init(priorityKey: 2, fairnessKey: "tenant", fairnessWeight: 1.5))
        }
    }

    /// No node proposes them there. If one did, nodes of both releases would still agree.
    func testAnEngineOfLevel6PassesOverTheNewFields() throws {
        let cluster = makeCluster(level: 6)
        let start = Command.start(
            .init(
                workflowID: "w", type: "unregistered", version: 1, input: .null, owner: 1, ownerIncarnation: 1,
                options: RunOptions(delayMilliseconds: 1_000)))
        cluster.apply(start)
        let run = try newest(cluster)
        XCTAssertEqual(run.function?.isDue, true)
        let child = Command.delegation(
            .init(
                run: run.id, epoch: 1, key: "c", workflowID: "c", type: "t", taskQueue: "q", parentEnd: .abandon,
                isSignal: true))
        cluster.apply(child)
        XCTAssertEqual(run.function?.records.map(\.kind), [.child])
        cluster.apply(end(run.id))
        XCTAssertEqual(run.state.status, .completed)
    }
}
