import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import RaftoralProtobuf
import RaftoralStorage
import RaftoralStorageTesting
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Backups of several groups, and groups that return to a cluster.
final class GroupBackupTests: ClusterOfGroups {
    private func time(at machine: TestMachine) throws -> Int64 {
        try XCTUnwrap(machine.node).cluster.localGroup.logMilliseconds
    }

    private func begin(_ group: GroupID, at machine: TestMachine, cut: Int64, meanwhile: () -> Void = {}) throws
        -> BeginBackupResponse
    {
        var answer: Result<BeginBackupResponse, GRPCStatus>?
        let caller = TestCaller(of: machine, network)
        defer { caller.end() }
        caller.ask(BeginBackupRequest.methodPath, BeginBackupRequest(groupID: group, cutMilliseconds: cut).encoded()) {
            answer = $0.map { (try? BeginBackupResponse(decoding: $0)) ?? BeginBackupResponse() }
        }
        meanwhile()
        machine.pass { answer != nil }
        return try XCTUnwrap(answer).get()
    }

    private func fetch(_ begun: BeginBackupResponse, from machine: TestMachine) throws -> [UInt8] {
        var file: [UInt8] = []
        while file.count < begun.byteCount {
            file += try call(ReadBackupRequest(backupID: begun.backupID, offset: UInt64(file.count)), at: machine).data
        }
        try call(EndBackupRequest(backupID: begun.backupID), at: machine)
        return file
    }

    private func newMachine(with file: [UInt8], at path: String = "/backup") -> TestMachine {
        let machine = TestMachine(disk: FaultDisk(seed: 6), network: network, host: "n\(machines.count + 1)")
        try? machine.disk.createDirectory(parentDirectory(of: path))
        machine.disk.setContents(path, file)
        machines.append(machine)
        return machine
    }

    private func code(of body: () throws -> BeginBackupResponse) -> GRPCCode? {
        do { _ = try body() } catch { return (error as? GRPCStatus)?.code }
        return nil
    }

    func test_aBackupHasExactlyTheEntriesUpToItsTime() throws {
        try addGroup(nodeCount: 1)
        let leader = try leader()
        let follower = try XCTUnwrap(replicas(of: 1).first { $0 !== leader })
        let cut = try time(at: leader) + 300
        var earlierCount = 0
        let begun = try begin(1, at: follower, cut: cut) {
            for number in 0..<60 {
                XCTAssertTrue(leader.put("key-\(number)", ""))
                if leader.node?.cluster.machine.newestMilliseconds ?? .max <= cut { earlierCount += 1 }
                letTimePass(.milliseconds(10))
            }
        }
        XCTAssertTrue((1..<60).contains(earlierCount))
        let outcome = try XCTUnwrap(newMachine(with: try fetch(begun, from: follower)).restore("/backup")).get()
        XCTAssertEqual(outcome.counts.variables, earlierCount)
        XCTAssertEqual(outcome.membership.record(of: 2)?.phase, .awaited)
        XCTAssertNotNil(follower.value(of: "key-59"))
    }

    func test_aNodeRefusesWhatItCannotGiveExactly() throws {
        try addGroup(nodeCount: 1)
        let node = machines[0]
        XCTAssertTrue(node.put("key", ""))
        let now = try time(at: node)
        XCTAssertEqual(code { try begin(0, at: node, cut: 0) }, .failedPrecondition)
        XCTAssertEqual(code { try begin(2, at: node, cut: 0) }, .unavailable)
        for past in [now - 1_000, .min] { XCTAssertEqual(code { try begin(1, at: node, cut: past) }, .aborted) }
        for far in [now + BackupCut.cutLeadMillisecondsMax + 10_000, .max] {
            XCTAssertEqual(code { try begin(1, at: node, cut: far) }, .outOfRange)
        }
        _ = try begin(1, at: node, cut: try time(at: node) + 300)
    }

    func test_aStalledStoreDoesNotHoldTheReplicaForLong() throws {
        try addGroup(nodeCount: 1)
        let leader = try leader()
        let follower = try XCTUnwrap(replicas(of: 1).first { $0 !== leader })
        follower.stallsStateStores = true
        // A batch is under way, so the one for the backup is taken only after the replica has continued.
        for _ in 0...limits.node.storeEntryCount { XCTAssertTrue(leader.put("early", "")) }
        let found = code {
            try begin(1, at: follower, cut: try time(at: leader) + 100) {
                letTimePass(.seconds(1))
                XCTAssertTrue(leader.put("late", ""))
                letTimePass(.seconds(1))
                XCTAssertNil(follower.value(of: "late"))
                letTimePass(.seconds(4))
                XCTAssertNotNil(follower.value(of: "late"))
                follower.stallsStateStores = false
            }
        }
        XCTAssertEqual(found, .aborted)
    }

    func test_theFilesDecideASplitAndNotGroupZero() throws {
        try register("shop")
        let begun = try begin(1, at: machines[0], cut: 0)
        let file = try fetch(begun, from: machines[0])
        try split(["shop"], nodeCount: 1)
        let manifest = BackupManifest(
            clusterID: membership.clusterID, milliseconds: 1, directory: membership.encoded(),
            parts: [.init(group: 1, index: begun.appliedIndex)])
        let machine = newMachine(with: file, at: manifest.stagedPath(of: 1, in: "/folder"))
        try manifest.complete(in: "/folder", disk: machine.disk)
        let outcome = try XCTUnwrap(machine.restore("/folder")).get()
        XCTAssertEqual(outcome.membership.workflowGroups, [1])
        XCTAssertEqual(outcome.membership.group(ofNamespace: "shop"), 1)
        let node = try XCTUnwrap(machine.start()).get()
        waitUntil("the plan has ended") { node.cluster.machine.split?.phase == .aborted }
        XCTAssertEqual(node.cluster.machine.ownedNamespaces.map(\.name), ["default", "shop"])
    }

    func test_aSurvivorMayKnowMoreOfASplitThanItsGroupZero() throws {
        let known = MembershipState(
            clusterID: "c", protocolLevel: protocolLevel,
            groups: [GroupRecord(groupID: 2, phase: .planned, sourceGroupID: 1)])
        func replica(of group: GroupID, _ phase: SplitState.Phase, plan: GroupID = 2) -> Refounding.Replica {
            .init(
                group: group, last: 9, split: SplitState(plan: plan, index: 5, founders: [], phase: phase),
                membership: known)
        }
        XCTAssertEqual(replica(of: 1, .frozen).decidedMembership?.workflowGroups, [1])
        XCTAssertNil(replica(of: 2, .frozen).decidedMembership)
        XCTAssertEqual(replica(of: 1, .committed).decidedMembership?.workflowGroups, [1, 2])
        XCTAssertEqual(replica(of: 2, .committed).decidedMembership?.workflowGroups, [1, 2])
        let aborted = known.continuing(with: [1])
        XCTAssertEqual(try Refounding.origin(of: replica(of: 1, .frozen), in: aborted), "c")
        for later in [replica(of: 1, .committed), replica(of: 2, .committed), replica(of: 1, .frozen, plan: 3)] {
            XCTAssertThrowsError(try Refounding.origin(of: later, in: aborted))
        }
    }
}
