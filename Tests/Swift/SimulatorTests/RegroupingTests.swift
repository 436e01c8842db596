import RaftoralBase
import RaftoralClusterClient
import RaftoralMessages
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// The namespace `shop` moves from the machines 0 to 2 to the machines 3 to 5.
final class RegroupingTests: ClusterOfGroups {
    private var founders: [NodeID] = []

    private func prepare() throws {
        founders = try addSpares(3)
        try register("shop")
        try start("before")
        letTimePass(.seconds(2))
    }

    private func start(_ id: String) throws {
        try call(
            Temporal.StartWorkflowExecutionRequest(
                namespace: "shop", workflowID: id, workflowType: .init(name: "order"), taskQueue: .init(name: "orders"),
                requestID: id))
    }

    private func plan() throws -> GroupID {
        try call(SplitGroupRequest(groupID: 1, namespaces: ["shop"], nodeIDs: founders, requestID: "\(world.now)"))
            .groupID
    }

    private func group(of slot: Int) -> GroupID? { machines[slot].node?.workflows.group.id }

    private func phases(in group: GroupID) -> [SplitState.Phase] {
        replicas(of: group).compactMap { $0.node?.cluster.machine.split?.phase }
    }

    private func waitUntilFrozen() { waitUntil("the namespace is frozen") { phases(in: 1).contains(.frozen) } }

    private func waitUntilRegrouping(_ slot: Int) {
        waitUntil("the node has closed its cluster") { machines[slot].node?.context.phase == .stopped }
    }

    private func restart(_ slot: Int) throws {
        let old = machines[slot]
        if old.outcome != nil { old.end(losesPower: true) }
        old.disk.removeFaults()
        machines[slot] = TestMachine(disk: old.disk, network: network, host: old.loop.host)
        machines[slot].seed = world.now
        _ = try XCTUnwrap(machines[slot].start(peers: [machines[0].address], untilItLeads: false)).get()
    }

    private func checkOwner(_ group: GroupID) throws {
        try start("after \(world.now)")
        try call(Temporal.DescribeWorkflowExecutionRequest(namespace: "shop", execution: .init(workflowID: "before")))
        waitUntil("only the replicas of group \(group) have the namespace") {
            machines.compactMap(\.node).allSatisfy {
                ($0.workflows.engine.namespaces["shop"] != nil) == ($0.workflows.group.id == group)
            }
        }
    }

    private func waitUntilSpare(after plan: GroupID) {
        waitUntil("the new nodes are spare") {
            membership.record(of: plan)?.isSettled == true && replicas(of: .spare).count == 3
        }
        XCTAssertEqual(membership.record(of: plan)?.phase, .aborted)
        for machine in machines[3...] { XCTAssertEqual(machine.disk.paths.count { $0.hasSuffix(".state") }, 2) }
    }

    func testThePauseIsShortAlsoIfANewNodeLedTheMembership() throws {
        try prepare()
        let voter = try XCTUnwrap(machines[3...].first { $0.node?.role == .follower })
        try call(TransferLeaderRequest(groupID: .membership, nodeID: try XCTUnwrap(voter.node).id))
        waitUntil("a spare node leads") { isLeader(voter) }
        let plan = try plan()
        waitUntilFrozen()
        weak var former: Cluster?
        former = voter.node?.cluster
        let since = world.now
        waitUntil("the new group serves") { phases(in: plan).contains(.committed) }
        XCTAssertLessThan(world.now - since, .milliseconds(600))
        waitUntilServing(plan)
        try checkOwner(plan)
        XCTAssertEqual(machines[3...].map { $0.node?.context.metrics.images.installed }, [0, 0, 0])
        XCTAssertNil(former)
    }

    func testANodeReleasesTheStateOfItsFormerGroup() throws {
        try prepare()
        let plan = try plan()
        waitUntilFrozen()
        weak var router: AnyObject?
        weak var machine: AnyObject?
        if let cluster = machines[3].node?.cluster {
            router = cluster.router
            machine = cluster.machine
        }
        XCTAssertEqual(group(of: 3), .firstWorkflows)
        waitUntilServing(plan)
        waitUntil("the former router is released") { router == nil }
        waitUntil("the former machine is released") { machine == nil }
    }

    func testANodeThatMissedTheSplitStartsEmptyAndCompletesTheMajority() throws {
        try prepare()
        let plan = try plan()
        waitUntilFrozen()
        machines[5].end(losesPower: true)
        waitUntil("the split is over") { membership.record(of: plan)?.isSettled == true }
        try checkOwner(plan)
        try leader(of: plan).end()
        try restart(5)
        waitUntil("it has the state") { phases(in: plan) == [.committed, .committed] }
        waitUntil("it came as an image") { machines[5].node?.context.metrics.images.installed ?? 0 > 0 }
        try checkOwner(plan)
    }

    func testASplitWhoseGroupCannotFormIsAbortedAndItsNodesAreUsedAgain() throws {
        try prepare()
        let first = try plan()
        waitUntilFrozen()
        let since = world.now
        for slot in 4...5 { machines[slot].end() }
        waitUntil("the source serves again") { phases(in: 1).contains(.aborted) }
        XCTAssertEqual((world.now - since) / .seconds(1), 5)
        for slot in 4...5 { try restart(slot) }
        waitUntilSpare(after: first)
        try checkOwner(1)
        letTimePass(.seconds(1))
        try checkOwner(waitUntilServing(try plan()))
    }

    func testAPlanWithASilentNodeIsAbortedWithoutAPause() throws {
        try prepare()
        let plan = try plan()
        machines[5].end()
        letTimePass(.seconds(55))
        XCTAssertEqual(phases(in: 1), [])
        waitUntil("it is aborted") { membership.record(of: plan)?.phase == .aborted }
        XCTAssertEqual(membership.record(of: plan)?.abortReason.hasPrefix("node 6 has copied nothing for 60 s"), true)
        try restart(5)
        waitUntilSpare(after: plan)
    }

    func testANodeOfAnAbortedPlanCanBecomeAMemberOfTheSource() throws {
        try prepare()
        let plan = try plan()
        try call(AbortSplitRequest(groupID: plan))
        waitUntilSpare(after: plan)
        try call(AssignNodeRequest(nodeID: founders[0], groupID: 1))
        waitUntil("it serves the source") { machines[3].node?.cluster.servesOwnGroup == true }
        try checkOwner(1)
    }

    func testTheNextLeaderOfTheSourceEndsTheSplit() throws {
        try prepare()
        let plan = try plan()
        waitUntilFrozen()
        try leader(of: 1).end()
        try checkOwner(waitUntilServing(plan))
    }

    func testANodeWhoseDiskFailsDuringTheSwitchStopsAndContinuesAfterARestart() throws {
        try prepare()
        let plan = try plan()
        waitUntilFrozen()
        waitUntilRegrouping(5)
        machines[5].disk.inject(.from(machines[5].disk.operationCount + 60))
        waitUntil("it stops") { machines[5].stopReason != nil }
        try restart(5)
        try checkOwner(waitUntilServing(plan))
    }

    func testANodeWithAFullDiskChangesItsGroupWhenThereIsSpace() throws {
        try prepare()
        let plan = try plan()
        waitUntilFrozen()
        waitUntilRegrouping(5)
        machines[5].disk.exhaust(true)
        letTimePass(.seconds(3))
        XCTAssertEqual(group(of: 5), 1)
        machines[5].disk.exhaust(false)
        try checkOwner(waitUntilServing(plan))
        XCTAssertNil(machines[5].stopReason)
    }

    func testALearnerOfAnAbortedPlanDeletesTheCopyThatFillsItsDisk() throws {
        try prepare()
        _ = try plan()
        machines[4].end()
        letTimePass(.seconds(55))
        XCTAssertEqual(group(of: 5), 1)
        waitUntilRegrouping(5)
        let disk = machines[5].disk
        disk.limitCapacity(to: disk.usedByteCount + 2_048)
        waitUntil("the copy is deleted") { !disk.paths.contains { $0.hasSuffix("/1.state") } }
        disk.limitCapacity(to: nil)
        waitUntil("the node is spare") { group(of: 5) == GroupID.spare }
        XCTAssertNil(machines[5].stopReason)
    }

    func testASpareNodeMakesItsDamagedEmptyStoreAnew() throws {
        let id = try addSpares(1)[0]
        letTimePass(.seconds(1))
        machines[3].end()
        let disk = machines[3].disk
        let note = try XCTUnwrap(disk.paths.first { $0.hasSuffix("/\(GroupID.spare).state") }) + ".damaged"
        disk.setContents(note, Array("0 a page has a wrong checksum".utf8))
        try restart(3)
        XCTAssertEqual(machines[3].node?.id, id)
        XCTAssertNil(disk.contents(note))
    }

    func testAShutdownDuringTheSwitchStartsNoOtherCluster() throws {
        try prepare()
        let plan = try plan()
        waitUntilFrozen()
        waitUntilRegrouping(5)
        machines[5].shutDown()
        letTimePass(.seconds(1))
        XCTAssertEqual(machines[5].node?.context.phase, .stopped)
        try machines[5].disk.lock("/data/lock").unlock()
        try restart(5)
        try checkOwner(waitUntilServing(plan))
    }

    func testACallWithinTheProcessWaitsForTheNextCluster() throws {
        try prepare()
        _ = try plan()
        waitUntilFrozen()
        waitUntilRegrouping(5)
        XCTAssertTrue(machines[5].put("key", "value"))
        XCTAssertEqual(group(of: 5), 2)
    }
}
