import RaftoralBase
import RaftoralMessages
import XCTest

@testable import RaftoralFeatures

final class GroupAdviceTests: XCTestCase {
    /// Nodes 1 to 3 are group 1, and nodes 4 to 6 group 2, which has the given facts.
    private func report(zones: String = "abcabc", _ facts: NodeFacts) -> ClusterReport {
        var survey = ClusterSurvey.Result()
        for (number, zone) in zip(UInt64(1)..., zones) {
            let id = NodeID(number)
            survey.status.members.append(
                ClusterMember(nodeID: id, givenZone: "\(zone)", otherGroupID: number > 3 ? 2 : 0))
            survey.answers[id] = GetNodeReportResponse(facts: number > 3 ? facts : NodeFacts(archiveMilliseconds: 9))
        }
        survey.status.groups = [
            GroupStatus(groupID: 0, leaderNodeID: 1, replicas: [.init(nodeID: 1, isVoter: true)]),
            GroupStatus(groupID: 1, leaderNodeID: 1), GroupStatus(groupID: 2, leaderNodeID: 4),
        ]
        return survey.report(hasLeader: true, upgradeAdvice: nil, nowMilliseconds: 10)
    }

    func testALargeGroupGetsAdviceAndStaysWell() {
        XCTAssertEqual(report(NodeFacts(storeBytes: (200 << 30) - 1)).notes, [])
        let large = report(NodeFacts(storeBytes: 200 << 30))
        XCTAssertEqual(large.notes.map { $0.contains("raftoral group split 2") }, [true])
        XCTAssertEqual(large.health, .well)
    }

    func testAZoneWithAMajorityIsNamedIfThereAreEnoughZones() {
        XCTAssertEqual(
            report(zones: "abcbbc", NodeFacts()).notes.map { $0.hasPrefix("Group 2 stops if zone b") }, [true])
        XCTAssertEqual(report(zones: "abaaba", NodeFacts()).notes, [])
    }

    func testTheArchiveIsAsOldAsThatOfTheSlowestGroup() {
        XCTAssertEqual(report(NodeFacts(archiveMilliseconds: 5)).archiveMilliseconds, 5)
    }
}
