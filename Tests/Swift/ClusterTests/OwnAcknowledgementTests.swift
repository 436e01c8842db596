import RaftoralBase
import RaftoralRaft
import XCTest

@testable import RaftoralCluster
@testable import RaftoralStorage

/// What a leader says that it has acknowledged itself: its next start is refused when its log ends before that.
final class OwnAcknowledgementTests: XCTestCase {
    func test_aLeaderDoesNotCountWhatItsDiskIsStillToWrite() throws {
        let limits = Limits()
        let machine = MembershipMachine()
        let metadata = SnapshotMetadata(index: 1, term: 1, confState: ConfState(voters: [1, 2, 3]))
        let group = try RaftGroup(
            id: 1, node: 1, incarnation: 1,
            recovered: GroupRecovery(
                head: StateHead(metadata: metadata, digest: 0),
                hardState: HardState(term: 1, vote: .none, commit: 1)),
            machine: machine, limits: limits, random: SeededRandom(seed: 1))
        var unwritten: [Message] = []
        func turn() { group.takeTurn(now: 0) { unwritten += $0.writes } }
        func step(_ message: Message) {
            group.step(message) { _ in EntryTime(workflows: 1, log: 1) }
            turn()
        }
        func acknowledged(_ node: NodeID) throws -> LogIndex {
            group.acknowledgedIndex(of: try XCTUnwrap(group.progress(of: node)))
        }

        let entries = [2, 3, 4].map { Entry(term: 1, index: $0, data: []) }
        step(Message(kind: .append, to: 1, from: 2, term: 1, logTerm: 1, index: 1, entries: entries, commit: 1))
        // The others elect it while its disk stalls, and have everything.
        try group.core.campaign()
        turn()
        for kind in [MessageKind.preVoteResponse, .voteResponse] {
            for voter in [2, 3] as [NodeID] { step(Message(kind: kind, to: 1, from: voter, term: 2)) }
        }
        XCTAssertTrue(group.isLeader)
        for follower in [2, 3] as [NodeID] {
            step(Message(kind: .appendResponse, to: 1, from: follower, term: 2, index: 5))
        }
        XCTAssertEqual(group.core.commitIndex, 5)
        XCTAssertEqual(try acknowledged(2), 5)
        XCTAssertEqual(try acknowledged(1), 1)

        while !unwritten.isEmpty {
            _ = try group.written(unwritten.removeFirst())
            turn()
        }
        XCTAssertEqual(try acknowledged(1), 5)
    }
}
