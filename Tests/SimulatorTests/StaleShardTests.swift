import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralSimulator

/// A node of group 1 is cut off while the cluster gets its second group.
final class StaleShardTests: ClusterOfShards {
    func testANodeThatCatchesUpPastAHalvingCountsNotOnlyItsShard() throws {
        try register(namespace)
        for range in HashRange.parts(2) { try start(id("order", in: range)) }
        let caller = try cutOffFollower()
        defer { caller.end() }
        try halve()
        var answer: Result<[UInt8], GRPCStatus>?
        let request = Temporal.CountWorkflowExecutionsRequest(namespace: namespace)
        caller.ask(type(of: request).methodPath, request.encoded()) { answer = $0 }
        letTimePass(.milliseconds(10))
        network.healAll()
        waitUntil("the count has its answer") { answer != nil }
        XCTAssertEqual(answer, .failure(.moved))
    }

    func testANodeThatHasNotHeardOfAGroupDoesNotDenyIt() throws {
        let caller = try cutOffFollower()
        defer { caller.end() }
        let request = Temporal.RegisterNamespaceRequest(
            namespace: namespace, workflowExecutionRetentionPeriod: .init(seconds: 86_400),
            data: [namespaceGroupKey: "\(try addGroup(nodeCount: 1))"])
        var code: GRPCCode?
        caller.ask(type(of: request).methodPath, request.encoded()) {
            if case .failure(let status) = $0 { code = status.code }
        }
        waitUntil("the registration has failed") { code != nil }
        XCTAssertEqual(code, .unavailable)
    }

    private func cutOffFollower() throws -> TestCaller {
        waitUntil("the cluster has its protocol level") { membership.protocolLevel == protocolLevel }
        letTimePass(.seconds(1))
        let stale = try XCTUnwrap(machines.last { !isLeader($0) })
        for host in ["n1", "n2", "n3", "n4"] { network.block(host, stale.address.host) }
        return TestCaller(of: stale, network)
    }
}
