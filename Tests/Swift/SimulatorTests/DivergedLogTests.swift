import RaftoralBase
import RaftoralMessages
import RaftoralStorageTesting
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

final class DivergedLogTests: XCTestCase {
    func testAFormerLeaderWithManyLostEntriesCatchesUpFromTheDisk() throws {
        let network = SimulatedNetwork(world: SimulatedWorld(seed: 5))
        let machines = (1...3).map { TestMachine(disk: FaultDisk(seed: $0), network: network, host: "n\($0)") }
        defer { for machine in machines { machine.end() } }
        let (first, second) = (machines[0], machines[1])
        for (place, machine) in machines.enumerated() {
            (machine.seed, machine.limits.node.unstoredEntryCountMax) = (UInt64(place), 2_000)
            (machine.limits.log.segmentByteCount, machine.limits.node.keptEntryCount) = (256 << 10, 100)
            machine.limits.node.storeEntryCount = 200
            _ = try XCTUnwrap(machine.start(peers: place == 0 ? [] : [first.address], untilItLeads: place == 0)).get()
        }
        func log(_ machine: TestMachine) -> RaftGroup? { machine.node?.cluster.groups.last }
        first.pass { network.world.now > .seconds(10) }
        XCTAssertEqual(second.node?.observedGroups.map(\.configuration.voters.count), [3, 3])
        for host in ["n2", "n3"] {
            network.block("n1", host)
            network.block(host, "n1")
        }
        let bound = LoopBound(try XCTUnwrap(first.node), to: first.loop)
        for number in 0..<200 { first.loop.start { _ = try? await bound.value.put(PutRequest(key: "lost-\(number)")) } }
        second.pass { machines.dropFirst().contains { log($0)?.isLeader == true } }
        // The first segment stays while its end is in memory, and is read once it is complete.
        let (leader, other) = log(second)?.isLeader == true ? (second, machines[2]) : (machines[2], second)
        for number in 0..<10_000 where other.node?.cluster.durableLog.readableEntries(of: 1) == nil {
            try XCTUnwrap(leader.tryPut("key-\(number)", "value")).get()
        }
        // A new leader searches from the end of its log.
        let otherID = try XCTUnwrap(other.node).cluster.node.id
        leader.loop.deliver { log(leader)?.core.transferLeadership(to: otherID) }
        other.pass { log(other)?.isLeader == true }
        let (index, healedAt) = (try XCTUnwrap(log(second)).appliedIndex, network.world.now)
        network.healAll()
        first.pass { log(first)?.appliedIndex ?? 0 >= index }
        XCTAssertGreaterThanOrEqual(log(first)?.appliedIndex ?? 0, index)
        XCTAssertLessThan(network.world.now - healedAt, .seconds(20))
        XCTAssertTrue(machines.compactMap(\.node).contains { $0.cluster.node.metrics.images.catchUpBytes > 0 })
    }
}
