import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

/// Calls that have to search for their group.
final class ShardRoutingTests: ClusterOfShards {
    /// Programs ask Temporal's server only after `NOT_FOUND`.
    func testATokenOfTemporalWithoutANamespaceIsLookedUpInAShardThatLacksItsID() throws {
        let id = try id("order", ownedBy: spread()[0])
        let uuid = "0a1b2c3d-0000-4000-8000-000000000001"
        var token = [UInt8]()
        token.appendField(1, uuid.utf8)
        token.appendField(2, id.utf8)
        token.appendField(3, uuid.utf8)
        XCTAssertThrowsError(try call(Temporal.RespondActivityTaskCompletedRequest(taskToken: token))) {
            XCTAssertEqual(($0 as? GRPCStatus)?.code, .notFound, "\($0)")
        }
    }

    func testAPageOfAHistoryByRunIDPassesAShardWithAnotherRunAtItsIndex() throws {
        let groups = try spread()
        var newest: [(index: LogIndex, runID: String)] = [(0, ""), (1, "")]
        for number in 0..<200 where newest[0].index != newest[1].index {
            let side = newest[0].index < newest[1].index ? 0 : 1
            let id = try id("order\(number)", ownedBy: groups[side])
            let runID = try start(id)
            let run = try engine(of: groups[side]).run(workflowID: id, in: shard(of: groups[side]).number)
            newest[side] = (try XCTUnwrap(run).id.index, runID)
        }
        XCTAssertEqual(newest[0].index, newest[1].index)
        var request = Temporal.GetWorkflowExecutionHistoryRequest(
            namespace: namespace, execution: .init(runID: newest[1].runID))
        request.nextPageToken = HistoryPosition(run: newest[1].index, nextEventID: 1).encoded()
        XCTAssertNoThrow(try call(request))
    }
}
