import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// What the status says while disks are slow or hang.
final class SlowDiskStatusTests: ClusterOfThree {
    override var idlesAfterJoins: Bool { false }

    override func setUp() {
        super.setUp()
        letTimePass(.seconds(5))
    }

    private func follower() throws -> TestMachine { try XCTUnwrap(machines.first { !isLeader($0) }) }

    private func overview(at machine: TestMachine) throws -> GetOverviewResponse {
        try XCTUnwrap(machine.ask { node throws(GRPCStatus) in try await node.call(GetOverviewRequest()) }).get()
    }

    private func startWorkflow() throws {
        let start = Temporal.StartWorkflowExecutionRequest(
            workflowID: "w", workflowType: .init(name: "t"), taskQueue: .init(name: "q"), requestID: "r")
        _ = try XCTUnwrap(leader().ask { node throws(GRPCStatus) in try await node.call(start) }).get()
    }

    /// Only a write to the log takes so long. Later reads of the store are fast, as those from the page cache are.
    private func delayOneWrite(of slow: [TestMachine], by time: Nanoseconds) throws {
        for machine in slow { machine.loop.workLatency = time...time }
        XCTAssertTrue(try leader().put("key", "value"))
        letTimePass(.milliseconds(100))
        for machine in slow { machine.loop.workLatency = 50_000...400_000 }
    }

    func test_aReplicaThatIsBehindGivesTheAgeOfItsFigures() throws {
        let hung = try follower()
        XCTAssertEqual(try overview(at: hung).stateMilliseconds, 0)
        try delayOneWrite(of: [hung], by: .seconds(300))
        try startWorkflow()
        letTimePass(.seconds(2))
        let (old, current) = (try overview(at: hung), try overview(at: leader()))
        XCTAssertEqual([old.runningCount, current.runningCount], [0, 1])
        XCTAssertTrue((2_000..<60_000).contains(old.nowMilliseconds - old.stateMilliseconds))
        XCTAssertEqual(current.stateMilliseconds, 0)
    }

    func test_aStoreThatIsBehindGivesTheAgeOfItsFigures() throws {
        let slow = try follower()
        for _ in 0..<limits.node.storeEntryCount { XCTAssertTrue(slow.put("key", "value")) }
        try delayOneWrite(of: [slow], by: .seconds(2))
        letTimePass(.seconds(3))
        try startWorkflow()
        let old = try overview(at: slow)
        XCTAssertEqual(old.runningCount, 0)
        XCTAssertTrue((1..<60_000).contains(old.nowMilliseconds - old.stateMilliseconds))
    }

    func test_aHungDiskAddsNoToleranceAfterSlowWrites() throws {
        let (first, hung) = (try leader(), try follower())
        let node = try XCTUnwrap(first.node)
        for group in node.cluster.groups { group.pace.delays.record(.seconds(10), now: first.loop.now) }
        try delayOneWrite(of: [hung], by: .seconds(300))
        letTimePass(.seconds(15))
        XCTAssertEqual(
            try overview(at: first).cluster.verdict, "3 of 3 nodes answer. The cluster stops if it loses another node.")
    }

    func test_aBacklogDuringSlowWritesIsNotBlamedOnWorkers() throws {
        try startWorkflow()
        let second = Temporal.StartWorkflowExecutionRequest(
            workflowID: "x", workflowType: .init(name: "t"), taskQueue: .init(name: "q"), requestID: "s")
        _ = try leader().ask { node throws(GRPCStatus) in try await node.call(second) }
        letTimePass(.seconds(61))
        let poll = Temporal.PollWorkflowTaskQueueRequest(taskQueue: .init(name: "q"), identity: "worker")
        _ = try leader().ask { node throws(GRPCStatus) in try await node.call(poll) }
        XCTAssertEqual(try overview(at: leader()).problems.map { $0.remedy.hasPrefix("Add workers") }, [true])
        try delayOneWrite(of: machines, by: .milliseconds(900))
        XCTAssertEqual(try overview(at: leader()).problems.map { $0.remedy.contains("disks") }, [true])
    }
}
