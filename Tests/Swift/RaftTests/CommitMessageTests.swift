import RaftoralBase
import XCTest

@testable import RaftoralRaft

final class CommitMessageTests: XCTestCase {
    private func elected() throws -> SmallCluster {
        let cluster = try SmallCluster(3) { $0.omitsCommitMessages = true }
        try cluster.elect(1)
        return cluster
    }

    func testOnlyTheLastCommitIndexIsSentAndNobodyAcknowledgesIt() throws {
        let cluster = try elected()
        let before = cluster.sent.count
        for byte: UInt8 in [1, 2, 3] { try cluster[1].propose([[byte]]) }
        try cluster.settle()
        XCTAssertEqual(cluster.applied.map(\.count), [3, 3, 3])
        XCTAssertEqual(cluster.sent[before...].filter { $0.to == 2 }.map(\.entries.count), [1, 1, 1, 0])
        XCTAssertEqual(cluster.sent[before...].filter { $0.from == 2 }.count, 3)
    }

    func testAProposerLearnsOfItsCommitAtOnceAndTheOthersByAHeartbeat() throws {
        let cluster = try elected()
        let index = cluster[1].lastIndex + 1
        try cluster[2].propose([[1]])
        try cluster.work(2)
        try cluster.deliver(to: 1)
        try cluster[1].propose([[2]])
        let isLost: (Message) -> Bool = { $0.kind == .appendResponse && $0.index > index }
        try cluster.settle(lost: isLost)
        XCTAssertEqual(cluster.applied.map(\.count), [1, 1, 0])
        try cluster.tick(1)
        try cluster.settle(lost: isLost)
        XCTAssertEqual(cluster.applied.map(\.count), [1, 1, 1])
    }

    func testALostAcknowledgementIsRepeatedAfterAHeartbeat() throws {
        let cluster = try elected()
        try cluster[1].propose([[1]])
        try cluster.settle { $0.from == 3 }
        let before = cluster.sent.count
        try cluster.tick(1)
        try cluster.settle()
        let answers = cluster.sent[before...].filter { $0.from == 3 && $0.kind == .appendResponse }
        XCTAssertEqual(answers.map(\.index), [cluster[1].lastIndex])
    }
}
