import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralStorageTesting
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralStorage

/// A byte changes in a state store of a cluster of three.
final class StoreRepairTests: ClusterOfThree {
    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        SampleWorkflows.register(in: &registry)
        return registry
    }

    /// Making and fetching an image takes seconds.
    override var limits: Limits {
        var limits = TestMachine.limits
        limits.node.imageBytesPerSecondMax = 64 << 10
        return limits
    }

    /// In the page of a table that these tests never write.
    private func damage(_ machine: TestMachine, group: GroupID = 1) throws {
        letTimePass(.seconds(1))
        let path = "/data/state/\(group).state"
        let database = try StateDatabase(path, disk: machine.disk.copy(), cacheByteCount: 1 << 20)
        let page = try database.number("SELECT rootpage FROM sqlite_schema WHERE name = 'schedule_attributes'")
        machine.disk.flip(path, at: UInt64(page - 1) * 4096 + 200, mask: 1)
    }

    private func isSuspended(_ machine: TestMachine) -> Bool {
        machine.node?.cluster.disk.damagedGroups.isEmpty == false
    }

    private func follower() throws -> TestMachine { try XCTUnwrap(machines.first { !isLeader($0) }) }

    private func checkRepaired(_ machine: TestMachine) throws {
        waitUntil("it serves again") { !isSuspended(machine) && machine.node?.cluster.readiness.isReady == true }
        try machine.completePingPong("after")
        letTimePass(.seconds(1))
        for group: GroupID in [0, 1] { try StatePages.check(group, in: "/data/state", disk: machine.disk) }
        XCTAssertEqual(machine.disk.paths.filter { $0.hasSuffix(".damaged") }, [])
        let begun = try XCTUnwrap(machine.ask { node throws(GRPCStatus) in try await node.call(BeginVerifyRequest()) })
            .get()
        letTimePass(.seconds(1))
        let request = GetChecksumsRequest(verifyID: begun.verifyID)
        let parts = try machines.map {
            try XCTUnwrap($0.ask { node throws(GRPCStatus) in try await node.call(request) }).get()
        }
        for part in parts {
            XCTAssertFalse(part.runs.isEmpty)
            XCTAssertEqual(part.runs, parts[0].runs)
            XCTAssertEqual(part.tables, parts[0].tables)
        }
    }

    func test_aDamagedLeaderHandsOverAndIsPartOfTheMajority() throws {
        let (victim, lost) = (try leader(), try follower())
        try victim.completeAndEvict(["a", "b", "c", "d"])
        lost.end()
        machines.removeAll { $0 === lost }
        let other = try XCTUnwrap(machines.first { $0 !== victim })
        try damage(victim)
        waitUntil("the scrub finds it") { isSuspended(victim) && other.node?.cluster.groups[1].isLeader == true }
        for answer in [victim.tryGet("filler"), victim.tryPut("key", "refused")] {
            guard case .failure(let status)? = answer else { return XCTFail("it serves") }
            XCTAssertEqual(status.code, .unavailable)
        }
        XCTAssertTrue(other.put("key", "committed by both"))
        XCTAssertTrue(isSuspended(victim))
        try checkRepaired(victim)
        XCTAssertEqual(victim.value(of: "key"), "committed by both")
    }

    func test_aFollowerIsRepairedThoughItsLogFallsBehind() throws {
        let (victim, leader) = (try follower(), try leader())
        try damage(victim)
        waitUntil("the scrub finds it") { isSuspended(victim) }
        for number in 0..<3 * limits.node.unstoredEntryCountMax { XCTAssertTrue(leader.put("key-\(number)", "1")) }
        XCTAssertEqual(victim.node?.cluster.groups[1].isBehindLog, true)
        try checkRepaired(victim)
    }

    func test_aDamagedJournalIsRepairedAndItsStoreIsNoImageMeanwhile() throws {
        let (victim, leader) = (try follower(), try leader())
        let store = try XCTUnwrap(victim.node?.cluster.stores[1])
        letTimePass(.seconds(1))
        // A frozen store keeps its batches in the journal.
        store.freeze { _ in }
        try leader.completeAndEvict(["a", "b", "c", "d"])
        waitUntil("the journal has a batch") { store.journalByteCount > 0 && store.state == .idle }
        victim.disk.flip("/data/state/1.state-wal", at: UInt64(store.journalByteCount - 100), mask: 1)
        store.thaw(all: true)
        waitUntil("the checkpoint finds it") { isSuspended(victim) }
        var isRefused = false
        store.freeze { if case .failure(.damaged) = $0 { isRefused = true } }
        XCTAssertTrue(isRefused)
        try checkRepaired(victim)
    }

    func test_twoNodesAndBothGroupsAreRepairedAtOnce() throws {
        for machine in machines.prefix(2) { for group: GroupID in [0, 1] { try damage(machine, group: group) } }
        waitUntil("the scrub finds it") { machines.contains(where: isSuspended) }
        letTimePass(.seconds(20))
        for machine in machines.prefix(2) { try checkRepaired(machine) }
    }

    func test_aNodeThatCannotStartFetchesAStoreWithoutAMajority() throws {
        try machines[0].completeAndEvict(["a", "b", "c", "d"])
        let (id, disk) = (machines[1].node?.id, machines[1].disk)
        letTimePass(.seconds(1))
        for _ in 0..<2 { machines.removeLast().end() }
        for group in [0, 1] { disk.flip("/data/state/\(group).state", at: 200, mask: 1) }
        let again = TestMachine(disk: disk, network: network, host: "n2")
        again.registry = registry
        machines.append(again)
        XCTAssertEqual(try again.start(peers: [machines[0].address], untilItLeads: false)?.get().id, id)
        try checkRepaired(again)
    }

    func test_aSingleNodeReportsUnreadDamageAndContinues() throws {
        let single = TestMachine(disk: FaultDisk(seed: 1), network: network, host: "n4")
        defer { single.end() }
        let node = try XCTUnwrap(single.start()).get()
        try damage(single)
        waitUntil("the scrub finds it") { node.diskProblem?.contains("1.state is damaged at byte") == true }
        XCTAssertTrue(single.put("key", "value"))
        XCTAssertEqual(single.disk.paths.filter { $0.hasSuffix(".damaged") }, [])
    }
}
