import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows
@testable import RaftoralTransport

/// A node that cannot serve says so in every health check, and sends its clients away.
final class UnreadyNodeTests: ClusterOfThree {
    private typealias Path = TemporalWorkflowServicePath
    private typealias Answer = Result<[UInt8], GRPCStatus>

    private let execution = Temporal.WorkflowExecution(workflowID: "w")
    private var callers: [TestCaller] = []

    override func tearDown() {
        for caller in callers { caller.end() }
        super.tearDown()
    }

    private func follower() throws -> TestMachine { try XCTUnwrap(machines.first { !isLeader($0) }) }

    private func caller(of machine: TestMachine) -> TestCaller {
        callers.append(TestCaller(of: machine, network, host: "caller-\(callers.count)"))
        return callers[callers.count - 1]
    }

    private func ask(_ caller: TestCaller, _ path: String, _ request: [UInt8]) throws -> Answer {
        var answer: Answer?
        caller.ask(path, request) { answer = $0 }
        waitUntil("\(path) is answered") { answer != nil }
        return try XCTUnwrap(answer)
    }

    private func health(_ caller: TestCaller, of node: Node) throws -> Set<HealthStatus> {
        Set(
            try ([""] + node.cluster.server.serviceNames).map { name in
                let answer = try ask(caller, HealthCheckRequest.methodPath, HealthCheckRequest(service: name).encoded())
                return try HealthCheckResponse(decoding: answer.get()).status
            })
    }

    func test_aNodeWithoutALeaderDescribesTheNamespacesThatItHasAndDeniesNoOther() throws {
        let (victim, writer) = (try follower(), caller(of: try leader()))
        for other in machines where other !== victim { network.block(other.address.host, victim.address.host) }
        let registration = Temporal.RegisterNamespaceRequest(
            namespace: "new", workflowExecutionRetentionPeriod: .init(seconds: 86_400))
        _ = try ask(writer, Path.registerNamespace, registration.encoded()).get()
        waitUntil("it knows no leader") { victim.node?.cluster.groups[1].leader == NodeID.none }
        func describe(_ name: String) throws -> Answer {
            try ask(
                caller(of: victim), Path.describeNamespace, Temporal.DescribeNamespaceRequest(namespace: name).encoded()
            )
        }
        XCTAssertNoThrow(try describe("default").get())
        guard case .failure(let status) = try describe("new") else { return XCTFail("it is not behind") }
        XCTAssertEqual(status.code, .unavailable)
    }

    private var waits: [(path: String, request: [UInt8])] {
        let update = Temporal.Request(
            meta: Temporal.Meta(updateID: "u"), input: Temporal.Input(name: "change").encoded())
        return [
            (Path.pollActivityTaskQueue, Temporal.PollActivityTaskQueueRequest(taskQueue: .init(name: "q")).encoded()),
            (
                Path.getWorkflowExecutionHistory,
                Temporal.GetWorkflowExecutionHistoryRequest(
                    execution: execution, waitNewEvent: true, historyEventFilterType: .closeEvent
                ).encoded()
            ),
            (
                Path.queryWorkflow,
                Temporal.QueryWorkflowRequest(execution: execution, query: .init(queryType: "state")).encoded()
            ),
            (
                Path.updateWorkflowExecution,
                Temporal.UpdateWorkflowExecutionRequest(workflowExecution: execution, request: update).encoded()
            ),
        ]
    }

    /// Lets a client wait at the node, causes the trouble, and then ends it.
    private func check(_ machine: TestMachine, says reason: String, trouble: () throws -> Void, cure: () -> Void) throws
    {
        let node = try XCTUnwrap(machine.node)
        waitUntil("it serves") {
            node.cluster.readiness.isReady && node.cluster.membership.protocolLevel == Version.protocolLevel
        }
        let (client, probe) = (caller(of: machine), caller(of: machine))
        let start = Temporal.StartWorkflowExecutionRequest(
            workflowID: "w", workflowType: .init(name: "t"), taskQueue: .init(name: "q"), requestID: "r")
        _ = try ask(client, Path.startWorkflowExecution, start.encoded()).get()
        var codes: [String: GRPCCode] = [:]
        for (path, request) in waits {
            client.ask(path, request) {
                if case .failure(let status) = $0 { codes[path] = status.code } else { codes[path] = .ok }
            }
        }
        letTimePass(.seconds(1))
        XCTAssertEqual(try health(probe, of: node), [.serving])
        XCTAssertEqual(codes, [:])

        let begin = world.now
        try trouble()
        waitUntil("the node sends its clients away") { node.cluster.server.dismissal != nil }
        letTimePass(.milliseconds(100))
        XCTAssertLessThan(world.now - begin, .seconds(13))
        // The waits for a result and for an update get their empty answers, because SDKs take a late error as final.
        XCTAssertEqual(waits.map { codes[$0.path] }, [.unavailable, .ok, .unavailable, .ok])
        XCTAssertTrue(node.unreadyReasons.contains { $0.contains(reason) }, "\(node.unreadyReasons)")
        XCTAssertEqual(node.workflows.runs.waiters.count, 0)
        XCTAssertEqual(try health(probe, of: node), [.notServing])
        XCTAssertNoThrow(try ask(probe, ClusterServicePath.status, []).get())
        XCTAssertEqual(node.cluster.server.context.counters.dismissedConnectionCount, 1, "only that of the client")

        let asked = world.now
        XCTAssertThrowsError(try ask(client, Path.startWorkflowExecution, start.encoded()).get()) {
            XCTAssertEqual(($0 as? GRPCStatus)?.message.contains("cannot serve"), true, "\($0)")
        }
        XCTAssertLessThan(world.now - asked, .seconds(1))
        XCTAssertEqual(node.cluster.server.context.counters.dismissedConnectionCount, 2, "and its next one")

        cure()
        waitUntil("it serves again") { node.cluster.server.dismissal == nil }
        XCTAssertNoThrow(try ask(client, Path.startWorkflowExecution, start.encoded()).get())
    }

    private func cutOff(_ machine: TestMachine, hearsOthers: Bool = false) {
        for other in machines where other !== machine {
            network.block(machine.loop.host, other.loop.host)
            if !hearsOthers { network.block(other.loop.host, machine.loop.host) }
        }
    }

    func test_aFollowerThatIsCutOff() throws {
        let machine = try follower()
        try check(machine, says: "has no leader", trouble: { cutOff(machine) }, cure: network.healAll)
    }

    func test_aLeaderWithoutAMajority() throws {
        let machine = try leader()
        try check(machine, says: "has no leader", trouble: { cutOff(machine) }, cure: network.healAll)
    }

    func test_aFollowerThatHearsTheLeaderAndCannotReachIt() throws {
        let machine = try follower()
        try check(machine, says: "group 1 has", trouble: { cutOff(machine, hearsOthers: true) }, cure: network.healAll)
    }

    func test_aFollowerWhoseDiskStalls() throws {
        let machine = try follower()
        try check(machine, says: "is slow") {
            machine.loop.workLatency = .seconds(30) ... .seconds(30)
            XCTAssertTrue(try leader().put("key", "value"))
        } cure: {
            machine.loop.workLatency = 50_000...400_000
        }
    }

    func test_aFollowerWhoseStateStoreStalls() throws {
        let machine = try follower()
        try check(machine, says: "group 1 has not caught up") {
            machine.stallsStateStores = true
            for number in 0..<100 { XCTAssertTrue(try leader().put("key", "\(number)")) }
        } cure: {
            machine.stallsStateStores = false
        }
    }

    func test_aFollowerWhoseDiskIsFull() throws {
        let machine = try follower()
        try check(machine, says: "is full") {
            machine.disk.limitCapacity(to: machine.disk.usedByteCount)
            for number in 0..<1000 where machine.node?.cluster.disk.isFull == false {
                XCTAssertTrue(try leader().put("key-\(number)", String(repeating: "x", count: 400)))
            }
        } cure: {
            machine.disk.limitCapacity(to: nil)
        }
    }

    func test_aRemovedNodeIsNotReadyWhileItStillRuns() throws {
        let node = try XCTUnwrap(try follower().node)
        caller(of: try leader(of: .membership)).ask(ClusterServicePath.remove, RemoveRequest(nodeID: node.id).encoded())
        waitUntil("it knows") { node.cluster.peers.membership.isRemoved(node.id) }
        XCTAssertEqual(node.unreadyReasons, ["the node was removed from the cluster"])
    }

    func test_theLeaderDropsThePollsOfANodeThatIsCutOff() throws {
        let (machine, leader) = (try follower(), try leader())
        let node = try XCTUnwrap(leader.node)
        waitUntil("it serves") { machine.node?.cluster.membership.protocolLevel == Version.protocolLevel }
        let poll = Temporal.PollWorkflowTaskQueueRequest(taskQueue: .init(name: "q")).encoded()
        caller(of: machine).ask(Path.pollWorkflowTaskQueue, poll)
        letTimePass(.seconds(1))
        cutOff(machine)
        letTimePass(.seconds(4))
        let client = caller(of: leader)
        let start = Temporal.StartWorkflowExecutionRequest(
            workflowID: "w", workflowType: .init(name: "t"), taskQueue: .init(name: "q"), requestID: "r")
        _ = try ask(client, Path.startWorkflowExecution, start.encoded()).get()
        let begin = world.now
        XCTAssertFalse(try ask(client, Path.pollWorkflowTaskQueue, poll).get().isEmpty)
        XCTAssertLessThan(world.now - begin, .seconds(1), "the task has not gone to the lost poll")
        XCTAssertEqual(node.cluster.server.context.counters.timeoutCount, 1)
    }

    func test_anElectionSendsNobodyAway() throws {
        let former = try leader()
        network.hostDown(former.loop, silently: true)
        former.end()
        machines.removeAll { $0 === former }
        let end = world.now + .seconds(20)
        machines[0].pass { world.now >= end || machines.contains { $0.node?.cluster.server.dismissal != nil } }
        XCTAssertGreaterThanOrEqual(world.now, end)
        XCTAssertEqual(machines.map { $0.node?.unreadyReasons }, [[], []])
    }
}
