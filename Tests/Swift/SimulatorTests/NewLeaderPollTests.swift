import RaftoralBase
import RaftoralRaft
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

final class NewLeaderPollTests: ClusterOfThree {
    /// A candidate's own vote counts when its write ends, which is between two turns of the node.
    func test_aPollWaitsAtANodeThatHasWonSinceItsLastTurn() throws {
        let former = try leader()
        let winner = try XCTUnwrap(machines.first { $0 !== former })
        let cluster = try XCTUnwrap(winner.node).cluster
        let others = machines.filter { $0 !== winner }.compactMap { $0.node?.cluster.node.id }
        let queue = Temporal.TaskQueue(name: "q", kind: .normal)
        var answer: Result<Temporal.PollWorkflowTaskQueueResponse, GRPCStatus>?
        winner.loop.deliver {
            let raft = cluster.localGroup.raft
            for (kind, sender) in [(MessageKind.timeoutNow, raft.leader)] + others.map({ (.voteResponse, $0) }) {
                try? raft.core.stepFromPeer(
                    Message(kind: kind, to: cluster.node.id, from: sender, term: raft.core.term))
            }
            XCTAssertTrue(raft.isLeader)
            let poll = Temporal.PollWorkflowTaskQueueRequest(namespace: "default", taskQueue: queue, identity: "w1")
            cluster.router.call(poll, timeout: nil) { answer = $0 }
            let start = Temporal.StartWorkflowExecutionRequest(
                namespace: "default", workflowID: "w", workflowType: .init(name: "t"), taskQueue: queue, requestID: "r")
            cluster.router.call(start, timeout: nil) { _ in }
        }
        waitUntil("the poll is answered") { answer != nil }
        XCTAssertEqual(try answer?.get().workflowExecution?.workflowID, "w")
    }
}
