import RaftoralBase
import RaftoralMessages
import XCTest

@testable import RaftoralCluster

/// Which instances of a node a member admits.
final class PeerInstancesTests: XCTestCase {
    private func instance(_ incarnation: Incarnation, _ token: UInt64, end: LogIndex = 0) -> NodeInstance {
        NodeInstance(
            nodeID: 3, incarnation: incarnation, token: token,
            positions: end == 0 ? [] : [GroupPosition(groupID: 1, index: end)])
    }

    /// Knows incarnation 7 with token 70, which has acknowledged committed entries up to 150.
    private func member(bugs: InjectedBugs = []) -> PeerInstances {
        var instances = PeerInstances()
        instances.injectedBugs = bugs
        XCTAssertTrue(instances.begin(instance(7, 70)))
        instances.acknowledged(3, 1, upTo: 150)
        return instances
    }

    private enum Expected { case admitted, probe, originalRuns, outdated }

    private func check(
        _ new: NodeInstance, _ contact: PeerInstances.Contact, _ expected: Expected, bugs: InjectedBugs = [],
        line: UInt = #line
    ) {
        var instances = member(bugs: bugs)
        let found: Expected =
            switch instances.judge(new, contact: contact) {
            case .admitted: .admitted
            case .probe: .probe
            case .refused(.originalRuns, _): .originalRuns
            case .refused: .outdated
            }
        XCTAssertEqual(found, expected, line: line)
        // Only what was admitted gets a stream.
        XCTAssertEqual(instances.begin(new), expected == .admitted, line: line)
    }

    func test_whoIsAdmitted() {
        // The same instance connects anew, whatever it was told meanwhile.
        check(instance(7, 70, end: 10), .unproven, .admitted)
        // The node was started again.
        check(instance(8, 80, end: 150), .none, .admitted)
        check(instance(12, 80, end: 151), .none, .admitted)
        // … and the end of its earlier instance is not known yet.
        check(instance(8, 80, end: 150), .unproven, .probe)
        // A copy beside the original.
        check(instance(8, 80, end: 150), .proven, .originalRuns)
        check(instance(7, 71, end: 150), .proven, .originalRuns)
        // An older copy, whose original is gone.
        check(instance(7, 71, end: 150), .none, .outdated)
        check(instance(6, 70, end: 150), .none, .outdated)
        check(instance(8, 80, end: 149), .none, .outdated)
        check(instance(8, 80), .none, .outdated)
        check(instance(8, 80, end: 149), .unproven, .probe)
    }

    func test_theJudgementsCanBeSwitchedOffOneByOne() {
        check(instance(8, 80, end: 149), .none, .admitted, bugs: [.admitsShortLogs])
        check(instance(7, 71, end: 150), .none, .outdated, bugs: [.admitsShortLogs])
        check(instance(7, 71, end: 150), .proven, .admitted, bugs: [.admitsAnyInstance])
        check(instance(8, 80, end: 149), .none, .outdated, bugs: [.admitsAnyInstance])
    }

    func test_aRefusalSaysWhatIsWrong() {
        func reason(_ new: NodeInstance, _ contact: PeerInstances.Contact = .none) -> String {
            var instances = member()
            guard case .refused(_, let reason) = instances.judge(new, contact: contact) else { return "" }
            return reason
        }
        XCTAssertEqual(
            reason(instance(6, 70)), "node 3 has reached incarnation 7, and this data directory only 6")
        XCTAssertEqual(reason(instance(7, 71)), "another copy of this data directory has been started as node 3")
        XCTAssertEqual(
            reason(instance(8, 80, end: 90)),
            "node 3 has acknowledged entry 150 of group 1, and the log in this data directory ends at 90")
        XCTAssertEqual(reason(instance(8, 80, end: 150), .proven), "node 3 runs already")
    }

    func test_whoIsUnknownNeedsNoHandshake() {
        var instances = PeerInstances()
        XCTAssertTrue(instances.begin(instance(1, 10)))
        XCTAssertFalse(instances.begin(instance(2, 20)), "the second instance does")
        XCTAssertEqual(instances.judge(instance(2, 20), contact: .none), .admitted)
        XCTAssertTrue(instances.begin(instance(2, 20)))
        XCTAssertFalse(instances.begin(instance(1, 10)), "the first one never comes back")
    }

    /// Another member may refuse a copy that this one has admitted: the original is not to suffer from it.
    func test_aCopyCountsOnlyOnceItTakesPart() {
        var instances = member()
        XCTAssertEqual(instances.judge(instance(8, 81, end: 150), contact: .none), .admitted)
        XCTAssertTrue(instances.begin(instance(7, 70)))
        XCTAssertEqual(instances.judge(instance(8, 80, end: 150), contact: .none), .admitted)
        XCTAssertFalse(instances.begin(instance(8, 81)))
        XCTAssertTrue(instances.begin(instance(8, 80)))
    }

    func test_aNodeOfAnEarlierVersionIsJudgedByItsAcknowledgements() {
        var instances = PeerInstances()
        instances.acknowledged(3, 1, upTo: 20)
        instances.acknowledged(3, 1, upTo: 10)
        XCTAssertFalse(instances.begin(instance(4, 40)))
        guard case .refused = instances.judge(instance(4, 40, end: 19), contact: .none) else { return XCTFail() }
        XCTAssertEqual(instances.judge(instance(4, 40, end: 20), contact: .none), .admitted)
    }

    func test_whatALeaderTellsCounts() {
        var instances = member()
        // The leader knows of the next instance, and of more acknowledgements.
        XCTAssertEqual(instances.merge([instance(8, 80, end: 170)]) { $0 == 3 }, [3])
        XCTAssertFalse(instances.begin(instance(7, 70)))
        XCTAssertTrue(instances.begin(instance(8, 80)))
        guard case .refused = instances.judge(instance(9, 90, end: 169), contact: .none) else { return XCTFail() }
        // One that is behind changes nothing, but for what it knows of acknowledgements.
        XCTAssertEqual(instances.merge([instance(7, 70, end: 180)]) { $0 == 3 }, [])
        XCTAssertEqual(instances.known[3], instance(8, 80, end: 180))
        XCTAssertEqual(instances.merge([instance(9, 90)]) { _ in false }, [], "it is no member")
        instances.retain { $0 != 3 }
        XCTAssertTrue(instances.known.isEmpty)
    }
}
