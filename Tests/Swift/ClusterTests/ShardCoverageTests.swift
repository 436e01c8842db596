import RaftoralBase
import RaftoralClusterViews
import RaftoralMessages
import XCTest

/// Each hash of a namespace has one group, also after a recovery.
final class ShardCoverageTests: XCTestCase {
    private let (halves, quarters) = (HashRange.parts(2), HashRange.parts(4))

    private func shop(_ range: HashRange, kept: HashRange = .whole, createdIn groups: [GroupID] = []) -> NamespacePlace
    {
        NamespacePlace(name: "shop", number: 1, id: "s", hashRange: range, keptHashRange: kept, shardGroupIDs: groups)
    }

    private func list(_ ranges: [HashRange]) -> ListGroupsResponse {
        ListGroupsResponse(
            groups: ranges.enumerated().map { place, range in
                var summary = GroupSummary(groupID: GroupID(UInt64(place + 1)), namespaces: [shop(range)])
                summary.phase = .serving
                return summary
            })
    }

    func test_holesAndOverlapsAreNamed() {
        for ranges in [[.whole], HashRange.parts(3), [quarters[0], halves[1], quarters[1]]] {
            XCTAssertEqual(list(ranges).coverageFaults, [])
        }
        XCTAssertEqual(
            list([quarters[1]]).coverageFaults,
            ["no group has 0-25% of namespace 'shop'", "no group has 50-100% of namespace 'shop'"])
        XCTAssertEqual(
            list([.whole, quarters[2]]).coverageFaults, ["groups 1 and 2 both have 50-75% of namespace 'shop'"])
    }

    func test_aSplitOrASilentGroupIsNoFault() {
        var (splitting, silent) = (list([.whole, halves[1]]), list([.whole, halves[1]]))
        splitting.groups[1].split = SplitProgress()
        silent.groups[0].problem = "it does not answer"
        XCTAssertEqual(splitting.coverageFaults + silent.coverageFaults, [])
    }

    func test_anyClaimTellsTheFirstShardsOfOtherGroups() {
        var state = MembershipState()
        state.claims = [NamespaceClaims(groupID: 3, namespaces: [shop(halves[0], createdIn: [3, 2])])]
        XCTAssertEqual(state.lastShards(of: 2).map(\.hashRange), [halves[1]])
        XCTAssertEqual(state.lastShards(of: 1), [])
        state.claims.append(NamespaceClaims(groupID: 2, namespaces: [shop(quarters[2], createdIn: [3, 2])]))
        XCTAssertEqual(state.lastShards(of: 2).map(\.hashRange), [quarters[2]])
    }

    func test_aHalfReturnsOnlyWhileItsNamespaceIsClaimed() {
        let plan = GroupRecord(
            groupID: 3, phase: .serving, sourceGroupID: 2, namespaces: [shop(halves[1], kept: halves[0])])
        var state = MembershipState(groups: [plan])
        XCTAssertEqual(state.lastShards(of: 3), [])
        state.claims = [NamespaceClaims(groupID: 2, namespaces: [shop(.whole)])]
        XCTAssertEqual(state.lastShards(of: 3).map(\.hashRange), [halves[1]])
    }
}
