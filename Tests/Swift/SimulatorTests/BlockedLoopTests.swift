import RaftoralBase
import RaftoralStorageTesting
import RaftoralMessages
import RaftoralTransport
import RaftoralModel
import RaftoralRuntime
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// A step that blocks the loop of whoever executes it for longer than the others wait for a silent node.
final class BlockedLoopTests: XCTestCase {
    private final class Bodies: @unchecked Sendable {
        // Sendable, because a simulation has one thread.
        let world: SimulatedWorld
        var count = 0

        init(in world: SimulatedWorld) { self.world = world }

        /// Who executes the present body does nothing else for so long.
        func block(for time: Nanoseconds) {
            count += 1
            guard let loop = world.current else { return }
            loop.pause()
            world.schedule(after: time) { loop.resume() }
        }
    }

    func test_aRunThatBlocksItsOwnersDoesNotGoThroughAllOfThem() throws {
        let world = SimulatedWorld(seed: 11)
        let network = SimulatedNetwork(world: world)
        let bodies = Bodies(in: world)
        var registry = WorkflowRegistry()
        registry.register("block") { (context, seconds: Int) in
            try await context.step("compute") {
                bodies.block(for: .seconds(UInt64(seconds)))
                // Goes on when the loop does.
                try await context.pause(for: .milliseconds(1))
            }
            return seconds
        }
        var machines: [TestMachine] = []
        defer { for machine in machines { machine.end() } }
        for host in ["n1", "n2", "n3", "n4", "n5"] {
            let machine = TestMachine(disk: FaultDisk(seed: 3), network: network, host: host)
            machine.registry = registry
            let started = machine.start(peers: machines.first.map { [$0.address] } ?? [])
            guard case .success = started else { return XCTFail(machine.outcomeText) }
            machines.append(machine)
        }
        machines[0].pass {
            machines.allSatisfy { machine in
                machine.node?.observedGroups.allSatisfy { $0.configuration.voters.count == 5 } == true
            }
        }
        let start = StartWorkflowRequest(workflowID: "b", type: "block", input: Payload(data: Array("20".utf8)))
        let answer = machines[0].ask { node throws(GRPCStatus) in try await node.startWorkflow(start) }
        XCTAssertNoThrow(try XCTUnwrap(answer).get())
        func hasEnded() -> Bool {
            machines.contains {
                $0.node?.observedNewestRun(workflowID: "b", in: .firstWorkflows)?.status == .completed
            }
        }
        for _ in 0..<3 where !hasEnded() { machines[0].pass(hasEnded) }
        XCTAssertTrue(hasEnded())
        XCTAssertEqual(bodies.count, 2, "the second owner is waited for")
    }

    /// The end of the write is seen late, which says nothing about the disk.
    func test_aLoopThatStoodStillDoesNotBlameItsDisk() throws {
        let machine = TestMachine(disk: FaultDisk(seed: 3))
        guard case .success(let node)? = machine.start() else { return XCTFail(machine.outcomeText) }
        defer { machine.end() }
        machine.loop.workLatency = .milliseconds(20) ... .milliseconds(20)
        let bound = LoopBound(node, to: machine.loop)
        machine.loop.start { _ = try? await bound.value.put(PutRequest(key: "k", value: [1])) }
        machine.pass { node.cluster.writes.writingSince != nil }
        XCTAssertNotNil(node.cluster.writes.writingSince)
        let end = machine.now + .seconds(5)
        machine.loop.pause()
        machine.pass { machine.now >= end }
        machine.loop.resume()
        machine.pass { machine.value(of: "k") != nil }
        XCTAssertNotNil(machine.value(of: "k"))
        XCTAssertEqual(node.cluster.disk.ownCondition(machine.loop.now), .healthy)
    }

    func test_aShutdownDoesNotWaitForADiskForEver() throws {
        let machine = TestMachine(disk: FaultDisk(seed: 3))
        guard case .success = machine.start() else { return XCTFail(machine.outcomeText) }
        defer { machine.end() }
        machine.stallsStateStores = true
        for number in 0..<20 { XCTAssertTrue(machine.put("\(number)", "1")) }
        let begin = machine.now
        machine.shutDown()
        let limits = machine.limits.node
        XCTAssertLessThan(
            machine.now - begin, .milliseconds(limits.shutdownGraceMilliseconds + limits.closeMilliseconds + 1_000))
        machine.stallsStateStores = false
    }

    private final class Places: @unchecked Sendable {
        // Sendable, because a simulation has one thread.
        let loop: SimulatedLoop
        var areOnLoop: [Bool] = []

        init(_ loop: SimulatedLoop) { self.loop = loop }

        func record() { areOnLoop.append(loop.isIsolatingCurrentContext() == true) }
    }

    /// There are no other threads: the same seed gives the same history.
    func test_stepsForOtherThreadsRunOnTheSimulatedLoop() throws {
        func timeOfTheEnd() throws -> Nanoseconds {
            let machine = TestMachine(disk: FaultDisk(seed: 3))
            let places = Places(machine.loop)
            machine.registry.register("compute") { (context, _: Int) in
                try await context.step("compute", on: .threadPool) {
                    places.record()
                    try await context.pause(for: .milliseconds(30))
                    places.record()
                    return 7
                }
            }
            guard case .success? = machine.start() else { throw Unstarted(description: machine.outcomeText) }
            defer { machine.end() }
            let answer = machine.ask { node throws(GRPCStatus) in
                _ = try await node.startWorkflow(
                    StartWorkflowRequest(workflowID: "c", type: "compute", input: Payload(data: Array("1".utf8))))
                return try await node.workflowResult(GetWorkflowResultRequest(workflowID: "c"))
            }
            XCTAssertEqual(try XCTUnwrap(answer).get().result?.data, Array("7".utf8))
            XCTAssertEqual(places.areOnLoop, [true, true])
            return machine.now
        }
        XCTAssertEqual(try timeOfTheEnd(), try timeOfTheEnd())
    }

    private struct Unstarted: Error, CustomStringConvertible { var description: String }
}
