import RaftoralBase
import RaftoralMessages
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows

/// A node runs with a wrong clock.
final class WrongClockTests: XCTestCase {
    private let day: Int64 = 86_400_000
    private let (disk, network) = (FaultDisk(seed: 3), SimulatedNetwork(world: SimulatedWorld(seed: 7)))

    private func boot(daysLater: Int64 = 0) -> TestMachine {
        let machine = TestMachine(disk: disk, network: network)
        machine.registry = .waiting
        machine.loop.wallOffsetMilliseconds += daysLater * day
        XCTAssertNotNil(try? machine.start()?.get())
        return machine
    }

    func test_itCatchesUpWithItsCorrectedClock() {
        let first = boot()
        first.begin("day", milliseconds: day)
        first.end()
        let second = boot()
        defer { second.end() }
        second.loop.wallOffsetMilliseconds += 2 * day
        XCTAssertEqual(second.node?.cluster.node.problems.sentences.count { $0.contains("s ahead of the time") }, 1)
        second.pass { second.status(of: "day") == .completed }
        XCTAssertEqual(second.status(of: "day"), .completed)
        XCTAssertEqual(second.node?.cluster.node.problems.sentences, [])
        XCTAssertEqual(second.node?.workflows.engine.storedState.jumps.count, 1)
    }

    func test_aFollowerGoesByTheTimeOfItsLeader() throws {
        let leader = boot()
        let follower = TestMachine(disk: FaultDisk(seed: 4), network: network, host: "n2")
        defer { for machine in [follower, leader] { machine.end() } }
        follower.loop.wallOffsetMilliseconds -= day
        let node = try XCTUnwrap(follower.start(peers: [leader.address], untilItLeads: false)).get()
        let end = leader.now + .seconds(2)
        leader.pass { leader.now >= end }
        let time = try XCTUnwrap(leader.node).workflows.group.milliseconds
        XCTAssertLessThan(abs(node.workflows.group.milliseconds - time), 1_000)
    }

    func test_onlyElapsedTimeExpiresARun() throws {
        let first = boot()
        let update = Temporal.UpdateNamespaceRequest(
            namespace: "default", config: .init(workflowExecutionRetentionTtl: .init(seconds: 86_400)))
        _ = try XCTUnwrap(first.ask { node throws(GRPCStatus) in try await node.cluster.router.call(update) }).get()
        first.begin("paid", milliseconds: 1)
        first.pass { first.status(of: "paid") == .completed }
        first.end()
        let second = boot(daysLater: 30)
        defer { second.end() }
        func isKept() -> Bool {
            XCTAssertTrue(second.put("time", "passes"))
            let request = GetWorkflowResultRequest(workflowID: "paid")
            return (try? second.ask { node throws(GRPCStatus) in try await node.workflowResult(request) }?.get()) != nil
        }
        XCTAssertTrue(isKept())
        second.loop.suspendedTime += .seconds(25 * 3_600)
        XCTAssertFalse(isKept())
    }
}
