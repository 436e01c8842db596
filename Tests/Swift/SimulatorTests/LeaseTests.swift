import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime
import RaftoralStorageTesting
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Three nodes with a lag bound of 4 s. The test plays the archive: it only reports the archived index.
final class LeaseTests: ClusterOfThree {
    // Sendable, because a simulation has one thread.
    private final class Attempts: @unchecked Sendable { var numbers: [UInt32] = [] }
    private struct Failure: Error {}

    private let attempts = Attempts()
    private var isArchiving = true

    override var idlesAfterJoins: Bool { false }
    override var archive: ArchiveConfiguration? { archive(bound: 4_000) }

    override var limits: Limits {
        var limits = TestMachine.limits
        limits.node.pendingProposalCountMax = 20
        limits.log.segmentByteCount = 256 << 10
        (limits.log.reserveByteCount, limits.log.fillByteCount) = (64 << 10, 64 << 10)
        return limits
    }

    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("failing") { [attempts] (context, seconds: Int) -> Int in
            let retry = RetryPolicy(
                attemptCountMax: .max, initialBackoff: .milliseconds(100), backoffFactor: 1,
                durationMax: .seconds(seconds))
            return try await context.step("fail", timeout: .seconds(1), retry: retry, on: .threadPool) { token -> Int in
                attempts.numbers.append(token.attempt)
                throw Failure()
            }
        }
        return registry
    }

    override func setUp() {
        // The nodes start and join while the archive is down.
        super.setUp()
        XCTAssertLessThan(world.now, .seconds(10))
        upload()
        waitUntilReady()
    }

    private func archive(bound: UInt64?) -> ArchiveConfiguration {
        var archive = ArchiveConfiguration(location: "/archive")
        (archive.isPlain, archive.lagMillisecondsMax) = (true, bound)
        return archive
    }

    private func upload() {
        for cluster in clusters where isArchiving && cluster.group.isLeader && cluster.archiveSource != nil {
            cluster.node.archive.advance(to: cluster.group.appliedIndex, ageMilliseconds: 0)
        }
        world.schedule(after: .milliseconds(500)) { [weak self] in self?.upload() }
    }

    private var clusters: [Cluster] { machines.compactMap { $0.node?.cluster } }
    private var bounds: Set<UInt64?> { Set(clusters.map(\.fence.boundMilliseconds)) }

    private func waitUntilReady(line: UInt = #line) {
        waitUntil("all are ready", line: line) { clusters.allSatisfy(\.unreadyReasons.isEmpty) }
    }

    private func restart(_ places: [Int], _ archive: ArchiveConfiguration?, abandoning: UInt64? = nil) throws {
        for place in places {
            let old = machines[place]
            old.end()
            let new = TestMachine(disk: old.disk, network: network, host: old.loop.host)
            (new.registry, new.archive, new.abandonedArchiveIndex, new.seed) = (
                registry, archive, abandoning, world.now
            )
            machines[place] = new
            _ = try XCTUnwrap(new.start(peers: [machines[(place + 1) % 3].address], untilItLeads: false)).get()
        }
    }

    private func startFailing(on machine: TestMachine, forSeconds seconds: Int = 3_600) throws {
        let start = StartWorkflowRequest(
            workflowID: "w", type: "failing", input: Payload(data: Array("\(seconds)".utf8)))
        _ = try XCTUnwrap(machine.ask { node throws(GRPCStatus) in try await node.startWorkflow(start) }).get()
        waitUntil("the step is tried") { attempts.numbers.count > 2 }
    }

    private func assertRefused<Value>(_ result: Result<Value, GRPCStatus>?, _ reason: String, line: UInt = #line) {
        guard case .failure(let status)? = result else { return XCTFail("it is not refused", line: line) }
        XCTAssertEqual(status.code, .unavailable, line: line)
        XCTAssertTrue(status.message.contains(reason), status.message, line: line)
    }

    private func assertLeasesLast(line: UInt = #line) {
        let end = world.now + .seconds(10)
        machines[0].pass { world.now >= end || !clusters.allSatisfy(\.fence.mayServe) }
        XCTAssertEqual(clusters.compactMap(\.fence.problem), [], line: line)
    }

    func testAnOutageEndsCallsAndAttemptsWithinTheBoundAndBothResume() throws {
        try startFailing(on: machines[1])
        assertLeasesLast()
        XCTAssertEqual(bounds, [4_000])
        isArchiving = false
        letTimePass(.seconds(4))
        let count = attempts.numbers.count
        for machine in machines {
            assertRefused(machine.tryPut("k", "v"), "has no lease")
            assertRefused(machine.tryGet("k"), "has no lease")
        }
        letTimePass(.seconds(8))
        XCTAssertNotNil(try machines[1].ask { node throws(GRPCStatus) in try await node.beginBackup() }?.get())
        XCTAssertEqual(attempts.numbers.count, count)
        isArchiving = true
        waitUntilReady()
        XCTAssertTrue(machines[2].put("k", "v"))
        waitUntil("the step is tried again") { attempts.numbers.count > count }
        XCTAssertEqual(attempts.numbers, Array(1...UInt32(attempts.numbers.count)), "waiting uses up no attempt")
    }

    func testNoPostponedAttemptBeginsAfterTheDurationOfItsPolicy() throws {
        try startFailing(on: machines[1], forSeconds: 5)
        isArchiving = false
        letTimePass(.seconds(7))
        let count = attempts.numbers.count
        isArchiving = true
        waitUntil("the run fails") { machines[1].node?.workflows.engine.count(of: .failed) == 1 }
        XCTAssertEqual(attempts.numbers.count, count)
    }

    func testACommandThatCommitsAfterTheLeaseIsAnsweredWhenItReturns() throws {
        let caller = TestCaller(of: machines[1], network)
        defer { caller.end() }
        isArchiving = false
        letTimePass(.milliseconds(500))
        letTimePass(clusters[1].fence.renewals.end - machines[1].loop.continuousNow - .milliseconds(100))
        for machine in machines { machine.loop.workLatency = .milliseconds(200) ... .milliseconds(200) }
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(PutRequest.methodPath, PutRequest(key: "k", value: [65]).encoded()) { answer = $0 }
        letTimePass(.seconds(2))
        XCTAssertEqual(machines[1].value(of: "k"), "A")
        XCTAssertNil(answer)
        isArchiving = true
        waitUntil("it is answered") { answer != nil }
        XCTAssertNoThrow(try answer?.get())
    }

    func testACallRightAfterAStartWaitsForTheFirstLease() throws {
        try restart([1], archive)
        XCTAssertFalse(clusters[1].fence.mayServe)
        XCTAssertTrue(machines[1].put("k", "v"))
    }

    func testRenewalsPassTheLimitOfPendingCommands() throws {
        var outcomes: [Bool] = []
        let group = clusters[1].group
        machines[1].loop.deliver { [limits] in
            let bytes = [UInt8](repeating: 0xFF, count: 8)
            for _ in 0..<limits.node.pendingProposalCountMax {
                group.replicate(bytes, nil, byteCountMax: .max) { _ in }
            }
            for payload in [bytes, FenceEntry.renewal(boundMilliseconds: 4_000, members: []).encoded] {
                group.replicate(payload, nil, byteCountMax: .max) { outcomes.append((try? $0.get()) != nil) }
            }
        }
        waitUntil("both have ended") { outcomes.count == 2 }
        XCTAssertEqual(outcomes, [false, true])
    }

    func testRenewalsUseTheReserveOfFullDisks() throws {
        for machine in machines { machine.disk.limitCapacity(to: machine.disk.usedByteCount + (300 << 10)) }
        waitUntil("all disks are full") { clusters.allSatisfy(\.disk.isFull) }
        XCTAssertFalse(machines[1].put("k", "v"))
        assertLeasesLast()
    }

    func testTheBoundOfARemovedMemberCountsUntilItsLeaseIsOver() throws {
        try restart([2], archive(bound: 12_000))
        waitUntilReady()
        let (id, end) = (
            clusters[2].node.id, world.now + clusters[2].fence.renewals.end - machines[2].loop.continuousNow
        )
        machines.removeLast().end()
        _ = try machines[0].ask { node throws(GRPCStatus) in try await node.call(RemoveRequest(nodeID: id)) }?.get()
        waitUntil("the bound falls") { bounds.contains(4_000) }
        XCTAssertGreaterThan(world.now, end)
    }

    func testANodeWithoutTheBoundServesOnceTheArchiveShowsThat() throws {
        isArchiving = false
        try restart([2], nil)
        waitUntil("new objects have no bound") { bounds == [nil] }
        assertRefused(machines[2].tryPut("k", "v"), "--abandon-archive")
        isArchiving = true
        waitUntilReady()
        try restart([0, 1], archive(bound: nil))
        isArchiving = false
        waitUntilReady()
        XCTAssertTrue(machines.allSatisfy { $0.put("k", "v") })
    }

    func testALostArchiveIsAbandonedByTheIndexInTheRefusal() throws {
        isArchiving = false
        try restart([0, 1, 2], nil, abandoning: 1)
        assertRefused(machines[2].tryPut("k", "v"), "--abandon-archive")
        let index = clusters[2].fence.problem?.split(separator: " ").last.flatMap { UInt64($0) }
        try restart([1], nil, abandoning: try XCTUnwrap(index))
        waitUntilReady()
        XCTAssertTrue(machines.allSatisfy { $0.put("k", "v") })
        assertAtRest()
    }

    private func assertAtRest(line: UInt = #line) {
        letTimePass(.seconds(3))
        let (indexes, count) = (clusters.map(\.group.appliedIndex), attempts.numbers.count)
        letTimePass(.seconds(12))
        XCTAssertEqual(clusters.map(\.group.appliedIndex), indexes, line: line)
        XCTAssertEqual(attempts.numbers.count, count, line: line)
    }

    func testAStoppedClusterEndsItsWaitsAndStaysStopped() throws {
        func stop(_ machine: TestMachine, _ id: String) -> Result<StopClusterResponse, GRPCStatus>? {
            machine.ask { node throws(GRPCStatus) in try await node.call(StopClusterRequest(clusterID: id)) }
        }
        try startFailing(on: machines[1])
        let caller = TestCaller(of: machines[2], network)
        defer { caller.end() }
        var (poll, result): (Result<[UInt8], GRPCStatus>?, Result<GetWorkflowResultResponse, GRPCStatus>?) = (nil, nil)
        let request = Temporal.PollActivityTaskQueueRequest(taskQueue: .init(name: "q"))
        caller.ask(type(of: request).methodPath, request.encoded()) { poll = $0 }
        machines[2].loop.deliver { [router = clusters[2].router] in
            router.call(GetWorkflowResultRequest(workflowID: "w"), timeout: nil) { result = $0 }
        }
        XCTAssertThrowsError(try stop(machines[1], "other")?.get())
        letTimePass(.seconds(1))
        XCTAssertNil(poll)
        let stopped = try XCTUnwrap(stop(machines[1], clusters[0].node.clusterID)).get()
        let count = attempts.numbers.count
        letTimePass(.seconds(1))
        assertRefused(poll, "has stopped")
        assertRefused(result, "has stopped")
        assertAtRest()
        try restart([0, 1, 2], nil)
        for machine in machines { assertRefused(machine.tryGet("k"), "has stopped") }
        XCTAssertEqual(try stop(machines[2], stopped.clusterID)?.get().index, stopped.index)
        assertAtRest()
        XCTAssertEqual(attempts.numbers.count, count)
    }

    func testASealStopsAllNodesAndARecoveryClearsTheStop() throws {
        clusters[0].fence.didMeetSeal(successor: "next")
        XCTAssertFalse(clusters[0].fence.admitsAnswer(isAcknowledgement: true))
        letTimePass(.seconds(1))
        for machine in machines { assertRefused(machine.tryPut("k", "v"), "has become cluster next") }
        for machine in machines { machine.end() }
        machines = [TestMachine(disk: machines[0].disk, network: network)]
        _ = try XCTUnwrap(machines[0].recover()).get()
        _ = try XCTUnwrap(machines[0].start()).get()
        XCTAssertTrue(machines[0].put("k", "v"))
    }

    func testARecoveryRefusesAHigherProtocolLevel() throws {
        let newer = TestMachine(disk: FaultDisk(seed: 1))
        newer.protocolLevel += 1
        _ = try XCTUnwrap(newer.start()).get()
        newer.end()
        guard case .failure(.protocolTooOld)? = TestMachine(disk: newer.disk).recover() else {
            return XCTFail("recovered")
        }
    }
}
