import RaftoralBase
import RaftoralStorage
import RaftoralStorageTesting
import RaftoralMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Copies of a node's data directory, beside the original and in its place.
final class CopiedDirectoryTests: ClusterOfThree {
    /// The machine's process is gone, and starts again from the same disk, or from another one.
    @discardableResult
    private func restart(_ index: Int, from disk: FaultDisk? = nil) -> Result<Node, NodeError>? {
        let former = machines[index]
        former.end()
        let machine = TestMachine(disk: disk ?? former.disk, network: network, host: former.loop.host)
        machine.seed = former.seed + 1
        machines[index] = machine
        return machine.start(untilItLeads: false)
    }

    private func write(_ count: Int, line: UInt = #line) {
        for number in 0..<count { XCTAssertTrue(machines[0].put("key-\(number)", "value"), line: line) }
    }

    /// As a service manager does that starts it again and again.
    private func raiseIncarnation(on disk: FaultDisk, by count: Int) throws {
        for _ in 0..<count {
            let directory = try DataDirectory.open("/data", disk: disk)
            _ = try directory.beginIncarnation()
            directory.close()
        }
    }

    private func refusal(_ outcome: Result<Node, NodeError>?) -> (originalRuns: Bool, reason: String)? {
        guard case .failure(.refusedCopy(_, _, _, let reason, let originalRuns))? = outcome else { return nil }
        return (originalRuns, reason)
    }

    func test_aCopyBesideTheOriginalIsRefused() throws {
        let copy = machines[2].disk.copy()
        for restarts in [0, 1, 5] {
            try raiseIncarnation(on: copy, by: restarts)
            let twin = TestMachine(disk: copy, network: network, host: "n4")
            let refusal = refusal(twin.start(untilItLeads: false))
            XCTAssertEqual(refusal?.originalRuns, true, twin.outcomeText)
            twin.end()
        }
        XCTAssertNil(machines[2].stopReason)
        XCTAssertTrue(machines[2].put("key", "value"))
        restart(2)
        XCTAssertTrue(machines[2].put("key", "other value"), "its original may start again")
    }

    /// An old node may be repaired, which removes it from the cluster: never one that runs.
    func test_aMemberWithoutContactToTheOriginalDoesNotDecideThatItIsGone() throws {
        let copy = machines[2].disk.copy()
        write(20)
        letTimePass(.seconds(5))
        for (from, to) in [("n1", "n3"), ("n3", "n1")] { network.block(from, to) }
        letTimePass(.seconds(60))
        let twin = TestMachine(disk: copy, network: network, host: "n4")
        let refusal = refusal(twin.start(untilItLeads: false))
        XCTAssertEqual(refusal?.originalRuns, true, twin.outcomeText)
        twin.end()
        network.healAll()
    }

    /// The others take the original for gone, because what it sends is late. Its copy then passes for an old node.
    func test_aRepairDoesNotRemoveANodeThatRuns() throws {
        let copy = machines[2].disk.copy()
        write(20)
        letTimePass(.seconds(5))
        for other in ["n1", "n2"] { network.block("n3", other) }
        world.schedule(after: .milliseconds(1_300)) { [network] in network.healAll() }
        let twin = TestMachine(disk: copy, network: network, host: "n4")
        twin.repairsFromPeers = true
        let outcome = twin.start(peers: machines.map(\.address), untilItLeads: false)
        guard case .failure(.cannotRepair(let reason))? = outcome else { return XCTFail(twin.outcomeText) }
        XCTAssertEqual(reason, "node 3 still runs")
        twin.end()
        XCTAssertNil(machines[2].stopReason)
        XCTAssertTrue(machines[2].put("key", "value"))
    }

    func test_anOlderCopyIsRefusedInThePlaceOfTheOriginal() throws {
        let copy = machines[2].disk.copy()
        restart(2)
        write(20)
        var refusal = refusal(restart(2, from: copy))
        XCTAssertEqual(refusal?.originalRuns, false, machines[2].outcomeText)
        XCTAssertEqual(
            refusal?.reason, "another copy of this data directory has been started as node 3")
        // Once it has been started more often than the original, its log tells.
        try raiseIncarnation(on: copy, by: 5)
        refusal = self.refusal(restart(2, from: copy))
        XCTAssertEqual(refusal?.reason.contains("has acknowledged entry"), true, machines[2].outcomeText)
    }

    /// After a power cut one member that is back knows enough, whoever led.
    func test_anOlderCopyIsRefusedWithoutALeader() throws {
        for index in 0..<2 {
            let copy = machines[2].disk.copy()
            write(20)
            letTimePass(.seconds(5))
            let original = machines[2].disk
            for machine in machines { machine.end(losesPower: true) }
            try raiseIncarnation(on: copy, by: 5)
            guard case .success? = restart(index) else { return XCTFail(machines[index].outcomeText) }
            XCTAssertNotNil(refusal(restart(2, from: copy)), machines[2].outcomeText)
            guard case .success? = restart(2, from: original) else { return XCTFail(machines[2].outcomeText) }
            restart(1 - index)
            waitUntil("they agree again") { areEqual() }
        }
    }

    /// A member that was away when the copy started refuses it as soon as they meet.
    func test_aCopyThatNobodyWasThereToRefuseStopsLater() throws {
        let copy = machines[2].disk.copy()
        write(20)
        letTimePass(.seconds(5))
        for machine in machines { machine.end() }
        guard case .success? = restart(2, from: copy) else { return XCTFail(machines[2].outcomeText) }
        restart(0)
        let stopped = machines[2]
        machines[0].pass { stopped.stopReason != nil }
        guard case .refusedCopy? = stopped.stopReason else {
            return XCTFail("\(String(describing: stopped.stopReason))")
        }
        XCTAssertNil(machines[0].stopReason)
    }

    /// Whoever is killed and started at once is never taken for a copy, nor kept waiting.
    func test_aNodeThatWasNotCopiedIsNeverRefused() throws {
        for round in 0..<12 {
            write(3)
            let before = world.now
            guard case .success? = restart(round % 3) else { return XCTFail(machines[round % 3].outcomeText) }
            XCTAssertLessThan(world.now - before, .milliseconds(500))
            waitUntil("they agree again") { areEqual() }
            for machine in machines { XCTAssertNil(machine.stopReason) }
        }
    }

    /// The others have not heard of the end of the earlier instance.
    func test_aMachineThatLosesPowerTakesItsPlaceAgain() throws {
        for _ in 0..<2 {
            let former = machines[2]
            network.hostDown(former.loop, silently: true)
            guard case .success? = restart(2) else { return XCTFail(machines[2].outcomeText) }
            waitUntil("it catches up") { areEqual() }
            XCTAssertTrue(machines[2].put("key", "value"))
        }
    }

    func test_damageToWhatIsKnownOfOthersStopsNobody() throws {
        letTimePass(.seconds(5))
        let disk = machines[0].disk
        machines[0].end()
        XCTAssertNotNil(disk.contents("/data/instances"))
        disk.flip("/data/instances", at: 20, mask: 1)
        guard case .success? = restart(0) else { return XCTFail(machines[0].outcomeText) }
        waitUntil("they agree again") { areEqual() }
    }
}
