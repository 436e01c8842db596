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

/// A cluster of three of whose disks one or all are full or slow.
final class DiskTroubleTests: ClusterOfThree {
    override var registry: WorkflowRegistry { .waiting }

    /// Puts, again and again, for a minute at most.
    private func isPutAtLast(_ machine: TestMachine, _ key: String, _ value: String) -> Bool {
        let end = world.now + .seconds(60)
        while world.now < end {
            if machine.put(key, value) { return true }
            letTimePass(.milliseconds(50))
        }
        return false
    }

    private func fill(_ machine: TestMachine) { machine.disk.limitCapacity(to: machine.disk.usedByteCount) }

    private func free(_ machine: TestMachine) { machine.disk.limitCapacity(to: nil) }

    /// Fills the disk of a follower, and what it has in reserve.
    private func useUp(_ machine: TestMachine) throws {
        fill(machine)
        let leader = try leader()
        for number in 0..<1000 where machine.node?.cluster.writes.isWaitingForSpace == false {
            XCTAssertTrue(leader.put("fill-\(number)", String(repeating: "x", count: 400)))
        }
        XCTAssertEqual(machine.node?.cluster.writes.isWaitingForSpace, true)
    }

    private func follower() throws -> TestMachine { try XCTUnwrap(machines.first { !isLeader($0) }) }

    func test_aSlowDiskCostsItsNodeTheLeadershipAndTheClusterLittle() throws {
        XCTAssertTrue(machines[1].put("before", "1"))
        let slow = try leader()
        let other = try XCTUnwrap(machines.first { $0 !== slow })
        slow.loop.workLatency = .seconds(20) ... .seconds(20)
        let begin = world.now
        // Asked again as a client would: what waits for the slow disk is not known to have failed.
        var count = 0
        while count < 20, world.now < begin + .seconds(60) {
            if other.put("meanwhile-\(count)", "1") { count += 1 }
        }
        XCTAssertEqual(count, 20)
        XCTAssertLessThan(world.now - begin, .seconds(12), "service is back long before the disk is")
        waitUntil("another one leads") { !isLeader(slow) }
        slow.loop.workLatency = 50_000...400_000
        waitUntil("the slow one catches up") { areEqual() }
    }

    func test_aFullDiskCostsItsNodeTheLeadershipOnly() throws {
        let full = try leader()
        fill(full)
        for number in 0..<1000 where isLeader(full) {
            let isTaken = machines[number % 3].put("key-\(number)", String(repeating: "x", count: 100))
            if !isTaken { letTimePass(.milliseconds(50)) }
        }
        XCTAssertFalse(isLeader(full), "another one leads")
        // The full node hands on what it is asked for: itself it will hear of it when there is room.
        for machine in machines where machine !== full {
            for number in 0..<30 {
                let value = String(repeating: "y", count: 400)
                XCTAssertTrue(isPutAtLast(machine, "\(machine.loop.host)-\(number)", value))
            }
        }
        XCTAssertFalse(isLeader(full))
        free(full)
        waitUntil("the full one catches up") { areEqual() }
        XCTAssertTrue(isPutAtLast(full, "after", "1"))
    }

    func test_runsLeaveAnOwnerWhoseDiskIsFull() throws {
        let owner = try follower()
        owner.begin("w", milliseconds: 5_000)
        try useUp(owner)
        let leader = try leader()
        waitUntil("another node finishes the run") { leader.status(of: "w") == .completed }
        XCTAssertEqual(owner.status(of: "w"), .running, "it does not know yet")
        free(owner)
        waitUntil("the full one catches up") { areEqual() }
    }

    func test_runsLeaveAnOwnerWhoseDiskStalls() throws {
        let owner = try follower()
        owner.begin("w", milliseconds: 5_000)
        owner.loop.workLatency = .seconds(300) ... .seconds(300)
        let leader = try leader()
        waitUntil("another node finishes the run") { leader.status(of: "w") == .completed }
        XCTAssertEqual(owner.status(of: "w"), .running, "it does not know yet")
    }

    /// Blocked by a step, it says from another thread that it lives. The same step would block the next owner.
    func test_runsStayWithAnOwnerThatWritesNothingBecauseItsLoopIsBlocked() throws {
        let owner = try follower()
        owner.begin("w", milliseconds: 3_600_000)
        let id = try XCTUnwrap(owner.node).id
        let leader = try leader()
        owner.loop.pause()
        for number in 0..<20 {
            leader.node?.cluster.peers.didHear(id)
            XCTAssertTrue(leader.put("\(number)", "1"))
            letTimePass(.milliseconds(500))
        }
        let run = leader.node?.observedNewestRun(workflowID: "w", in: .firstWorkflows)
        XCTAssertEqual(run?.owner, id)
        owner.loop.resume()
    }

    func test_aFollowerWithoutSpaceSaysSoAtOnce() throws {
        let full = try follower()
        try useUp(full)
        let begin = world.now
        let start = StartWorkflowRequest(workflowID: "w", type: "wait", input: Payload(data: Array("1".utf8)))
        let answers = [
            full.tryPut("key", "value"), full.tryGet("fill-0"),
            full.ask { node throws(GRPCStatus) in _ = try await node.startWorkflow(start) },
        ]
        let reason = "the disk of node \(try XCTUnwrap(full.node).id) with /data is full: free some space"
        for answer in answers {
            guard case .failure(let status)? = answer else { return XCTFail("it cannot know") }
            XCTAssertEqual(status.code, .resourceExhausted)
            XCTAssertEqual(status.message, "\(reason), and writes resume automatically")
        }
        XCTAssertLessThan(world.now - begin, .seconds(1))
        XCTAssertNil(try leader().status(of: "w"), "nothing was proposed")
        free(full)
        waitUntil("the full one catches up") { areEqual() }
        XCTAssertTrue(isPutAtLast(full, "key", "value"))
    }

    func test_aCallThatWaitedInVainIsToldWhichDiskStalls() throws {
        let slow = try follower()
        slow.loop.workLatency = .seconds(300) ... .seconds(300)
        guard case .failure(let status)? = slow.tryPut("key", "value") else { return XCTFail("it cannot know") }
        XCTAssertEqual(status.code, .unavailable)
        let reason = "the disk of node \(try XCTUnwrap(slow.node).id) with /data is slow. It is not known"
        XCTAssertTrue(status.message.hasPrefix(reason), status.message)
    }

    func test_whenAllDisksAreFullReadsGoOnAndWritesComeBackByThemselves() throws {
        XCTAssertTrue(machines[1].put("before", "1"))
        for machine in machines { fill(machine) }
        var refusal: GRPCStatus?
        for number in 0..<1000 where refusal == nil {
            guard case .failure(let status)? = machines[number % 3].tryPut("key-\(number)", "value") else { continue }
            if status.code == .resourceExhausted { refusal = status }
        }
        XCTAssertEqual(refusal?.message.contains("is full: free some space"), true, "\(String(describing: refusal))")
        // The leader whose disk was full first may still be handing over.
        letTimePass(.seconds(2))
        let terms = machines.map { $0.node?.observedGroups.map(\.term) ?? [] }
        let begin = world.now
        while world.now < begin + .seconds(30) {
            // One of them may have used up its reserve before the second was full; it lags behind until there is room.
            let readers = machines.filter { machine in
                if case .success? = machine.tryGet("before") { true } else { false }
            }
            XCTAssertGreaterThanOrEqual(readers.count, 2)
            XCTAssertTrue(readers.contains { isLeader($0) })
            letTimePass(.milliseconds(500))
        }
        // Nobody is better fit: leadership stays where it is, and elections do not eat the reserve.
        XCTAssertEqual(machines.map { $0.node?.observedGroups.map(\.term) ?? [] }, terms)
        for machine in machines { free(machine) }
        XCTAssertTrue(isPutAtLast(machines[0], "after", "1"), "writes come back")
        waitUntil("all are equal") { areEqual() }
    }

    /// A leader without a majority that has room tells the others that it takes nothing; and does not count what a leader
    /// of another group says in that way of itself, or the two would wait for each other for ever.
    func test_aLeaderWithoutAMajorityThatHasRoomSaysSo() throws {
        let machine = try leader()
        let node = try XCTUnwrap(machine.node)
        let others = try machines.filter { $0 !== machine }.map { try XCTUnwrap($0.node) }
        let led = try XCTUnwrap(node.cluster.groups[.firstWorkflows])
        func say(_ condition: DiskCondition, _ id: NodeID, to node: Node) {
            node.cluster.disk.record(condition.rawValue, "", of: id)
        }
        XCTAssertEqual(node.cluster.disk.advertisedCondition(world.now), .healthy)

        say(.full, others[0].id, to: node)
        XCTAssertEqual(node.cluster.disk.advertisedCondition(world.now), .healthy, "two of three have room")
        XCTAssertNil(node.cluster.disk.fullDisk(of: led))

        say(.full, others[1].id, to: node)
        XCTAssertEqual(node.cluster.disk.advertisedCondition(world.now), .fullMajority)
        XCTAssertEqual(node.cluster.disk.ownCondition(world.now), .healthy, "its own has room")
        XCTAssertEqual(node.cluster.disk.fullDisk(of: led), others.map(\.id).min())

        // Who hears of it takes no commands for that leader.
        let follower = others[0]
        let followed = try XCTUnwrap(follower.cluster.groups[.firstWorkflows])
        say(.fullMajority, node.id, to: follower)
        XCTAssertEqual(follower.cluster.disk.fullDisk(of: followed), node.id)

        // What other leaders say of their majorities counts for nothing in one's own.
        say(.fullMajority, others[0].id, to: node)
        say(.fullMajority, others[1].id, to: node)
        XCTAssertEqual(node.cluster.disk.advertisedCondition(world.now), .healthy)
        XCTAssertNil(node.cluster.disk.fullDisk(of: led))
    }
}
