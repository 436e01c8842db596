import RaftoralBase
import RaftoralClusterClient
import RaftoralEngine
import RaftoralMessages
import RaftoralProtobuf
import RaftoralStorageTesting
import RaftoralTemporalMessages
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// One of two shards is recovered from an old disk, and cannot reach the other one at first.
final class RecoveredLimitTests: ClusterOfShards {
    private var (lost, other): (GroupID, GroupID) = (0, 0)

    private func prepare(losesHome: Bool) throws {
        let groups = try (0..<2).map { _ in try addGroup(nodeCount: 1) }
        try call(
            Temporal.RegisterNamespaceRequest(
                namespace: namespace, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
                data: [namespaceGroupKey: "\(groups[0]),\(groups[1])"]))
        (lost, other) = losesHome ? (groups[0], groups[1]) : (groups[1], groups[0])
    }

    private func recover(losing changes: () throws -> Void) throws {
        letTimePass(.seconds(2))
        let former = try leader(of: lost)
        let next = TestMachine(disk: former.disk.copy(), network: network, host: "recovered")
        try changes()
        former.end()
        letTimePass(.seconds(10))
        let host = try leader(of: other).loop.host
        _ = try XCTUnwrap(next.recover(joining: machines[0].address)).get()
        machines = machines.map { $0 === former ? next : $0 }
        for machine in machines where machine.loop.host != host {
            network.block(host, machine.loop.host)
            network.block(machine.loop.host, host)
        }
        _ = try XCTUnwrap(next.start(peers: [machines[0].address], untilItLeads: false)).get()
        waitUntil("the group has a leader") { next.node?.workflows.group.isLeader == true }
    }

    private func limit(_ limit: RunningLimit) throws { try call(SetLimitRequest(limit: limit, namespace: namespace)) }

    private func slotCounts() throws -> [Int] {
        try [lost, other].map { try shard(of: $0).slotCounts[.init(isOfRuns: true, queue: "order")] }
    }

    private func loseReturnOfSlot(atHome: Bool) throws {
        try prepare(losesHome: atHome)
        try limit(.init(type: "order", count: 4))
        let ids = try ["a", "b", "c", "d"].map { try id($0, ownedBy: other) }
        try recover {
            XCTAssertEqual(try shard(of: lost).ceilings.map(\.count), [2])
            for id in ids { try start(id) }
            waitUntil("the other shard has all slots") { (try? slotCounts()) == [0, 4] }
        }
        let recovered = try shard(of: lost)
        waitUntil("it continues without the other group") { !recovered.awaitsLimits }
        try start(id("late", ownedBy: lost))
        XCTAssertEqual(try slotCounts(), [0, 4])
        network.healAll()
        try call(
            Temporal.TerminateWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: .init(workflowID: ids[0])))
        waitUntil("the free slot has moved") { (try? slotCounts()) == [1, 3] }
    }

    func testAShardDoesNotUseASlotThatItHasGivenUp() throws { try loseReturnOfSlot(atHome: false) }

    func testAHomeDoesNotUseASlotThatItHasGivenUp() throws { try loseReturnOfSlot(atHome: true) }

    private func loseLimits(atHome: Bool) throws {
        try prepare(losesHome: atHome)
        try start(id("parent", ownedBy: lost), type: "parent")
        let commands: [Temporal.Command.Attributes] = try [
            .scheduleActivityTaskCommandAttributes(
                .init(
                    activityID: "a", activityType: .init(name: "work"), taskQueue: .init(name: "a"),
                    startToCloseTimeout: .init(seconds: 3_600))),
            .startChildWorkflowExecutionCommandAttributes(
                .init(workflowID: id("child", ownedBy: lost), workflowType: .init(name: "order"))),
        ]
        try recover {
            try limit(.init(type: "order", count: 0))
            try limit(.init(taskQueue: "a", count: 0))
        }
        let (recovered, worker) = (try shard(of: lost), TestCaller(of: machines[0], network, host: "worker"))
        defer { worker.end() }
        var hasActivity = false
        let poll = Temporal.PollActivityTaskQueueRequest(namespace: namespace, taskQueue: .init(name: "a"))
        worker.ask(type(of: poll).methodPath, poll.encoded()) { hasActivity = (try? $0.get())?.isEmpty == false }
        try complete(pollTask(), commands)
        XCTAssertThrowsError(try start(id("late", ownedBy: lost)))
        XCTAssertEqual(recovered.runningCount, 1)
        network.healAll()
        waitUntil("the child is started") { recovered.runningCount == 2 }
        try start(id("late", ownedBy: lost))
        letTimePass(.seconds(2))
        XCTAssertEqual(try slotCounts(), [0, 0])
        XCTAssertFalse(hasActivity)
        try limit(.init(taskQueue: "a", count: 1))
        waitUntil("the worker has the activity") { hasActivity }
    }

    func testAShardWaitsForTheLimitsThatItHasLost() throws { try loseLimits(atHome: false) }

    func testAHomeWaitsForTheLimitsThatItHasLost() throws { try loseLimits(atHome: true) }

    func testAShardThatHasLostNothingContinuesAsSoonAsItReachesTheHome() throws {
        try prepare(losesHome: false)
        try start(id("order", ownedBy: lost))
        let activity = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "a", activityType: .init(name: "work"), taskQueue: .init(name: "a"),
            startToCloseTimeout: .init(seconds: 3_600))
        try complete(pollTask(), [.scheduleActivityTaskCommandAttributes(activity)])
        try recover {}
        network.healAll()
        let began = world.now
        let task = try call(Temporal.PollActivityTaskQueueRequest(namespace: namespace, taskQueue: .init(name: "a")))
        XCTAssertEqual(task.activityID, "a")
        XCTAssertLessThan(world.now - began, .seconds(5))
    }
}
