import RaftoralBase
import RaftoralMessages
import RaftoralRaft
import XCTest

@testable import RaftoralCluster

/// A text has the zone of each node, from node 1 on.
final class PlacementTests: XCTestCase {
    private func members(_ zones: String, groupSize: Int = .max) -> [MembershipRecord] {
        zones.enumerated().map { place, zone in
            MembershipRecord(
                nodeID: NodeID(UInt64(place + 1)), givenZone: String(zone),
                otherGroupID: GroupID(UInt64(place / groupSize + 2)))
        }
    }

    /// Takes the steps of leader 1 until there is none, and returns the voters.
    private func settle(_ members: [MembershipRecord], voterCount: Int, dead: Set<NodeID> = []) -> [MembershipRecord] {
        let all = Set(members.map(\.nodeID))
        var voters = Set(all.sorted().prefix(voterCount))
        for _ in 0..<20 {
            let plan = MembershipPlan(
                leader: 1, wanted: all, removed: [],
                configuration: ConfState(voters: voters.sorted(), learners: all.subtracting(voters).sorted()),
                fresh: all.subtracting(dead), caughtUp: all.subtracting(dead), longSilent: dead, voterCountMax: 5,
                placement: Placement(members))
            guard case .change(let changes) = plan.next else { return members.filter { voters.contains($0.nodeID) } }
            for change in changes {
                if change.kind == .addVoter { voters.insert(change.node) } else { voters.remove(change.node) }
            }
        }
        XCTFail("the steps do not end")
        return []
    }

    func test_withThreeZonesTheVotersSurviveTheLossOfAnyOne() {
        var random = SeededRandom(seed: 1)
        for _ in 0..<200 {
            let further = (0..<Int.random(in: 0...6, using: &random)).compactMap { _ in
                "aabcd".randomElement(using: &random)
            }
            let zones = String((Array("abc") + further).shuffled(using: &random))
            let voters = settle(members(zones, groupSize: 3), voterCount: Int.random(in: 1...5, using: &random))
            XCTAssertGreaterThanOrEqual(voters.count, 3, zones)
            for voter in voters {
                XCTAssertLessThan(2 * voters.filter { $0.givenZone == voter.givenZone }.count, voters.count, zones)
            }
        }
    }

    func test_aGroupHasAsManyVotersAsItsZonesAllow() {
        for (zones, wanted) in ["aaaaaa": "aaaaa", "aaaaabb": "aaabb", "aaabc": "abc", "aaabbc": "aabbc"] {
            XCTAssertEqual(settle(members(zones), voterCount: 5).map(\.givenZone).joined(), wanted)
        }
    }

    func test_aLostZoneGivesItsVoteToAnother() {
        XCTAssertEqual(settle(members("abca"), voterCount: 3, dead: [3]).map(\.nodeID), [1, 2, 4])
    }

    func test_theVotersOfGroup0AreSpreadOverTheGroups() {
        let voters = settle(members("aaaaaaaaa", groupSize: 3), voterCount: 5)
        XCTAssertEqual(voters.map(\.otherGroupID), [2, 2, 3, 3, 4])
    }

    func test_aNewGroupIsPickedFromDifferentZones() {
        let spares = members("daabbcc")
        XCTAssertEqual(Placement(spares).pick(3, of: spares.map(\.nodeID)), [2, 4, 6])
    }

    func test_theGroupsAreLedFromTheZonesInTurn() {
        XCTAssertEqual(
            (0..<4).map { Placement(members("bca")).leader(among: [1, 2, 3], ofGroupAt: $0) }, [3, 1, 2, 3])
        XCTAssertNil(Placement(members("aaa")).leader(among: [1, 2, 3], ofGroupAt: 0))
    }

    func test_theFoundersOfASplitArriveTogetherAndNeverVote() {
        var plan = MembershipPlan(
            leader: 1, wanted: [1], removed: [], configuration: ConfState(voters: [1]), fresh: [2, 3],
            caughtUp: [2, 3],
            longSilent: [], voterCountMax: 5, founders: [2, 3])
        XCTAssertEqual(plan.next, .change([2, 3].map { ConfChangeSingle(kind: .addLearner, node: $0) }))
        plan.configuration.learners = [2, 3]
        XCTAssertEqual(plan.next, .none)
    }
}
