import RaftoralBase
import RaftoralClusterViews
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRuntime
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows

/// A cluster whose members have announced the level below the floor. Nodes 1 and 2 are upgraded, and node 3 is not.
final class FloorTests: ClusterOfGroups {
    override var protocolLevel: UInt32 { Version.floorLevel - 1 }

    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        SampleWorkflows.register(in: &registry)
        return registry
    }

    override func setUp() {
        super.setUp()
        upgrade(0)
        upgrade(1)
        waitUntil("both have announced their level") {
            machines.allSatisfy {
                $0.node?.cluster.membership.members.map(\.protocolLevel) == [
                    Version.protocolLevel, Version.protocolLevel, protocolLevel,
                ]
            }
        }
        letTimePass(.seconds(5))
    }

    private func upgrade(_ place: Int) {
        let former = machines[place]
        former.end()
        machines[place] = TestMachine(disk: former.disk, network: network, host: former.loop.host)
        machines[place].registry = registry
        // A leader with other limits proposes them.
        machines[place].limits.workflow.variableValueByteCountMax += 1
        guard case .success? = machines[place].start(peers: [machines[2].address], untilItLeads: false) else {
            return XCTFail(machines[place].outcomeText)
        }
    }

    private func assertRefusal(line: UInt = #line, _ body: () throws -> Void) {
        XCTAssertThrowsError(try body(), line: line) {
            let status = $0 as? GRPCStatus
            XCTAssertEqual(status?.code, .unavailable, line: line)
            XCTAssertEqual(status?.message.contains("upgrade or remove node 3 at n3:7000"), true, "\($0)", line: line)
        }
    }

    private func assertWorkGoesOn(line: UInt = #line) throws {
        waitUntil("the nodes are ready", line: line) {
            machines.compactMap(\.node).allSatisfy {
                $0.unreadyReasons.isEmpty && $0.workflows.engine.rules.level == Version.protocolLevel
            }
        }
        XCTAssertTrue(machines[0].put("k", "v"), line: line)
        try machines[1].completePingPong("w")
    }

    func test_callsAndReadinessNameTheMemberToUpgrade() throws {
        assertRefusal { try call(PutRequest(key: "k", value: [1])) }
        assertRefusal { try call(GetRequest(key: "k")) }
        assertRefusal { try call(StartWorkflowRequest(workflowID: "w", type: "ping_pong")) }
        assertRefusal { try call(Temporal.PollWorkflowTaskQueueRequest(taskQueue: .init(name: "q"))) }
        assertRefusal { try call(Temporal.GetSystemInfoRequest()) }
        assertRefusal { try call(AddGroupRequest(nodeIDs: [2], requestID: "r")) }
        assertRefusal { try XCTUnwrap(machines[0].tryPut("k", "v")).get() }
        XCTAssertEqual(machines[0].node?.unreadyReasons.map { $0.hasSuffix("node 3 at n3:7000") }, [true])
    }

    func test_theStatusSaysThatWorkflowsDoNotRun() throws {
        try call(TransferLeaderRequest(groupID: .firstWorkflows, nodeID: 1))
        waitUntil("it leads") { machines[0].node?.workflows.group.isLeader == true }
        let overview = try call(GetOverviewRequest(allNamespaces: true))
        let verdict = overview.cluster.verdict
        XCTAssertEqual([overview.health, overview.cluster.health], [.down, .down])
        XCTAssertTrue(verdict.hasPrefix("Workflows do not run") && verdict.hasSuffix("node 3 at n3:7000."), verdict)
        XCTAssertEqual(overview.verdict, "All unfinished workflows wait for the upgrade.")
        XCTAssertFalse(overview.learnsAboutWorkers)
    }

    func test_aNodeThatKnowsAnOldMemberRefusesAtOnce() throws {
        // Only after some seconds does a node send its clients away.
        upgrade(0)
        waitUntil("it knows the members") { machines[0].node?.workflows.group.upgradeAdvice != nil }
        let clock = try XCTUnwrap(machines[0].node?.workflows.node.clock)
        let began = clock.now
        assertRefusal { try call(GetRequest(key: "k")) }
        XCTAssertLessThan(clock.now - began, Nanoseconds.milliseconds(500))
    }

    func test_anUpgradedLeaderAddsNothingToTheLog() throws {
        try call(TransferLeaderRequest(groupID: .firstWorkflows, nodeID: 1))
        waitUntil("it leads") { machines[0].node?.workflows.group.isLeader == true }
        letTimePass(.seconds(1))
        let group = try XCTUnwrap(machines[0].node?.workflows.group)
        let before = group.appliedIndex
        XCTAssertFalse(group.isInCharge)
        var outcomes: [Bool] = []
        for command in [ExecutionCommand.advance(run: 0), .raiseLevel(level: Version.protocolLevel)] {
            group.propose(command) { outcomes.append($0.commandError == nil) }
        }
        letTimePass(.seconds(120))
        XCTAssertEqual(outcomes, [false, false])
        XCTAssertEqual(group.appliedIndex, before)
    }

    func test_aNodeJoinsAndIsListed() throws {
        let joiner = TestMachine(disk: FaultDisk(seed: 3), network: network, host: "n4")
        machines.append(joiner)
        _ = try XCTUnwrap(joiner.start(peers: [machines[0].address], untilItLeads: false)).get()
        XCTAssertEqual(try call(ClusterStatusRequest()).members.map(\.nodeID), [1, 2, 3, 4])
        XCTAssertEqual(try call(ListGroupsRequest()).groups.map(\.problem), [""])
        assertRefusal { try call(PutRequest(key: "k", value: [1]), at: joiner) }
    }

    func test_aBackupIsRestoredAndRisesByItself() throws {
        let begun = try call(BeginBackupRequest())
        var file: [UInt8] = []
        for _ in 0..<begun.byteCount where file.count < begun.byteCount {
            file += try call(ReadBackupRequest(backupID: begun.backupID, offset: UInt64(file.count))).data
        }
        let restored = TestMachine(disk: FaultDisk(seed: 6))
        defer { restored.end() }
        restored.disk.setContents("/backup", file)
        _ = try XCTUnwrap(restored.restore("/backup")).get()
        let node = try XCTUnwrap(restored.start(untilItLeads: false)).get()
        XCTAssertTrue(restored.put("k", "v"), "the first call waits for the level")
        XCTAssertEqual(node.workflows.engine.rules.level, Version.protocolLevel)
    }

    func test_theLevelRisesWithTheLastUpgrade() throws {
        upgrade(2)
        try assertWorkGoesOn()
    }

    func test_theLevelRisesWhenTheDeadMemberIsRemoved() throws {
        machines[2].end()
        letTimePass(.seconds(10))
        assertRefusal { try call(PutRequest(key: "k", value: [1])) }
        try call(RemoveRequest(nodeID: 3))
        try assertWorkGoesOn()
    }
}
