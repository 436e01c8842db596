import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralRouter
@testable import RaftoralSimulator

/// Calls at a node whose own group does not answer them.
final class RoutingTests: ClusterOfGroups {
    private final class Pending<Answer> {
        var result: Result<Answer, GRPCStatus>?
        var failure: GRPCStatus? { if case .failure(let status)? = result { status } else { nil } }
    }

    private let queue = Temporal.TaskQueue(name: "q", kind: .normal)

    private func start(_ id: String, in namespace: String = "shop") -> Temporal.StartWorkflowExecutionRequest {
        .init(namespace: namespace, workflowID: id, workflowType: .init(name: "t"), taskQueue: queue, requestID: id)
    }

    private var poll: Temporal.PollWorkflowTaskQueueRequest { .init(namespace: "shop", taskQueue: queue) }

    private func begin<Request: MethodRequest>(_ request: Request, at machine: TestMachine) -> Pending<Request.Answer> {
        let pending = Pending<Request.Answer>()
        machine.loop.deliver { machine.node?.cluster.router.call(request, timeout: nil) { pending.result = $0 } }
        return pending
    }

    @discardableResult
    private func ended<Answer>(_ pending: Pending<Answer>, line: UInt = #line) -> Pending<Answer> {
        waitUntil("the call ends", line: line) { pending.result != nil }
        return pending
    }

    private func addShop(nodeCount: Int = 3) throws -> GroupID {
        let group = try addGroup(nodeCount: nodeCount)
        try register("shop", in: group)
        letTimePass(.seconds(1))
        return group
    }

    private func silence(_ victims: [TestMachine]) {
        for victim in victims {
            network.hostDown(victim.loop, silently: true)
            victim.end()
            machines.removeAll { $0 === victim }
        }
    }

    func test_aPollLeavesTheSilentLeaderOfAnotherGroup() throws {
        let group = try addShop()
        let polled = begin(poll, at: machines[0])
        letTimePass(.seconds(15))
        silence([try leader(of: group)])
        let lost = world.now
        try call(start("w"), at: replicas(of: group)[0])
        XCTAssertEqual(try ended(polled).result?.get().workflowExecution?.workflowID, "w")
        XCTAssertLessThan(world.now - lost, .seconds(4))
    }

    func test_aPollFromBeforeTheFirstSpareNodeFollowsItsNamespace() throws {
        try addSpares(0)
        letTimePass(.seconds(1))
        try register("shop")
        let polls = machines.map { begin(poll, at: $0) }
        try split(["shop"], nodeCount: 1)
        for id in ["a", "b", "c"] { try call(start(id)) }
        let ids = try polls.map { try ended($0).result?.get().workflowExecution?.workflowID }
        XCTAssertEqual(Set(ids), ["a", "b", "c"])
    }

    func test_aChangeWhoseAnswerIsLostIsNotRepeated() throws {
        let owner = replicas(of: try addShop(nodeCount: 1))[0]
        let execution = Temporal.WorkflowExecution(workflowID: "w")
        try call(start("w"))
        network.block(owner.address.host, machines[0].address.host)
        let signal = begin(
            Temporal.SignalWorkflowExecutionRequest(namespace: "shop", workflowExecution: execution, signalName: "s"),
            at: machines[0])
        let read = begin(
            Temporal.DescribeWorkflowExecutionRequest(namespace: "shop", execution: execution), at: machines[0])
        letTimePass(.seconds(4))
        network.healAll()
        XCTAssertEqual(ended(signal).failure?.message.contains("not known whether"), true)
        // The start, its workflow task and one signal.
        XCTAssertEqual(try ended(read).result?.get().workflowExecutionInfo?.historyLength, 3)
    }

    func test_aNodeStaysReadyUntilItReachesNoGroup() throws {
        let group = try addShop()
        let survivor = machines[0]
        let waiting = begin(Temporal.PollWorkflowTaskQueueRequest(taskQueue: queue), at: survivor)
        silence([machines[1], machines[2], replicas(of: group)[0]])
        letTimePass(.seconds(20))
        XCTAssertEqual(survivor.node?.unreadyReasons, [])
        XCTAssertEqual(waiting.failure?.message.hasPrefix("group 1 cannot serve"), true)
        try call(start("w"))
        silence([replicas(of: group)[0]])
        letTimePass(.seconds(15))
        XCTAssertNotNil(survivor.node?.cluster.server.dismissal)
    }

    func test_callsThatWaitForAGroupAreBoundedAndLeaveRoomForOtherGroups() throws {
        let group = try addShop(nodeCount: 1)
        silence(replicas(of: group))
        // The leader of group 1 has calls of its own for the other groups.
        let entry = try XCTUnwrap(machines.first { !isLeader($0) })
        let lost = world.now
        XCTAssertEqual(ended(begin(poll, at: entry)).failure?.code, .unavailable)
        XCTAssertLessThan(world.now - lost, .seconds(15))
        let groups = try XCTUnwrap(entry.node?.cluster.router.groups)
        XCTAssertEqual(groups.waitingCount, 0)
        XCTAssertNil(groups.beginWait(for: group, byteCount: GroupRouter.waitingByteCountMax - 5_000))
        XCTAssertEqual(ended(begin(start("w"), at: entry)).failure?.code, .resourceExhausted)
        XCTAssertNil(groups.beginWait(for: .firstWorkflows, byteCount: 5_000))
    }

    func test_aLogReachesAnyTimeWhileItsClockAdvancesByAtMostASecond() throws {
        try addSpares(1)
        let (leader, follower) = (try leader(), try XCTUnwrap(machines.first { !isLeader($0) }))
        let leading = try XCTUnwrap(leader.node?.cluster.group)
        for (machine, ahead, step) in [(leader, 900, 900.0), (leader, 3_000, 0), (follower, 3_600_000, 0)] {
            let group = try XCTUnwrap(machine.node?.cluster.group)
            let (before, begun) = (leading.milliseconds, world.now)
            var isReached: Bool?
            machine.loop.deliver { group.reach(before + Int64(ahead)) { isReached = (try? $0.get()) != nil } }
            waitUntil("the wait ends") { isReached != nil }
            XCTAssertEqual(isReached, true)
            XCTAssertGreaterThanOrEqual(group.newestMilliseconds, before + Int64(ahead))
            XCTAssertLessThan(world.now - begun, .milliseconds(200))
            XCTAssertEqual(Double(leading.milliseconds - before), step, accuracy: 200)
        }
        XCTAssertEqual(Double(leading.leadMilliseconds), 3_600_000, accuracy: 200)
    }
}
