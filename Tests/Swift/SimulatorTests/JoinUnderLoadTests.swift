import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralStorageTesting
import RaftoralMessages
import RaftoralTemporalMessages
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows
@testable import RaftoralRuntime

/// A node joins a cluster of one whose state takes long to copy, while somebody writes all the time.
final class JoinUnderLoadTests: XCTestCase {
    private let world = SimulatedWorld(seed: 5)
    private lazy var network = SimulatedNetwork(world: world)
    private lazy var first = machine("n1")
    private lazy var joiner = machine("n2")

    override func tearDown() { for machine in [first, joiner] { machine.end() } }

    /// The log in memory is too short for what is written while an image is copied.
    private func machine(_ host: String) -> TestMachine {
        let machine = TestMachine(disk: FaultDisk(seed: 3), network: network, host: host)
        machine.limits.node.imageHeldEntryCountMax = 8
        machine.limits.node.imageBytesPerSecondMax = 1 << 20
        machine.limits.node.unstoredEntryCountMax = 2_000
        machine.limits.node.catchUpRetryMilliseconds = 100
        return machine
    }

    private final class Load {
        var isOver = false
        var count = 0
        /// Between one write and the next.
        var pause = Nanoseconds.milliseconds(4)
        /// Proposed after every fifth write, once the node has made an image.
        var command: ExecutionCommand?
    }

    private let load = Load()

    /// Writes one value after the other until the load is over.
    private func begin() throws {
        guard case .success(let node) = first.start() else { return XCTFail(first.outcomeText) }
        let bound = LoopBound((node: node, load: load), to: first.loop)
        first.loop.start {
            let (node, load) = bound.value
            while !load.isOver {
                let value = Array("\(load.count)-".utf8) + [UInt8](repeating: 120, count: 400)
                let isPut = (try? await node.put(PutRequest(key: "key-\(load.count % 150)", value: value))) != nil
                if isPut { load.count += 1 }
                if let command = load.command, load.count % 5 == 0, node.cluster.node.metrics.images.made > 0 {
                    node.workflows.group.propose(command) { _ in }
                    if node.cluster.node.metrics.images.catchUpBytes > 0 { load.command = nil }
                }
                if load.pause > 0 {
                    await withCheckedContinuation { continuation in
                        _ = node.cluster.node.environment.clock.schedule(after: load.pause) { continuation.resume() }
                    }
                }
            }
        }
        first.pass { load.count >= 200 }
        let started = joiner.start(peers: [first.address], untilItLeads: false)
        guard case .success? = started else { return XCTFail(joiner.outcomeText) }
    }

    private func voterCount() -> Int { first.node?.observedGroups.map(\.configuration.voters.count).min() ?? 0 }

    func test_itBecomesAVoterHoweverLongTheCopyTakes() throws {
        first.limits.node.caughtUpEntryCount = 20
        try begin()
        let node = try XCTUnwrap(first.node)
        first.pass {
            XCTAssertTrue(sendsOnlyCompactedEntries(node), "after \(load.count) writes")
            return voterCount() == 2
        }
        XCTAssertEqual(voterCount(), 2, "after \(load.count) writes")
        XCTAssertGreaterThan(
            node.cluster.node.metrics.images.catchUpBytes, 0, "what followed the image came from the disk")
        load.isOver = true
        first.pass { digests(first) == digests(joiner) }
        XCTAssertEqual(digests(first), digests(joiner))
        first.pass { node.cluster.catchUps.startIndexes(of: .firstWorkflows).min() == nil }
        XCTAssertNil(node.cluster.catchUps.startIndexes(of: .firstWorkflows).min(), "nothing is kept for it any more")
    }

    func test_commandsAboveTheLimitOfRequestsReachItFromTheDisk() throws {
        let byteCountMax = 132 << 10
        for machine in [first, joiner] {
            machine.limits.wire.messageByteCountMax = byteCountMax
            machine.limits.raft.messageByteCountMax = 16 << 10
            machine.limits.node.commandByteCountMax = 66 << 10
        }
        let input = Payload(data: [UInt8](repeating: 1, count: byteCountMax)).list
        let signal = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "nobody"), signalName: "large", input: input)
        load.command = .signal(.init(request: signal))
        try begin()
        let node = try XCTUnwrap(first.node)
        first.pass { voterCount() == 2 }
        load.isOver = true
        first.pass { digests(first) == digests(joiner) }
        XCTAssertEqual(digests(first), digests(joiner))
        XCTAssertGreaterThan(
            node.cluster.node.metrics.images.catchUpBytes, UInt64(byteCountMax), "a large one came from the disk")
    }

    /// What the log in memory still has may not be committed, or not be what the disk has there.
    private func sendsOnlyCompactedEntries(_ node: Node) -> Bool {
        node.cluster.catchUps.transfers.allSatisfy { receiver, transfer in
            guard let last = transfer.inflight.last?.last, let group = node.cluster.groups[receiver.group] else {
                return true
            }
            return last < group.log.firstIndex
        }
    }

    private func digests(_ machine: TestMachine) -> [UInt64] {
        machine.node?.observedGroups.map(\.appliedDigest) ?? []
    }

    func test_anotherImageBringsItOnWhenSegmentsCannotBeRead() throws {
        if Variants.areAll { load.pause = 0 }
        first.limits.node.caughtUpEntryCount = 20
        try begin()
        let node = try XCTUnwrap(first.node)
        first.pass { node.cluster.node.metrics.images.catchUpBytes > 0 }
        let made = node.cluster.node.metrics.images.made
        // The last ones are in use.
        let segments = first.disk.paths.filter { $0.hasPrefix("/data/log/") && $0.hasSuffix(".log") }.sorted()
        XCTAssertGreaterThan(segments.count, 3)
        for segment in segments.dropLast(3) { first.disk.setContents(segment, []) }
        first.pass { voterCount() == 2 }
        XCTAssertEqual(voterCount(), 2, "after \(load.count) writes")
        XCTAssertGreaterThan(node.cluster.node.metrics.images.made, made)
    }

    /// Without room for what it would have to keep, the leader can bring nobody on who is this far behind. As a voter it would
    /// hold up every write.
    func test_itStaysALearnerAsLongAsTheLogDoesNotReachBackToIt() throws {
        if Variants.areAll { load.pause = 0 }
        first.limits.log.retainedByteCountMax = 0
        try begin()
        let group = try XCTUnwrap(first.node?.cluster.groups[.firstWorkflows])
        first.pass {
            joiner.node?.cluster.node.metrics.images.installed ?? 0 > 4 || group.configuration.voters.count > 1
        }
        XCTAssertEqual(group.configuration.voters.count, 1, "after \(load.count) writes")
        let count = load.count
        first.pass { load.count > count + 10 }
        XCTAssertGreaterThan(load.count, count + 10, "nothing holds the writes up")
        load.isOver = true
        first.pass { voterCount() == 2 }
        XCTAssertEqual(voterCount(), 2)
    }
}
