import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralRouter
@testable import RaftoralSimulator

/// The times after which a node probes, gives up and forgets the nodes that it forwards to.
final class RoutingLimitTests: ClusterOfGroups {
    /// Gives `body` what a follower knows about its leader. Only `body` ticks, and no answer arrives meanwhile.
    private func withLeader(_ body: @escaping (Replicas, Replicas.Replica) -> Void) throws {
        let follower = try XCTUnwrap(machines.first { !isLeader($0) })
        let router = try XCTUnwrap(follower.node).cluster.router
        let replicas = Replicas(try XCTUnwrap(router.groups).directory, environment: router.environment, limits: limits)
        var hasRun = false
        follower.loop.deliver { [self] in
            guard let leader = choose(replicas) else { return }
            body(replicas, leader)
            replicas.close()
            hasRun = true
        }
        waitUntil("the follower knows its leader") { hasRun }
    }

    private func choose(_ replicas: Replicas) -> Replicas.Replica? {
        replicas.choose(in: .firstWorkflows, wantsLeader: true, acceptsUnfitLeader: false)
    }

    private func milliseconds(ticking replicas: Replicas, until condition: () -> Bool) -> UInt64 {
        var count: UInt64 = 0
        while count < 1_000, !condition() {
            replicas.tick()
            count += 1
        }
        return count * limits.raft.tickMilliseconds
    }

    func testAQuietNodeIsProbedAndASilentOneIsGivenUp() throws {
        try withLeader { [self] replicas, leader in
            leader.channels.call(ProbeGroupRequest.methodPath, [], to: leader.id, at: leader.address, timeout: nil) {
                _ in
            }
            XCTAssertEqual(
                milliseconds(ticking: replicas) { leader.channels.callCount == 2 }, Replicas.quietMilliseconds)
            XCTAssertEqual(milliseconds(ticking: replicas) { !leader.seemsFit }, Replicas.silenceMillisecondsMax)
            XCTAssertEqual(leader.channels.callCount, 0)
        }
    }

    func testANodeWithoutCallsIsProbedLessOften() throws {
        try withLeader { [self] replicas, leader in
            let time = milliseconds(ticking: replicas) {
                replicas.areAllUnfit(in: .firstWorkflows) || leader.channels.callCount > 0
            }
            XCTAssertEqual(time, Replicas.probeMilliseconds + limits.raft.tickMilliseconds)
        }
    }

    func testANodeThatIsNotNeededIsForgotten() throws {
        try withLeader { [self] replicas, leader in
            let idleTicks = limits.ticks(Replicas.idleMilliseconds)
            for _ in 1..<idleTicks { replicas.tick() }
            XCTAssertIdentical(choose(replicas), leader)
            for _ in 0..<idleTicks { replicas.tick() }
            XCTAssertNotIdentical(choose(replicas), leader)
        }
    }

    func testThePausesOfACallForAFrozenNamespaceDoubleUpToTheirLimit() throws {
        try addSpares(1)
        letTimePass(.seconds(1))
        var times: [Nanoseconds] = []
        try XCTUnwrap(machines[0].node).cluster.router.standingOfName = { [world] _ in
            if times.last != world.now { times.append(world.now) }
            return .frozen
        }
        XCTAssertThrowsError(try call(Temporal.CountWorkflowExecutionsRequest(namespace: "shop")))
        let pauses = zip(times.dropFirst(), times).map { ($0 - $1) / 1_000_000 }
        XCTAssertEqual(Array(pauses.prefix(3)), [1, 2, 4].map { $0 * RoutedCall.pauseMillisecondsMin })
        XCTAssertEqual(pauses.max(), RoutedCall.pauseMillisecondsMax)
    }
}
