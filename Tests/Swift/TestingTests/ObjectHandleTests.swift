import Raftoral
import RaftoralBase
import RaftoralNode
import RaftoralTemporalMessages
import RaftoralTesting
import XCTest

private struct Reverser: PayloadCodec {
    func encode(_ payload: Payload) -> Payload { Payload(encoding: "binary/reversed", data: payload.data.reversed()) }
    func decode(_ payload: Payload) -> Payload { Payload(data: payload.data.reversed()) }
}

/// Plays a worker: the last argument of the call becomes the state and the result.
private func completeCall(_ workflowID: String, on cluster: RunningNode) async throws {
    let call = try await cluster.describeWorkflow(DescribeWorkflowRequest(workflowID: workflowID))
    XCTAssertEqual(call.input?.data, Array("\"tes\"".utf8))
    XCTAssertEqual(call.furtherArguments.map(\.data), [Array("eurt".utf8), Array("21".utf8)])
    let last = try XCTUnwrap(call.furtherArguments.last)
    let payload = Temporal.Payload(metadata: ["encoding": Array(last.encoding.utf8)], data: last.data)
    let value: [UInt8] = Temporal.Payloads(payloads: [payload]).encoded()
    let commands = [
        Temporal.Command(
            attributes: .recordMarkerCommandAttributes(.init(markerName: "raftoral/state", details: ["state": value]))),
        Temporal.Command(attributes: .completeWorkflowExecutionCommandAttributes(.init(result: value))),
    ]
    let poll = Temporal.PollWorkflowTaskQueueRequest(namespace: "default", taskQueue: .init(name: "bank"))
    let task = try await cluster.call { node throws(GRPCStatus) in try await node.call(poll) }
    let answer = Temporal.RespondWorkflowTaskCompletedRequest(
        taskToken: task.taskToken, commands: commands, namespace: "default")
    _ = try await cluster.call { node throws(GRPCStatus) in try await node.call(answer) }
}

final class ObjectHandleTests: XCTestCase {
    func testACallActsOnceAndItsValuesPassTheCodec() async throws {
        try await withTestCluster(Listener(), codec: Reverser()) { cluster, _ in
            let client = try RaftoralClient(peers: [cluster.address], codec: Reverser())
            let account = client.object("Account", key: "a/b", taskQueue: "bank")
            expect(try await account.read(as: Int.self), is: nil)
            let late = try await account.start("set", 1, returning: Int.self, delay: .seconds(3_600))
            let call = try await account.start("set", true, 12, returning: Int.self, id: "pay")
            XCTAssertEqual(call.workflowID, "raftoral/object/Account/a%2Fb/pay")
            try await completeCall(call.workflowID, on: cluster)
            expect(try await call.result(), is: 12)

            let own = cluster.object("Account", key: "a/b", taskQueue: "bank")
            expect(try await own.call("set", true, 12, returning: Int.self, id: "pay"), is: 12)
            await expectFailure("another method or input") {
                try await own.call("set", 99, returning: Int.self, id: "pay")
            }
            expect(try await own.read(as: Int.self), is: 12)
            try await late.cancel()
            await expectFailure("cancel") { try await late.result() }
            await expectFailure("the id of a call is invalid") {
                try await own.call("set", 1, returning: Int.self, id: "")
            }
            let absent = client.namespace("absent").object("Account", key: "a/b", taskQueue: "bank")
            await expectFailure("absent") { try await absent.read(as: Int.self) }
            await client.close()
        }
    }
}
