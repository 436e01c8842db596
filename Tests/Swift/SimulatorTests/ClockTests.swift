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
@testable import RaftoralWorkflows

/// Durable waits last as long as they should, whatever happens to the time of day.
final class ClockTests: XCTestCase {
    private let hour: Int64 = 3_600_000

    private func start(
        _ disk: FaultDisk, _ network: SimulatedNetwork, daysLater: Int64 = 0, level: UInt32 = Version.protocolLevel
    ) throws -> TestMachine {
        let machine = TestMachine(disk: disk, network: network)
        machine.protocolLevel = level
        machine.registry = .waiting
        machine.loop.wallOffsetMilliseconds += daysLater * 24 * hour
        guard case .success = machine.start() else { throw TestProblem(machine.outcomeText) }
        return machine
    }

    func test_aClockThatIsSetForwardEndsNoWaitAndOneThatIsSetBackHoldsNoneUp() throws {
        let machine = try start(FaultDisk(seed: 3), SimulatedNetwork(world: SimulatedWorld(seed: 7)))
        defer { machine.end() }
        machine.begin("day", milliseconds: 24 * hour)
        machine.loop.wallOffsetMilliseconds += 25 * hour
        machine.begin("short", milliseconds: 2_000)
        machine.loop.wallOffsetMilliseconds -= 26 * hour
        let since = machine.now
        machine.pass { machine.status(of: "short") == .completed }
        XCTAssertEqual(machine.status(of: "short"), .completed)
        XCTAssertGreaterThan(machine.now - since, .milliseconds(1_900))
        XCTAssertLessThan(machine.now - since, .milliseconds(2_500))
        XCTAssertEqual(machine.status(of: "day"), .running)
    }

    func test_timePassesWhileTheMachineIsSuspended() throws {
        let machine = try start(FaultDisk(seed: 3), SimulatedNetwork(world: SimulatedWorld(seed: 7)))
        defer { machine.end() }
        machine.begin("six hours", milliseconds: 6 * hour)
        machine.begin("day", milliseconds: 24 * hour)
        machine.loop.suspendedTime += .seconds(8 * 3_600)
        machine.loop.wallOffsetMilliseconds += 8 * hour
        machine.pass { machine.status(of: "six hours") == .completed }
        XCTAssertEqual(machine.status(of: "six hours"), .completed)
        XCTAssertEqual(machine.status(of: "day"), .running)
    }

    /// How much later than a mark of `cluster verify` the first entries are, after a restart with a clock that is a day behind.
    private func millisecondsAfterAMark(level: UInt32) throws -> Int64 {
        let (disk, network) = (FaultDisk(seed: 3), SimulatedNetwork(world: SimulatedWorld(seed: 7)))
        let first = try start(disk, network, level: level)
        first.begin("before", milliseconds: hour)
        first.loop.suspendedTime += .seconds(20)
        let marked = try XCTUnwrap(first.node).workflows.group.milliseconds
        _ = try XCTUnwrap(first.ask { node throws(GRPCStatus) in try await node.call(BeginVerifyRequest()) }).get()
        let stored = first.now + .milliseconds(100)
        first.pass { first.now >= stored }
        first.end()
        let second = try start(disk, network, daysLater: -1, level: level)
        defer { second.end() }
        second.begin("after", milliseconds: hour)
        return try XCTUnwrap(second.node).workflows.machine.logMilliseconds - marked
    }

    func test_noEntryIsEarlierThanAMarkBeforeARestart() throws {
        XCTAssertGreaterThanOrEqual(try millisecondsAfterAMark(level: Version.protocolLevel), 0)
        XCTAssertLessThan(try millisecondsAfterAMark(level: Version.applicationsLevel), 0, "a released level stays")
    }

    func test_timePassesWhileAllNodesAreDown() throws {
        let (disk, network) = (FaultDisk(seed: 3), SimulatedNetwork(world: SimulatedWorld(seed: 7)))
        let first = try start(disk, network)
        first.begin("two days", milliseconds: 48 * hour)
        first.begin("ten days", milliseconds: 240 * hour)
        first.end()
        let second = try start(disk, network, daysLater: 7)
        defer { second.end() }
        second.pass { second.status(of: "two days") == .completed }
        XCTAssertEqual(second.status(of: "two days"), .completed)
        XCTAssertEqual(second.status(of: "ten days"), .running)
        // What begins now begins now.
        second.begin("short", milliseconds: 2_000)
        let since = second.now
        second.pass { second.status(of: "short") == .completed }
        XCTAssertGreaterThan(second.now - since, .milliseconds(1_900))
    }
}

/// Three nodes of which the time of day of some is wrong.
final class ClusterTimeTests: ClusterOfThree {
    override var registry: WorkflowRegistry { .waiting }

    func test_aNewLeaderWithAWrongClockContinuesTheTimeOfTheOldOne() throws {
        let old = try leader()
        old.begin("day", milliseconds: 24 * 3_600_000)
        for machine in machines where machine !== old { machine.loop.wallOffsetMilliseconds += 90_000_000 }
        letTimePass(.seconds(1))
        old.end()
        func leads(_ machine: TestMachine) -> Bool {
            let group = machine.node?.observedGroups.first { $0.id == .firstWorkflows }
            return machine !== old && group?.role == .leader
        }
        waitUntil("another one leads") { machines.contains(where: leads) }
        let new = try XCTUnwrap(machines.first(where: leads))
        new.begin("short", milliseconds: 1_000)
        new.pass { new.status(of: "short") == .completed }
        XCTAssertEqual(new.status(of: "short"), .completed)
        XCTAssertEqual(new.status(of: "day"), .running)
    }

    func test_aRunCanBeTerminatedThroughAnyNode() throws {
        let owner = machines[0]
        owner.begin("w", milliseconds: 3_600_000)
        XCTAssertEqual(owner.node?.workflows.ownership.runtime.executingRunCount, 1)
        let request = TerminateWorkflowRequest(workflowID: "w", reason: "enough")
        for machine in machines.reversed() {
            let answer = machine.ask { node throws(GRPCStatus) in try await node.terminateWorkflow(request) }
            XCTAssertEqual(try XCTUnwrap(answer).get().status, .terminated)
        }
        waitUntil("its owner stops") { owner.node?.workflows.ownership.runtime.executingRunCount == 0 }
        let result = machines[1].ask { node throws(GRPCStatus) in
            try await node.workflowResult(GetWorkflowResultRequest(workflowID: "w"))
        }
        XCTAssertEqual(try XCTUnwrap(result).get().failure, "enough")
        owner.begin("w", milliseconds: 1)
    }
}

private struct TestProblem: Error {
    var text: String
    init(_ text: String) { self.text = text }
}

extension WorkflowRegistry {
    /// `wait` sleeps for its input, in milliseconds.
    static var waiting: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("wait") { (context, milliseconds: Int) in
            try await context.sleep(for: .milliseconds(milliseconds))
        }
        return registry
    }
}

extension TestMachine {
    func begin(_ id: String, milliseconds: Int64) {
        let request = StartWorkflowRequest(
            workflowID: id, type: "wait", input: Payload(data: Array("\(milliseconds)".utf8)),
            options: RunOptions(idReuse: .allow))
        guard case .success? = ask({ node throws(GRPCStatus) in try await node.startWorkflow(request) }) else {
            return XCTFail("\(id) does not start")
        }
        // Until it waits.
        pass { node?.observedNewestRun(workflowID: id, in: .firstWorkflows)?.records.isEmpty == false }
    }

    func status(of id: String) -> WorkflowStatus? {
        node?.observedNewestRun(workflowID: id, in: .firstWorkflows)?.status
    }
}
