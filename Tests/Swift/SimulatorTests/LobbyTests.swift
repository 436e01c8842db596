import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@testable import RaftoralEngine
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows

/// The polls of a spread namespace.
final class LobbyTests: ClusterOfLobbies {
    // MARK: - Tasks

    func testOnePollAtASpareNodeGetsTheTasksOfAllShardsAndAddsNoEntriesWhileIdle() throws {
        let groups = try spread(groupCount: 3)
        let worker = open(poll(), repeats: true, at: try spare())
        letTimePass(.seconds(10))
        let indexes = { try groups.map { try self.leader(of: $0).node?.workflows.group.appliedIndex } }
        let before = try indexes()
        letTimePass(.seconds(55))
        XCTAssertEqual(try indexes(), before)
        XCTAssertEqual(worker.emptyCount, 1)
        for (number, group) in (groups + groups).enumerated() {
            let id = try id("order\(number)", ownedBy: group)
            try start(id)
            expect(within: 80) { worker.answers.last?.workflowExecution?.workflowID == id }
        }
    }

    func testASlowWorkerGetsTheMostUrgentTaskOfAnyShard() throws {
        let groups = try spread()
        for number in 0..<4 { try startActivity(id("usual\(number)", ownedBy: groups[0])) }
        try startActivity(id("last", ownedBy: groups[1]), priority: 5)
        XCTAssertTrue(try call(activityPoll()).activityID.hasPrefix("usual"))
        // The lobby has a notice of this shard already.
        try startActivity(id("first", ownedBy: groups[1]), priority: 1)
        let order = try (0..<5).map { _ in
            letTimePass(.milliseconds(100))
            return try call(activityPoll()).activityID.prefix { $0.isLetter }
        }
        XCTAssertEqual(order, ["first", "usual", "usual", "usual", "last"])
    }

    func testTheFirstPollWaitsForAShardThatReadsItsBacklog() throws {
        let groups = try spread()
        let (slow, urgent) = (try leader(of: groups[1]), try id("urgent", ownedBy: groups[1]))
        slow.node?.workflows.dispatcher.knowsAllQueues = false
        try startActivity(id("usual", ownedBy: groups[0]))
        try startActivity(urgent, priority: 1)
        XCTAssertEqual(try queues(of: groups[1]).map(\.taskCount), [0], "only the store has the task")
        XCTAssertEqual(try call(activityPoll(), at: leader()).activityID, urgent)
    }

    func testANewLobbyDoesNotPreferItsOwnShard() throws {
        let groups = try spread()
        for group in groups { for number in 0..<12 { try startActivity(id("\(group)-\(number)", ownedBy: group)) } }
        let shards = try (0..<12).map { try call(activityPoll(by: "w\($0)"), at: leader()).activityID.prefix(1) }
        XCTAssertEqual(Set(shards).count, 2)
    }

    func testBusyShardsHaveParkedPollsOfAllWorkersUntilTheyAreIdle() throws {
        let groups = try spread()
        let first = open(activityPoll(), count: 8, repeats: true)
        func load(_ numbers: Range<Int>) throws {
            for number in numbers {
                try startActivity(id("job\(number)", ownedBy: groups[1]))
                letTimePass(.milliseconds(50))
            }
        }
        try load(0..<5)
        let second = open(activityPoll(by: "bob"), count: 8, repeats: true, at: machines[1])
        try load(5..<65)
        XCTAssertEqual(Set(try queues(of: groups[1]).flatMap(\.pollers).map(\.identity)), ["ada", "bob"])
        XCTAssertGreaterThan(second.answers.count, 12)
        XCTAssertFalse(first.answers.contains { $0.pollerScalingDecision?.pollRequestDeltaSuggestion == 1 })
        letTimePass(.milliseconds(Lobby.parkedMillisecondsMax + 100))
        XCTAssertEqual(first.answers.count + second.answers.count, 65)
        XCTAssertEqual(try queues(of: groups[1]).flatMap(\.pollers).count + first.emptyCount + second.emptyCount, 0)
    }

    func testAStickyQueueGetsAQueryAndLosesItsTasksWithItsWorker() throws {
        let id = try id("order", ownedBy: spread()[1])
        let sticky = open(poll(isSticky: true), repeats: true)
        try start(id)
        var completion = try call(poll()).completion()
        completion.namespace = namespace
        completion.stickyAttributes = .init(workerTaskQueue: poll(isSticky: true).taskQueue)
        try call(completion)
        let other = open(poll(by: "bob"))
        letTimePass(.seconds(20))
        let query = Temporal.QueryWorkflowRequest(
            namespace: namespace, execution: .init(workflowID: id), query: .init(queryType: "state"))
        let client = open(query)
        let token = try XCTUnwrap(sticky.answers.first).taskToken
        try call(
            Temporal.RespondQueryTaskCompletedRequest(taskToken: token, completedType: .answered, queryResult: [10, 0]))
        expect(within: 100) { client.answers.first?.queryResult == [10, 0] }
        sticky.caller.end()
        letTimePass(.milliseconds(100))
        client.ask(query)
        expect(within: 100) { other.answers.count == 1 }
    }

    func testTheAnswerToAnEvictionTaskFindsItsShard() throws {
        let group = try spread()[1]
        try start(id("order", ownedBy: group))
        try engine(of: group).rewoundIndex = 1_000
        let worker = open(poll(), repeats: true)
        let token = try XCTUnwrap(worker.answers.first).taskToken
        XCTAssertNotNil(EvictionToken(token))
        XCTAssertThrowsError(
            try call(Temporal.RespondWorkflowTaskFailedRequest(taskToken: token, namespace: namespace)))
        expect(within: 500) { worker.answers.contains { EvictionToken($0.taskToken) == nil } }
    }

    func testShardsDivideARateAndAddUpTheirBacklogs() throws {
        let groups = try spread()
        for group in groups { for number in 0..<10 { try startActivity(id("job\(number)", ownedBy: group)) } }
        var request = activityPoll()
        request.taskQueueMetadata = .init(maxTasksPerSecond: .init(value: 2))
        let worker = open(request, count: 4, repeats: true)
        letTimePass(.milliseconds(4_300))
        XCTAssertEqual(worker.answers.count, 9, "one at once, and one every half second")
        // The description may take until the next task is due.
        worker.caller.end()
        let queue = try call(
            Temporal.DescribeTaskQueueRequest(
                namespace: namespace, taskQueue: .init(name: "q"), taskQueueType: .activity))
        XCTAssertEqual(queue.stats?.approximateBacklogCount, 11)
        XCTAssertEqual(queue.pollers.map(\.identity), ["ada"])
        XCTAssertEqual(queue.effectiveRateLimit?.requestsPerSecond, 2)
    }

    func testAVersionHasTheTasksOfAllShards() throws {
        let groups = try spread()
        var request = poll()
        request.deploymentOptions = Temporal.WorkerDeploymentOptions(
            deploymentName: "app", buildID: "1", workerVersioningMode: .versioned
        ).encoded()
        let (worker, unversioned) = (open(request), open(poll(by: "bob")))
        letTimePass(.seconds(2))
        try call(
            Temporal.SetWorkerDeploymentCurrentVersionRequest(namespace: namespace, deploymentName: "app", buildID: "1")
        )
        try start(id("first", ownedBy: groups[1]))
        expect(within: 100) { worker.answers.count == 1 }
        for group in groups { try start(id("order", ownedBy: group)) }
        var description = Temporal.DescribeWorkerDeploymentVersionRequest(namespace: namespace, version: "app.1")
        description.reportTaskQueueStats = true
        XCTAssertEqual(try call(description).versionTaskQueues.map(\.stats?.approximateBacklogCount), [2])
        XCTAssertEqual(unversioned.answers.count, 0)
    }

    // MARK: - Ends and refusals

    func testAShutdownAtAnotherNodeEndsThePollsOfThatWorkerOnly() throws {
        try spread()
        let entry = try spare()
        let (worker, other) = (open(poll(), count: 3, at: entry), open(poll(by: "bob"), at: entry))
        try call(
            Temporal.ShutdownWorkerRequest(
                namespace: namespace, identity: "ada", workerInstanceKey: "ada", taskQueue: "q"))
        expect(within: 100) { worker.emptyCount == 3 }
        worker.ask(poll())
        expect(within: 100) { worker.emptyCount == 4 }
        XCTAssertEqual(other.emptyCount, 0)
    }

    func testWrongAndSurplusPollsAreRefused() throws {
        try spread()
        var wrong = poll()
        wrong.deploymentOptions = Temporal.WorkerDeploymentOptions(workerVersioningMode: .versioned).encoded()
        XCTAssertEqual(open(wrong).failures, [.invalidArgument])
        let countMax = limits.node.pollCountMax
        XCTAssertEqual(open(poll(), count: countMax + 1).failures, [.resourceExhausted])
        // The leaders have no room for the last watch.
        let many = open(poll(), count: 0, at: machines[1])
        for number in 1..<countMax { many.ask(poll(by: "w\(number)")) }
        letTimePass(.seconds(1))
        XCTAssertEqual(many.failures, [])
        XCTAssertEqual(open(poll(by: "bob"), at: machines[2]).failures, [.resourceExhausted])
    }

    func testABusyWorkerDeclinesANoticeAndLaterLosesItsWatches() throws {
        let groups = try spread()
        try startActivity(id("first", ownedBy: groups[0]))
        XCTAssertEqual(open(activityPoll()).answers.count, 1)
        let other = open(activityPoll(by: "bob"))
        try startActivity(id("second", ownedBy: groups[1]))
        expect(within: QueueWatches.noticeMillisecondsMax - 20) { other.answers.count == 1 }
        letTimePass(.milliseconds(limits.node.stickyQueueMilliseconds + 2_000))
        XCTAssertFalse(try groups.flatMap(queues).contains(where: \.hasWorkers))
    }

    // MARK: - Faults

    func testANoticeToASilentNodeExpires() throws {
        let groups = try spread()
        let entry = try spare()
        let (_, other) = (open(poll(), at: entry), open(poll(by: "bob")))
        network.block(try leader(of: groups[1]).loop.host, entry.loop.host)
        try start(id("order", ownedBy: groups[1]))
        expect(within: 2 * QueueWatches.noticeMillisecondsMax) { other.answers.count == 1 }
    }

    func testAShardThatIsDownHoldsBackOnlyItsOwnTasks() throws {
        let groups = try spread()
        let (late, lost) = (try id("late", ownedBy: groups[1]), try leader(of: groups[1]))
        for machine in machines { network.block(lost.loop.host, machine.loop.host) }
        let worker = open(activityPoll(), repeats: true)
        letTimePass(.milliseconds(Lobby.openingMillisecondsMax))
        for number in 1...4 {
            try startActivity(id("job\(number)", ownedBy: groups[0]))
            expect(within: 100) { worker.answers.count == number }
            letTimePass(.seconds(5))
        }
        network.healAll()
        try startActivity(late)
        expect(within: 3_000) { worker.answers.last?.activityID == late }
        XCTAssertEqual(worker.failures, [])
    }

    func testWaitingPollsFollowTwoHalvings() throws {
        try register(namespace)
        let worker = open(activityPoll(), repeats: true, at: try spare())
        let second = try halve()
        letTimePass(.seconds(2))
        for group in [try halve(second), second, .firstWorkflows] {
            let id = try id("job", ownedBy: group)
            try startActivity(id)
            expect(within: 500) { worker.answers.last?.activityID == id }
        }
        XCTAssertEqual(worker.failures, [])
    }

    func testATaskWhoseAnswerIsLostDuringAHalvingReturnsInItsNewShard() throws {
        try register(namespace)
        let (entry, nodes) = (try spare(), try addSpares(1))
        letTimePass(.seconds(1))
        let (worker, id) = (open(activityPoll(), at: entry), id("job", in: HashRange.parts(2)[1]))
        network.block(try leader().loop.host, entry.loop.host)
        try startActivity(id)
        network.block(entry.loop.host, try leader().loop.host)
        var request = SplitGroupRequest(
            groupID: .firstWorkflows, namespaces: [namespace], nodeIDs: nodes, requestID: "1")
        request.halves = true
        let healsAt = world.now + .seconds(4)
        waitUntilServing(try call(request).groupID)
        waitUntil("the node has given up its connection") { world.now >= healsAt }
        XCTAssertEqual(worker.answers.count, 0)
        network.healAll()
        expect(within: 5_000) { worker.answers.map(\.activityID) == [id] }
    }
}
