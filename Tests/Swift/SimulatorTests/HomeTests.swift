import RaftoralBase
import RaftoralClusterClient
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Creating and deleting a spread namespace, and what its shards get from its home.
final class HomeTests: ClusterOfShards {
    private func registration(_ name: String, _ groups: String) -> Temporal.RegisterNamespaceRequest {
        .init(
            namespace: name, workflowExecutionRetentionPeriod: .init(seconds: 86_400), data: [namespaceGroupKey: groups]
        )
    }

    private func assertFails(_ request: some MethodRequest, with words: String, line: UInt = #line) {
        XCTAssertThrowsError(try call(request), line: line) {
            XCTAssertTrue(($0 as? GRPCStatus)?.message.contains(words) == true, "\($0)", line: line)
        }
    }

    private func listed() throws -> [String] {
        try call(Temporal.ListNamespacesRequest()).namespaces.compactMap(\.namespaceInfo).map {
            $0.name + $0.description
        }
    }

    private func whileDown(_ group: GroupID, _ body: () throws -> Void) throws {
        let machine = try leader(of: group)
        machine.end()
        try body()
        let next = TestMachine(disk: machine.disk, network: network, host: machine.loop.host)
        next.seed = world.now
        machines = machines.map { $0 === machine ? next : $0 }
        _ = try XCTUnwrap(next.start(untilItLeads: false)).get()
        waitUntil("the node has caught up") {
            next.node?.observedGroups.allSatisfy { $0.leader != NodeID.none && $0.appliedIndex == $0.lastIndex } == true
        }
    }

    private var isGone: Bool {
        machines.allSatisfy { $0.node?.workflows.engine.namespaces.standing(of: namespace) == .unknown }
    }

    // MARK: - The registry

    func test_groupOneMayHaveAnyShardOrNone() throws {
        for _ in 0..<2 { try addGroup(nodeCount: 1) }
        for groups: [GroupID] in [[1, 2, 3], [3, 1], [2, 3]] {
            try call(registration(namespace, groups.map { "\($0)" }.joined(separator: ",")))
            XCTAssertEqual(try groups.map { try shard(of: $0).range }, HashRange.parts(groups.count))
            for group in groups { try start(id("order", ownedBy: group)) }
            XCTAssertEqual(try listed(), ["default", namespace])
            let described = try call(Temporal.DescribeNamespaceRequest(namespace: namespace))
            XCTAssertEqual(
                try call(Temporal.DescribeNamespaceRequest(id: described.namespaceInfo?.id ?? "")), described)
            assertFails(registration(namespace, "2"), with: "already exists")
            try call(Temporal.DeleteNamespaceRequest(namespace: namespace))
            for group in groups { XCTAssertNil(try engine(of: group).namespaces[namespace]) }
            XCTAssertEqual(try listed(), ["default"])
        }
        for wrong in ["1,1", "1,", "0,2", ""] { assertFails(registration("other", wrong), with: "different ones") }
        assertFails(registration("other", "1,9"), with: "no group 9")
    }

    func test_aDeletionFindsHalvedAndMovedShardsAndWaitsForOneThatIsDown() throws {
        try addSpares(0)
        try register(namespace)
        let upper = try halve()
        letTimePass(.seconds(2))
        try halve(upper)
        try split([namespace], nodeCount: 1)
        XCTAssertEqual(try listed(), ["default", namespace])
        try whileDown(upper) {
            assertFails(registration("other", "1,\(upper)"), with: "nothing is registered")
            assertFails(Temporal.DeleteNamespaceRequest(namespace: namespace), with: "marked for deletion")
            try whileDown(.firstWorkflows) {}
        }
        waitUntil("no group has the namespace") { isGone }
    }

    // MARK: - Settings

    func test_aChangeReturnsWhenAllShardsHaveItAndIdleShardsAddNoEntries() throws {
        let groups = try spread(groupCount: 3)
        func change(_ request: some MethodRequest, line: UInt = #line, _ holds: (Namespace) -> Bool) throws {
            try call(request, at: machines.last)
            for group in groups { XCTAssertTrue(holds(try shard(of: group)), "group \(group)", line: line) }
        }
        try change(Temporal.AddSearchAttributesRequest(searchAttributes: ["City": .keyword], namespace: namespace)) {
            $0.record.searchAttributes == ["City": .keyword]
        }
        try change(
            Temporal.UpdateNamespaceRequest(
                namespace: namespace, config: .init(workflowExecutionRetentionTtl: .init(seconds: 90_000)))
        ) { $0.record.retentionMilliseconds == 90_000_000 }
        try change(SetNamespaceLimitsRequest(namespace: namespace, limits: [NamespaceLimit.running.rawValue: 30])) {
            $0.record[.running] == 30
        }
        var limit = SetLimitRequest(limit: .init(type: "order", count: 5), namespace: namespace)
        try change(limit) { $0.settings(.admission, "order")?.limit == 5 }
        limit.removes = true
        try change(limit) { $0.record.queues.isEmpty }
        try change(Temporal.DeprecateNamespaceRequest(namespace: namespace)) { $0.record.isDeprecated }

        letTimePass(.seconds(5))
        let indexes = { self.machines.map { $0.node?.workflows.group.appliedIndex } }
        let before = indexes()
        letTimePass(.seconds(12))
        XCTAssertEqual(indexes(), before)
    }

    func test_aShardThatWasDownGetsTheChangeFromAHomeThatHasMoved() throws {
        let groups = try spread(groupCount: 3)
        try whileDown(groups[1]) {
            assertFails(Temporal.DeprecateNamespaceRequest(namespace: namespace), with: "is changed, but group 2")
            XCTAssertTrue(try shard(of: groups[2]).record.isDeprecated)
            try split([namespace], nodeCount: 1)
        }
        let late = try shard(of: groups[1])
        waitUntil("the shard has the change") { late.record.isDeprecated }
    }

    // MARK: - Versions

    private func version(_ build: String) -> Temporal.WorkerDeploymentVersion {
        .init(buildID: build, deploymentName: "app")
    }

    private func setCurrent(_ build: String) throws {
        var request = Temporal.SetWorkerDeploymentCurrentVersionRequest(namespace: namespace, deploymentName: "app")
        (request.buildID, request.allowNoPollers, request.ignoreMissingTaskQueues) = (build, true, true)
        try call(request)
    }

    private func status(of build: String) throws -> Temporal.WorkerDeploymentVersionStatus? {
        try call(
            Temporal.DescribeWorkerDeploymentVersionRequest(namespace: namespace, deploymentVersion: version(build))
        )
        .workerDeploymentVersionInfo?.status
    }

    /// A worker of version 1 takes a workflow task, and pins its run.
    private func work(_ commands: [Temporal.Command.Attributes] = [], at machine: TestMachine? = nil) throws {
        let options = Temporal.WorkerDeploymentOptions(
            deploymentName: "app", buildID: "1", workerVersioningMode: .versioned)
        let poll = Temporal.PollWorkflowTaskQueueRequest(
            namespace: namespace, taskQueue: .init(name: "q"), deploymentOptions: options.encoded())
        var completion = try call(poll, at: machine).completion(commands)
        (completion.namespace, completion.versioningBehavior) = (namespace, .pinned)
        try call(completion)
    }

    func test_aVersionDrainsWithTheLastRunOfAnyShard() throws {
        let other = try spread()[1]
        try setCurrent("1")
        let id = id("order", in: try XCTUnwrap(shard(of: other).range.halves).upper)
        try start(id)
        try work(at: leader(of: other))
        try setCurrent("2")
        XCTAssertEqual(try status(of: "1"), .draining)
        let owner = try halve(other)
        XCTAssertEqual(try status(of: "1"), .draining)
        var deletion = Temporal.DeleteWorkerDeploymentVersionRequest(
            namespace: namespace, deploymentVersion: version("1"))
        assertFails(deletion, with: "it is draining")
        try whileDown(owner) {
            XCTAssertEqual(try status(of: "1"), .draining)
            assertFails(deletion, with: "group \(owner) does not answer")
        }
        try call(
            Temporal.TerminateWorkflowExecutionRequest(namespace: namespace, workflowExecution: .init(workflowID: id)))
        XCTAssertEqual(try status(of: "1"), .drained)
        assertFails(deletion, with: "active pollers")
        try setCurrent("1")
        deletion.deploymentVersion = version("2")
        try call(deletion)
        XCTAssertEqual(try shard(of: owner).deployments?["app"]?.versions.map(\.buildID), ["1"])
    }

    func test_aVersionThatIsReplacedDuringTheSurveyIsNotDeleted() throws {
        let groups = try spread()
        let (home, other) = (try shard(of: groups[0]), try leader(of: groups[1]))
        try setCurrent("1")
        try start(id("order", ownedBy: groups[1]))
        try work(at: other)
        let caller = TestCaller(of: try leader(), network, host: "operator")
        defer { caller.end() }
        for machine in replicas(of: groups[0]) { network.block(other.loop.host, machine.loop.host) }
        var answer: Result<[UInt8], GRPCStatus>?
        let deletion = Temporal.DeleteWorkerDeploymentVersionRequest(
            namespace: namespace, deploymentVersion: version("1"))
        caller.ask(type(of: deletion).methodPath, deletion.encoded()) { answer = $0 }
        letTimePass(.milliseconds(100))
        var change = Temporal.SetWorkerDeploymentCurrentVersionRequest(namespace: namespace, deploymentName: "app")
        (change.buildID, change.allowNoPollers, change.ignoreMissingTaskQueues) = ("2", true, true)
        caller.ask(type(of: change).methodPath, change.encoded())
        waitUntil("the home has replaced the version") { home.deployments?["app"]?.isActive("1") == false }
        XCTAssertNil(answer)
        network.healAll()
        waitUntil("the deletion has its answer") { answer != nil }
        XCTAssertThrowsError(try answer?.get()) {
            XCTAssertEqual(($0 as? GRPCStatus)?.message.contains("current or ramping"), true, "\($0)")
        }
        XCTAssertEqual(try status(of: "1"), .draining)
    }

    func test_aChildOnItsWayKeepsTheVersionOfItsEndedParent() throws {
        let groups = try spread()
        try setCurrent("1")
        try start(id("parent", ownedBy: groups[0]))
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: try id("child", ownedBy: groups[1]), workflowType: .init(name: "order"),
            parentClosePolicy: .abandon)
        let (home, pinned) = (try shard(of: groups[0]), [VersionUse(WorkerVersion("app.1"), isPinned: true): 1])
        try whileDown(groups[1]) {
            try work([
                .startChildWorkflowExecutionCommandAttributes(child),
                .completeWorkflowExecutionCommandAttributes(.init()),
            ])
            letTimePass(.seconds(1))
            XCTAssertEqual(home.runningCount, 0)
            XCTAssertEqual(home.deployments?.runCounts, pinned)
        }
        waitUntil("the start is answered") { home.deployments?.runCounts == [:] }
        XCTAssertEqual(try shard(of: groups[1]).deployments?.runCounts, pinned)
    }
}
