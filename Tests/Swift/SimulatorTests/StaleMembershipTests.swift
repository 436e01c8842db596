import RaftoralBase
import RaftoralStorageTesting
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// The two groups have different leaders, and a survivor was cut off from that of the membership while a node joined.
final class StaleMembershipTests: ClusterOfThree {
    func testARecoveryDoesNotReuseAnIDThatOnlyTheWorkflowsKnow() throws {
        try leader().node?.cluster.groups[.firstWorkflows]?.core.transferLeadership(to: 2)
        waitUntil("the second node leads the workflows") { isLeader(machines[1]) }
        network.block("n1", "n3")
        network.block("n3", "n1")
        let (survivor, joiner) = (machines[2], TestMachine(disk: FaultDisk(seed: 4), network: network, host: "n4"))
        machines.append(joiner)
        XCTAssertEqual(try joiner.start(peers: [machines[0].address], untilItLeads: false)?.get().id, 4)
        for number in 1...20 { XCTAssertTrue(joiner.put("key", "\(number)")) }
        waitUntil("the survivor has the writes") { survivor.value(of: "key") == "20" }
        XCTAssertEqual(survivor.node?.observedMembers, [1, 2, 3])
        for machine in machines { machine.end() }

        XCTAssertEqual(try TestMachine(disk: survivor.disk).recover()?.get().nodeID, 5)
        let recovered = TestMachine(disk: survivor.disk)
        machines = [recovered]
        XCTAssertNotNil(try recovered.start()?.get())
        // Under the id 4, the write would count as a repetition of one of the joiner's.
        XCTAssertTrue(recovered.put("key", "new"))
        XCTAssertEqual(recovered.value(of: "key"), "new")
    }
}
