import RaftoralBase
import RaftoralMessages
import XCTest

@testable import RaftoralCluster
@testable import RaftoralClusterViews

/// Node 1 is group 1, and nodes 2 to 5 are spare.
final class MembershipGroupsTests: XCTestCase {
    private var machine = MembershipMachine(
        MembershipState(
            clusterID: "c", highestNodeID: 5,
            members: (1...5).map { (id: UInt64) in
                MembershipRecord(nodeID: NodeID(id), address: "n\(id):1", protocolLevel: 8, isSpare: id > 1)
            }, groupIDs: [0, 1], protocolLevel: 8))
    private let shop = NamespacePlace(name: "shop", number: 3)

    private var state: MembershipState { machine.state }

    private func add(_ nodes: [NodeID], request: String = "") -> MembershipCommand {
        .addGroup(.init(requestID: request, founders: nodes))
    }

    private func plan(_ nodes: [NodeID], from source: GroupID = 1, request: String = "") -> MembershipCommand {
        .planSplit(.init(requestID: request, sourceGroupID: source, founders: nodes, namespaces: [shop]))
    }

    private func decide(_ plan: GroupID, commits: Bool) -> MembershipCommand {
        .decideSplit(.init(groupID: plan, isCommitted: commits))
    }

    private func join(_ address: String, spare: Bool = false, group: GroupID = 0) -> MembershipCommand {
        .add(.init(address: address, protocolLevel: 8, isSpare: spare, groupID: group))
    }

    private func refound(at address: String, from origin: String = "c") -> MembershipCommand {
        .refoundGroup(
            .init(member: .init(address: address, requestID: address, protocolLevel: 8, groupID: 2), origin: origin))
    }

    private func publish(_ places: [NamespacePlace], of group: GroupID, at index: LogIndex, by node: NodeID) {
        apply(.publishNamespaces(.init(groupID: group, appliedIndex: index, namespaces: places, nodeID: node)))
    }

    private func apply(_ commands: MembershipCommand..., line: UInt = #line) {
        for command in commands {
            if case .refused(let reason) = machine.apply(command) { XCTFail(reason, line: line) }
        }
    }

    private func assertRefused(_ command: MembershipCommand, _ words: String, line: UInt = #line) {
        let before = state
        guard case .refused(let reason) = machine.apply(command) else { return XCTFail("accepted", line: line) }
        XCTAssertTrue(reason.contains(words), reason, line: line)
        XCTAssertEqual(state, before, line: line)
    }

    private func edit(_ change: (inout MembershipState) -> Void) {
        var changed = state
        change(&changed)
        machine = MembershipMachine(changed)
    }

    func test_aNamespaceHasABoundedNumberOfShardsAlsoWithOpenPlans() throws {
        let places = HashRange.parts(HashRange.shardCountMax - 1).map {
            NamespacePlace(name: "shop", number: 3, hashRange: $0)
        }
        func halve(_ source: GroupID, on node: NodeID) -> MembershipCommand {
            .planSplit(
                .init(
                    sourceGroupID: source, founders: [node],
                    namespaces: [places[Int(source.rawValue) - 1]].compactMap(\.halved)))
        }
        edit {
            $0.claims = places.enumerated().map { NamespaceClaims(groupID: GroupID(UInt64($0 + 1)), namespaces: [$1]) }
        }
        apply(add([2]), halve(1, on: 3))
        assertRefused(halve(2, on: 4), "has 64 shards")
        apply(decide(3, commits: false), halve(2, on: 4))
    }

    func test_aRepeatedRequestGetsTheSameGroup() {
        for _ in 0..<2 {
            XCTAssertEqual(machine.apply(add([3, 2], request: "a")), .group(2))
            XCTAssertEqual(machine.apply(plan([4], request: "b")), .group(3))
        }
        XCTAssertEqual(state.members.map(\.group), [1, 2, 2, .spare, .spare])
        XCTAssertEqual(state.workflowGroups, [1, 2])
    }

    func test_onlyFreeSpareNodesFoundAGroup() {
        apply(plan([2]), join("n3:1"), .setAddress(.init(nodeID: 4, address: "n4:1", isNonVoter: true)))
        assertRefused(add([]), "once")
        assertRefused(add([5, 5]), "once")
        assertRefused(add([1]), "is in group 1")
        assertRefused(add([2]), "reserved")
        assertRefused(add([3]), "shares its address")
        assertRefused(add([4]), "--non-voter")
        assertRefused(add([6]), "its start")
        assertRefused(add([7]), "no node 7")
        assertRefused(plan([5], from: 2), "no workflow group 2")
        apply(.setAddress(.init(nodeID: 5, address: "n5:1", protocolLevel: 9)))
        assertRefused(add([5]), "finish the upgrade")
    }

    func test_theFirstDecisionOfASplitHolds() {
        apply(plan([2]), decide(2, commits: false), decide(2, commits: true))
        XCTAssertEqual(state.group(ofNode: 2), .spare)
        XCTAssertEqual(machine.group(ofNamespace: "shop"), 1)
        apply(.settleSplit(.init(groupID: 2)), plan([2]), decide(2, commits: true))
        apply(decide(3, commits: true), decide(3, commits: false))
        XCTAssertEqual(state.groups.map(\.phase), [.aborted, .serving])
        XCTAssertEqual(state.group(ofNode: 2), 3)
        XCTAssertEqual(machine.group(ofNamespace: "shop"), 3)
    }

    func test_aSplitHoldsItsSourceAndNodesUntilItIsSettled() {
        apply(plan([2]), .settleSplit(.init(groupID: 2)), decide(2, commits: false))
        assertRefused(plan([3]), "has not ended")
        assertRefused(.assignNode(.init(nodeID: 2, groupID: 1)), "reserved")
        apply(.settleSplit(.init(groupID: 2)), .assignNode(.init(nodeID: 2, groupID: 1)))
        XCTAssertEqual(state.group(ofNode: 2), 1)
        XCTAssertFalse(state.hasSeveralGroups)
    }

    func test_theLossOfAFounderAbortsItsSplit() {
        apply(plan([2, 3]), .remove(.init(nodeID: 2)), .settleSplit(.init(groupID: 2)), plan([3]), join("n3:1"))
        XCTAssertEqual(state.groups.map(\.abortReason), ["node 2 was removed", "node 3 has lost its data"])
    }

    func test_theMapPrefersTheHigherNumberAndThenTheHigherGroup() {
        apply(add([2]))
        publish([shop], of: 2, at: 9, by: 2)
        publish([shop], of: 1, at: 50, by: 1)
        publish([], of: 2, at: 8, by: 2)
        publish([], of: 2, at: 10, by: 1)
        XCTAssertEqual(machine.group(ofNamespace: "shop"), 2)
        publish([NamespacePlace(name: "shop", number: 4)], of: 1, at: 51, by: 1)
        XCTAssertEqual(machine.group(ofNamespace: "shop"), 1)
        XCTAssertEqual(machine.group(ofNamespace: shop.number), 2)
        publish([NamespacePlace(name: "caf\u{E9}", number: 5)], of: 2, at: 11, by: 2)
        XCTAssertEqual(machine.group(ofNamespace: "cafe\u{301}"), 1)
    }

    func test_aNodeReturnsToItsGroupAfterALostDiskOrARepair() {
        apply(add([2, 3]), join("n2:1", spare: true), .remove(.init(nodeID: 3, keepsVacancy: true)), join("n3:1"))
        XCTAssertEqual(state.members(of: 2).map(\.nodeID), [2, 6, 7])
        XCTAssertEqual(state.vacancies, [])
        assertRefused(join("n1:1", group: 2), "node 1 of group 1")
        assertRefused(join("x:1", group: 3), "no workflow group 3")
        assertRefused(join("x:1", group: .spare), "no workflow group")
    }

    func test_aGroupKeepsItsLastVoter() {
        apply(add([2]))
        assertRefused(.remove(.init(nodeID: 1)), "--group 1")
        assertRefused(.remove(.init(nodeID: 2)), "--group 2")
    }

    func test_aRefoundingExpelsTheFormerMembers() {
        apply(add([2, 3]), plan([4], from: 2))
        publish([shop], of: 2, at: 90, by: 2)
        assertRefused(refound(at: "n2:1", from: "other"), "of other")
        assertRefused(refound(at: "n1:1"), "node 1 of group 1")
        for _ in 0..<2 { XCTAssertEqual(machine.apply(refound(at: "n2:1")), .added(6)) }
        XCTAssertEqual(state.members(of: 2).map(\.nodeID), [6])
        XCTAssertEqual([state.expelledNodeIDs, state.removedNodeIDs], [[2, 3], [2, 3]])
        XCTAssertEqual(state.record(of: 3)?.phase, .aborted)
        publish([], of: 2, at: 7, by: 6)
        publish([shop], of: 2, at: 91, by: 3)
        XCTAssertEqual(machine.group(ofNamespace: "shop"), 1)
    }

    func test_anAwaitedGroupTakesItsOwnDataUntilItHasRun() {
        edit { $0.groups = [GroupRecord(groupID: 2, phase: .awaited, isSettled: true, origin: "backup")] }
        assertRefused(join("x:1", group: 2), "waits for its data")
        assertRefused(refound(at: "x:1"), "the data of backup")
        apply(refound(at: "x:1", from: "backup"), refound(at: "y:1", from: "backup"))
        apply(.setAddress(.init(nodeID: 7, address: "y:1", protocolLevel: 8)))
        assertRefused(refound(at: "z:1", from: "backup"), "--group 2")
    }

    func test_belowLevel8NothingNewHasAnEffect() {
        edit { $0.protocolLevel = 7 }
        assertRefused(add([2]), "upgrade")
        apply(.add(.init(address: "x:1", protocolLevel: 8, zone: "a", isSpare: true)))
        XCTAssertEqual(state.members.last, MembershipRecord(nodeID: 6, address: "x:1"))
    }

    func test_groupsAndVacanciesAreBounded() {
        edit { state in
            state.groups = (2..<MembershipState.groupCountMax).map { GroupRecord(groupID: GroupID(UInt64($0))) }
            for port in 0...MembershipState.vacancyCountMax {
                state.keepVacancy(of: MembershipRecord(address: "x:\(port)"))
            }
        }
        XCTAssertEqual(state.vacancies.first?.address, "x:1")
        apply(add([2]))
        assertRefused(add([3]), "group ids")
    }
}
