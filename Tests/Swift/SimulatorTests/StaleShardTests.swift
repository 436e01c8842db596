import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralRouter
@testable import RaftoralSimulator

/// A node of group 1 is cut off while the cluster gets its second group.
final class StaleShardTests: ClusterOfShards {
    func testANodeThatCatchesUpPastAHalvingCountsNotOnlyItsShard() throws {
        try checkRefusal(of: Temporal.CountWorkflowExecutionsRequest(namespace: namespace))
    }

    func testANodeThatCatchesUpPastAHalvingResendsNotOnlyTheCallbacksOfItsShard() throws {
        try checkRefusal(of: ResendCallbacksRequest(namespace: namespace))
    }

    func testANodeThatCatchesUpPastAHalvingDoesNotDenyARunOfTheOtherShard() throws {
        let (workflowID, run) = (id("order", in: HashRange.parts(2)[1]), RunID(group: 2, index: 201))
        var request = TerminateWorkflowRequest(workflowID: workflowID, runID: run)
        request.namespace = namespace
        try checkRefusal(of: request)
    }

    func testANodeThatCatchesUpPastAHalvingDoesNotDenyTheNextPageOfAHistory() throws {
        try checkRefusal(
            of: Temporal.GetWorkflowExecutionHistoryRequest(
                namespace: namespace, execution: .init(workflowID: id("order", in: HashRange.parts(2)[1])),
                nextPageToken: HistoryPosition(run: 201, nextEventID: 3).encoded()))
    }

    func testANodeThatAppliesAHalvingWithItsOwnUpdateLeavesTheWaitToTheOtherShard() throws {
        try register(namespace)
        let id = id("order", in: HashRange.parts(2)[1])
        try start(id)
        let plan = try planHalving()
        let stale = try XCTUnwrap(machines.prefix(3).last { !isLeader($0) })
        for host in ["n1", "n2", "n3", "n4"] { network.block(host, stale.address.host) }
        let caller = TestCaller(of: stale, network)
        defer { caller.end() }
        let request = Temporal.UpdateWorkflowExecutionRequest(
            namespace: namespace, workflowExecution: .init(workflowID: id),
            waitPolicy: .init(lifecycleStage: .accepted),
            request: .init(meta: .init(updateID: "u"), input: Temporal.Input(name: "pay").encoded()))
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(type(of: request).methodPath, request.encoded()) { answer = $0 }
        waitUntilServing(plan)
        network.healAll()
        let task = try pollTask()
        XCTAssertEqual(task.messages.map(\.protocolInstanceID), ["u"])
        var completion = task.completion([])
        let acceptance = Temporal.Acceptance(acceptedRequestMessageID: "u/request").encoded()
        completion.namespace = namespace
        completion.messages = [
            .init(
                id: "a", protocolInstanceID: "u",
                body: .init(typeUrl: "type.googleapis.com/temporal.api.update.v1.Acceptance", value: acceptance))
        ]
        try call(completion)
        waitUntil("the call has its answer") { answer != nil }
        XCTAssertEqual(
            try answer.map { try Temporal.UpdateWorkflowExecutionResponse(stored: $0.get()).stage }, .admitted)
        // An SDK asks again after that answer.
        XCTAssertEqual(try call(request, at: stale).stage, .accepted)
    }

    func testARoutedResendContinuesInTheShardThatWasSplitOffWhileItWaited() throws {
        try register(namespace)
        try addSpares(1)
        letTimePass(.seconds(1))
        let router = try XCTUnwrap(machines[0].node).cluster.router
        let route = try XCTUnwrap(router.route(of: ResendCallbacksRequest.self))
        var resume: (() -> Void)?
        route.screen = { call, request in
            resume = { route.handler(call, request) }
            return false
        }
        var answer: Result<ResendCallbacksResponse, GRPCStatus>?
        let request = ResendCallbacksRequest(namespace: namespace)
        machines[0].loop.deliver { router.call(request, timeout: nil) { answer = $0 } }
        waitUntil("the call is admitted") { resume != nil }
        route.screen = nil
        try halve()
        machines[0].loop.deliver { resume?() }
        waitUntil("the call has its answer") { answer != nil }
        XCTAssertEqual(try answer?.get().nextPageToken.isEmpty, false)
    }

    func testAHeldRunIsReleasedInTheShardThatWasSplitOffWhileTheCallWaited() throws {
        try register(namespace)
        try addSpares(1)
        letTimePass(.seconds(1))
        let id = id("order", in: HashRange.parts(2)[1])
        try start(id)
        try call(HoldRunRequest(namespace: namespace, workflowID: id))
        let held = try call(ExportRunsRequest(namespace: namespace, scope: .held)).runs
        let router = try XCTUnwrap(machines[0].node).cluster.router
        let route = try XCTUnwrap(router.route(of: ResolveHeldRunsRequest.self))
        var resume: (() -> Void)?
        route.screen = { call, request in
            resume = { route.handler(call, request) }
            return false
        }
        var answer: Result<ImportRunsResponse, GRPCStatus>?
        let request = ResolveHeldRunsRequest(
            namespace: namespace, runs: held.map { HeldRun(workflowID: id, runID: $0.runID) })
        machines[0].loop.deliver { router.call(request, timeout: nil) { answer = $0 } }
        waitUntil("the call is admitted") { resume != nil }
        route.screen = nil
        try halve()
        machines[0].loop.deliver { resume?() }
        waitUntil("the call has its answer") { answer != nil }
        XCTAssertEqual(try answer?.get().results, [ImportResult(outcome: .resolved)])
    }

    func testACallToAllShardsIsNotAnsweredByTheOwnShardAlone() throws {
        try register(namespace)
        try halve()
        let (router, name) = (try XCTUnwrap(machines[0].node).cluster.router, namespace)
        var outcome: Result<Int, GRPCStatus>?
        machines[0].loop.deliver {
            // The router hears of a split only after the turn that has applied it.
            router.isAmongGroups = false
            router.callShards(of: name, timeout: nil) { _ in
                Temporal.ListSchedulesRequest(namespace: name)
            } completion: {
                outcome = $0.map(\.count)
            }
        }
        waitUntil("the call has its answer") { outcome != nil }
        XCTAssertEqual(outcome, .failure(.moved))
    }

    private func checkRefusal(of request: some MethodRequest) throws {
        try register(namespace)
        for range in HashRange.parts(2) { try start(id("order", in: range)) }
        let caller = try cutOffFollower()
        defer { caller.end() }
        try halve()
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(type(of: request).methodPath, request.encoded()) { answer = $0 }
        letTimePass(.milliseconds(10))
        network.healAll()
        waitUntil("the call has its answer") { answer != nil }
        XCTAssertEqual(answer, .failure(.moved))
    }

    func testAHalvedGroupDoesNotCallAChildOfTheOtherHalfGone() throws {
        try register(namespace)
        let partners = try HashRange.parts(2).map { id("child", in: $0) }.map {
            Partner(eventID: 5, workflowID: $0, firstRunID: try start($0)).encoded()
        }
        try halve()
        waitUntil("the strays are deleted") { (try? shard(of: .firstWorkflows))?.hasStrays == false }
        let machine = try leader(of: .firstWorkflows)
        let request = FindPartnersRequest(namespace: namespace, partners: partners)
        var answer: Result<FindPartnersResponse, GRPCStatus>?
        machine.loop.deliver {
            _ = machine.node?.cluster.router.callGroup(.shard(request.namespace, hash: 0), request, timeout: nil) {
                answer = $0
            }
        }
        waitUntil("the call has its answer") { answer != nil }
        XCTAssertEqual(try answer?.get().partners.map { try Partner(decoding: $0).fate }, [.alive, .unspecified])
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
