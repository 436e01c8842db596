import RaftoralBase
import RaftoralMessages
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Each machine has a host of its own, and so is a zone.
final class ZoneTests: ClusterOfGroups {
    func test_theSecondGroupIsLedFromItsSecondZoneUntilAnOperatorDecidesOtherwise() throws {
        let group = try addGroup()
        letTimePass(.seconds(40))
        XCTAssertEqual(try leader(of: group).node?.id, 5)
        try call(TransferLeaderRequest(groupID: group, nodeID: 6))
        letTimePass(.seconds(40))
        XCTAssertEqual(try leader(of: group).node?.id, 6)
    }
}
