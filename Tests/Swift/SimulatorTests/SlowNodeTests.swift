import RaftoralBase
import RaftoralMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// A node that stands still for some seconds causes no decision that lasts.
final class SlowNodeTests: ClusterOfGroups {
    private func pause(_ slot: Int, seconds: UInt64) {
        let loop = machines[slot].loop
        loop.pause()
        world.schedule(after: .seconds(seconds)) { loop.resume() }
    }

    private func refound(_ group: GroupID) throws {
        try call(
            JoinRequest(
                address: "new:7000", requestID: "\(world.now)", protocolLevel: protocolLevel, groupID: group,
                refoundsGroup: true, origin: membership.clusterID))
    }

    func test_aRecoveryReplacesAGroupOnlyIfItStaysSilent() throws {
        let group = try addGroup(nodeCount: 1)
        pause(3, seconds: 6)
        XCTAssertThrowsError(try refound(group)) { XCTAssertTrue("\($0)".contains("group 2 works"), "\($0)") }
        pause(3, seconds: 9)
        try refound(group)
        XCTAssertEqual(membership.expelledNodeIDs, [4])
    }

    func test_aRecoveryDoesNotWaitForNodesThatHaveEnded() throws {
        let group = try addGroup(nodeCount: 1)
        machines[3].end()
        let since = world.now
        try refound(group)
        XCTAssertLessThan(world.now - since, .seconds(3))
    }

    func test_aNewGroupWaitsAMomentForItsBestNodes() throws {
        try addSpares(7)
        letTimePass(.seconds(2))
        pause(3, seconds: 4)
        machines[6].end()
        letTimePass(.seconds(3))
        XCTAssertEqual(try call(AddGroupRequest()).nodeIDs, [4, 5, 6])
        XCTAssertEqual(try call(AddGroupRequest()).nodeIDs, [8, 9, 10])
    }
}
