import RaftoralBase
import RaftoralStorageTesting
import RaftoralModel
import RaftoralRuntime
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Tests of a cluster of three machines over virtual time.
class ClusterOfThree: XCTestCase {
    private(set) var world = SimulatedWorld(seed: 3)
    private(set) lazy var network = SimulatedNetwork(world: world)
    var machines: [TestMachine] = []

    /// What all machines know.
    var registry: WorkflowRegistry { WorkflowRegistry() }
    var limits: Limits { TestMachine.limits }
    /// A minute passes after each join.
    var idlesAfterJoins: Bool { true }
    var archive: ArchiveConfiguration? { nil }
    var protocolLevel: UInt32 { Version.protocolLevel }

    override func setUp() {
        for host in ["n1", "n2", "n3"] {
            let machine = TestMachine(disk: FaultDisk(seed: 3), network: network, host: host)
            machine.registry = registry
            machine.limits = limits
            machine.archive = archive
            machine.protocolLevel = protocolLevel
            let started = machine.start(peers: machines.first.map { [$0.address] } ?? [], untilItLeads: idlesAfterJoins)
            guard case .success = started else { return XCTFail(machine.outcomeText) }
            machines.append(machine)
        }
        waitUntil("all are voters") {
            self.machines.allSatisfy { machine in
                machine.node?.observedGroups.allSatisfy { $0.configuration.voters.count == 3 } == true
            }
        }
    }

    override func tearDown() { for machine in machines { machine.end() } }

    func waitUntil(_ what: String, line: UInt = #line, _ condition: () -> Bool) {
        machines[0].pass(condition)
        XCTAssertTrue(condition(), what, line: line)
    }

    func isLeader(_ machine: TestMachine) -> Bool {
        machine.node?.observedGroups.contains { $0.role == .leader } == true
    }

    /// The one that leads the group.
    func leader(of group: GroupID = .firstWorkflows) throws -> TestMachine {
        try XCTUnwrap(
            machines.first { machine in
                machine.node?.observedGroups.contains { $0.id == group && $0.role == .leader } == true
            })
    }

    func areEqual() -> Bool {
        Set(machines.map { machine in machine.node?.observedGroups.map(\.appliedDigest) ?? [] }).count == 1
    }

    func letTimePass(_ time: Nanoseconds) {
        let end = world.now + time
        while world.step(until: end) {}
    }
}
