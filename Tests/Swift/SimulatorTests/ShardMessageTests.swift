import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@testable import RaftoralFeatures
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Children and signals between the groups of a namespace, as the leaders carry them.
final class ShardMessageTests: ClusterOfShards {
    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register(Purchase.Delivery())
        registry.register("parent") { (context, count: Int) in
            try await context.children(Purchase.Delivery.self, Array(0..<count)) { "delivery-\($0)" }
        }
        return registry
    }

    /// Each child has a queue of its own.
    private func child(_ id: String) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "part"), taskQueue: .init(name: id)))
    }

    private func signal(_ id: String, _ name: String = "s", input: [UInt8] = []) -> Temporal.Command.Attributes {
        .signalExternalWorkflowExecutionCommandAttributes(
            .init(execution: .init(workflowID: id), signalName: name, input: input))
    }

    private let done = Temporal.Command.Attributes.completeWorkflowExecutionCommandAttributes(.init())

    private func count(_ type: Temporal.EventType, in id: String) throws -> Int {
        try history(of: id).count { $0.eventType == type }
    }

    private func restart(_ ended: TestMachine) throws {
        let machine = TestMachine(disk: ended.disk, network: network, host: ended.loop.host)
        machine.seed = world.now
        machines = machines.map { $0 === ended ? machine : $0 }
        _ = try XCTUnwrap(machine.start(peers: [machines[0].address], untilItLeads: false)).get()
    }

    private func appliedIndex(of group: GroupID) throws -> LogIndex {
        try XCTUnwrap(leader(of: group).node).workflows.group.appliedIndex
    }

    func test_aRepairRevivesAChildWhoseStartWasAnsweredAfterTheEndOfItsParent() throws {
        let groups = try spread()
        let (parent, part) = try (id("p", ownedBy: groups[0]), id("c", ownedBy: groups[1]))
        try start(parent)
        let (task, lost) = try (pollTask(), leader(of: groups[1]))
        lost.end()
        try complete(task, [child(part)])
        try call(
            Temporal.TerminateWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: .init(workflowID: parent)))
        try restart(lost)
        letTimePass(.seconds(10))
        XCTAssertEqual(try describe(part).workflowExecutionInfo?.status, .terminated)

        try call(RepairRunRequest(namespace: namespace, workflowID: parent, allowsRepeats: true, requestID: "once"))
        letTimePass(.seconds(2))
        try complete(pollTask(queue: part), [done])
        letTimePass(.seconds(2))
        XCTAssertEqual(try count(.childWorkflowExecutionCompleted, in: parent), 1)
    }

    func test_aGroupThatIsDownHoldsUpOnlyItsOwnMessagesAndCostsNoEntries() throws {
        let groups = try spread(groupCount: 3)
        let (sender, near, far) = try (id("a", ownedBy: groups[1]), id("b", ownedBy: 1), id("c", ownedBy: groups[2]))
        for id in [near, far] { try start(id, queue: "idle") }
        try start(sender)
        let (task, source, lost) = try (pollTask(), leader(of: groups[1]), leader(of: groups[2]))
        lost.end()
        try complete(task, [signal(far, "1"), signal(far, "2"), signal(near), done])
        letTimePass(.seconds(1))
        XCTAssertEqual(try count(.workflowExecutionSignaled, in: near), 1)
        XCTAssertEqual(try engine(of: 1).answers.all.count, 1)
        letTimePass(.seconds(12))
        XCTAssertEqual(try engine(of: 1).answers.all.count, 0)
        let indexes = try groups.prefix(2).map(appliedIndex)
        letTimePass(.seconds(20))
        XCTAssertEqual(try groups.prefix(2).map(appliedIndex), indexes)

        // Only the store tells the next leader of the ended sender.
        source.end()
        for machine in [source, lost] { try restart(machine) }
        letTimePass(.seconds(10))
        let names = try history(of: far).compactMap { event -> String? in
            guard case .workflowExecutionSignaledEventAttributes(let signal)? = event.attributes else { return nil }
            return signal.signalName
        }
        XCTAssertEqual(names, ["1", "2"])
    }

    func test_anAnswerOutlastsItsSendersAbsenceARestartAndAHalving() throws {
        let groups = try spread(groupCount: 3)
        let receiver = id("b", in: try XCTUnwrap(shard(of: groups[2]).range.halves).upper)
        let sender = try id("a", ownedBy: groups[1])
        try start(receiver, queue: "idle")
        try start(sender)
        let (source, target) = try (leader(of: groups[1]), leader(of: groups[2]))
        let task = try pollTask()
        network.block(target.address.host, source.address.host)
        network.block(source.address.host, target.address.host)
        try complete(task, [signal(receiver)])
        network.healAll()
        let (answers, end) = (try engine(of: groups[2]).answers, world.now + .seconds(30))
        while answers.all.isEmpty, world.now < end { _ = world.step(until: end) }
        source.end()
        letTimePass(.seconds(15))
        target.shutDown()
        target.end()
        try restart(target)
        letTimePass(.seconds(3))
        let new = try halve(groups[2])
        XCTAssertEqual(try engine(of: new).answers.all.count, 1)
        try restart(source)
        letTimePass(.seconds(20))
        XCTAssertEqual(try count(.externalWorkflowExecutionSignaled, in: sender), 1)
        XCTAssertEqual(try count(.workflowExecutionSignaled, in: receiver), 1)
        XCTAssertEqual(try [groups[2], new].map { try engine(of: $0).answers.all.count }, [0, 0])
    }

    func test_aChildFromBeforeAHalvingReportsToTheResetOfItsParent() throws {
        try register(namespace)
        let (parent, part) = (id("a", in: HashRange.parts(2)[0]), id("b", in: HashRange.parts(2)[1]))
        let base = Temporal.WorkflowExecution(workflowID: parent, runID: try start(parent))
        try complete(try pollTask(), [child(part)])
        try complete(try pollTask())
        try halve()
        var reset = Temporal.ResetWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: base, workflowTaskFinishEventID: 9, requestID: "first")
        try call(reset)
        try complete(try pollTask(queue: part), [done])
        letTimePass(.seconds(2))
        XCTAssertEqual(try count(.childWorkflowExecutionCompleted, in: parent), 1)

        try call(
            Temporal.DeleteWorkflowExecutionRequest(namespace: namespace, workflowExecution: .init(workflowID: part)))
        reset.requestID = "second"
        XCTAssertThrowsError(try call(reset)) { XCTAssertEqual(($0 as? GRPCStatus)?.code, .failedPrecondition) }
    }

    func test_moreChildrenThanOneCallCarriesStartOnceAndEndWithTheirParent() throws {
        let groups = try spread(groupCount: 3)
        let parent = try id("a", ownedBy: groups[1])
        try start(parent)
        try complete(try pollTask(), try (0..<300).map { child(try id("part-\($0)", ownedBy: groups[2])) })
        try call(
            Temporal.TerminateWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: .init(workflowID: parent)))
        let engine = try engine(of: groups[2])
        waitUntil("the children are terminated") { engine.count(of: .terminated) == 300 }
        XCTAssertEqual(engine.runCount, 300)
    }

    func test_swiftChildrenRunInTheGroupsThatOwnThem() throws {
        let groups = try spread()
        try call(
            Temporal.StartWorkflowExecutionRequest(
                namespace: namespace, workflowID: "a", workflowType: .init(name: "parent"),
                taskQueue: .init(name: Execution.functionQueue), input: Payload(data: Array("8".utf8)).list,
                requestID: "r"))
        letTimePass(.seconds(2))
        let counts = try groups.map { try engine(of: $0).count(of: .completed) }
        XCTAssertEqual(counts.reduce(0, +), 9)
        XCTAssertGreaterThan(counts.min() ?? 0, 1)
    }

    // MARK: - Limits

    func test_aCallCarriesABoundedNumberOfMessagesAndBytes() throws {
        let groups = try spread(groupCount: 3)
        let (most, bytes) = (MessageLine.carriedMessageCountMax, MessageLine.carriedByteCountMax)
        let (source, target) = try (leader(of: groups[1]), leader(of: groups[2]))
        for (byteCount, backlogs) in [(0, [most + 1, 1, 0]), (bytes / 3, [3, 1, 0]), (bytes, [2, 1, 0])] {
            let sender = try id("from-\(byteCount)", ownedBy: groups[1])
            let input = Payload(data: [UInt8](repeating: 49, count: byteCount)).list
            try start(sender, queue: sender)
            let task = try pollTask(queue: sender)
            let run = try XCTUnwrap(engine(of: groups[1]).run(workflowID: sender, in: shard(of: groups[1]).number))
            network.block(source.address.host, target.address.host)
            try complete(task, (0..<backlogs[0]).map { signal(try id("to-\($0)", ownedBy: groups[2]), input: input) })
            network.healAll()
            var seen = [run.outbox.remote.count]
            let end = world.now + .seconds(60)
            while seen.last != 0, world.now < end {
                _ = world.step(until: end)
                if run.outbox.remote.count != seen.last { seen.append(run.outbox.remote.count) }
            }
            XCTAssertEqual(seen, backlogs)
        }
    }

    func test_aBacklogBeyondOneSearchAndOneConfirmationIsDeliveredAndForgotten() throws {
        let groups = try spread(groupCount: 3)
        let (source, target) = try (leader(of: groups[1]), leader(of: groups[2]))
        let total = max(MessageLine.searchedRowCountMax, AnswerSweeper.confirmedAnswerCountMax) + 1
        // Rows are in the order of these hashes, so the first search does not find the last sender.
        let receivers = try (0..<total).map { try id("to-\($0)", ownedBy: groups[2]) }
            .map { (hash: StableHash.workflow($0, in: namespace), id: $0) }.sorted { $0.hash < $1.hash }
        target.end()
        for first in stride(from: 0, to: total, by: 250) {
            try start(id("from-\(first)", ownedBy: groups[1]))
            try complete(pollTask(), receivers[first...].prefix(250).map { signal($0.id) } + [done])
        }
        source.shutDown()
        source.end()
        for machine in [target, source] { try restart(machine) }
        let answers = try XCTUnwrap(replicas(of: groups[2]).first?.node).workflows.engine.answers
        waitUntil("all messages are answered") { answers.all.count == total }
        waitUntil("all answers are forgotten") { answers.all.isEmpty }
    }
}
