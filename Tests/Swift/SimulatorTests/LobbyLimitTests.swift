import RaftoralBase
import RaftoralMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@testable import RaftoralEngine
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows

/// How long, and how many, polls and watches stay at a shard.
final class LobbyLimitTests: ClusterOfLobbies {
    /// The worker takes one task. Its lobby keeps the notice of the others, so that its next polls visit this shard.
    private func announce(taskCount: Int, in group: GroupID, at entry: TestMachine? = nil) throws {
        for number in 0...taskCount { try startActivity(id("job\(number)", ownedBy: group)) }
        XCTAssertEqual(open(activityPoll(), at: entry).answers.count, 1)
    }

    // MARK: - Overdue visits

    /// - Parameter isMeant: whether a node of the second shard dies. The worker calls the survivor, if there is one.
    private func checkPollsAfterLosing(_ isMeant: (_ place: Int) -> Bool) throws {
        let groups = try spread(nodeCount: 3)
        let first = try leader(of: groups[1])
        let nodes = [first] + replicas(of: groups[1]).filter { $0 !== first }
        let entry = nodes.indices.first { !isMeant($0) }.map { nodes[$0] }
        try announce(taskCount: 8, in: groups[1], at: entry)
        for (place, victim) in nodes.enumerated() where isMeant(place) {
            network.hostDown(victim.loop, silently: true)
            victim.end()
            machines.removeAll { $0 === victim }
        }
        let worker = open(activityPoll(), count: 2, repeats: true, at: entry)
        for number in 1...25 {
            try startActivity(id("healthy\(number)", ownedBy: groups[0]))
            expect(within: number == 1 ? Lobby.visitMillisecondsMax : 100) { worker.answers.count == number }
            letTimePass(.seconds(1))
        }
        XCTAssertEqual(worker.failures, [])
    }

    func testPollsLeaveADeadShardAndStayAway() throws { try checkPollsAfterLosing { _ in true } }

    func testPollsLeaveALeaderWithoutFollowersAndStayAway() throws { try checkPollsAfterLosing { $0 > 0 } }

    func testPollsLeaveAFollowerWithoutALeaderAndStayAway() throws { try checkPollsAfterLosing { $0 < 2 } }

    /// The second shard hands out `job1`, and its answers are lost until the network heals. The visit is overdue by then.
    private func loseAnswer() throws -> Worker<Temporal.PollActivityTaskQueueRequest> {
        let group = try spread()[1]
        try announce(taskCount: 1, in: group)
        let shard = try leader(of: group)
        for machine in machines where machine !== shard { network.block(shard.loop.host, machine.loop.host) }
        let worker = open(activityPoll())
        XCTAssertEqual(try queues(of: group).map(\.taskCount), [0])
        letTimePass(.milliseconds(2 * Lobby.visitMillisecondsMax))
        return worker
    }

    func testTheTaskOfAnOverdueVisitReachesAWaitingPollOnce() throws {
        let worker = try loseAnswer()
        let other = open(activityPoll(by: "bob"), at: machines[1])
        network.healAll()
        letTimePass(.seconds(10))
        XCTAssertEqual(worker.answers.map { $0.activityID.prefix(4) }, ["job1"])
        XCTAssertEqual(other.answers.count, 0)
    }

    func testTheTaskOfAnOverdueVisitReturnsIfItsWorkerIsBusy() throws {
        let worker = try loseAnswer()
        try startActivity(id("healthy", ownedBy: .firstWorkflows))
        expect(within: 100) { worker.answers.count == 1 }
        let other = open(activityPoll(by: "bob"), at: machines[1])
        network.healAll()
        letTimePass(.milliseconds(Lobby.lateTaskMillisecondsMax))
        XCTAssertEqual(other.answers.count, 0)
        expect(within: 2_000) { other.answers.map(\.attempt) == [1] }
    }

    func testTheTaskOfAnOverdueVisitReturnsIfItsWorkerHasGone() throws {
        try loseAnswer().caller.end()
        let other = open(activityPoll(by: "bob"), at: machines[1])
        network.healAll()
        expect(within: 2_000) { other.answers.map(\.attempt) == [1] }
    }

    // MARK: - Other limits

    func testAShutdownDoesNotWaitLongForASilentShard() throws {
        network.block(try leader(of: spread()[1]).loop.host, machines[0].loop.host)
        let worker = open(Temporal.ShutdownWorkerRequest(namespace: namespace, workerInstanceKey: "ada"))
        XCTAssertEqual(worker.emptyCount, 0)
        expect(within: Lobbies.shutdownMillisecondsMax) { worker.emptyCount == 1 }
    }

    func testTheLastPollsAreNotParked() throws {
        let group = try spread()[1]
        let worker = open(activityPoll(), count: Lobby.unparkedPollCountMin, repeats: true)
        for parkedCount in 0...1 {
            for number in 0..<5 { try startActivity(id("job\(parkedCount)\(number)", ownedBy: group)) }
            letTimePass(.milliseconds(200))
            XCTAssertEqual(try queues(of: group).flatMap(\.pollers).count, parkedCount)
            worker.ask(activityPoll(), repeats: true)
        }
    }

    /// Sends a watch to the first shard, which asks to stay for an hour.
    private func watch(_ completion: @escaping (TaskNotice?) -> Void) throws {
        let terms = PollVisit(
            lobby: 1, stayMilliseconds: 3_600_000, isWatch: true, lastHash: HashRange.parts(2)[0].last)
        let call = VisitCall(terms, of: nil, deadline: nil) {
            if case .answer(let bytes) = $1 { completion(try? TaskNotice(decoding: bytes)) }
        }
        let (machine, request) = (try leader(), activityPoll())
        machine.loop.deliver { machine.node?.cluster.router.pass(call, request, to: .namespace(request.namespace)) }
    }

    func testAWatchEndsInTimeAndANoticeAsksForFewPolls() throws {
        try spread()
        var counts: [UInt32?] = []
        try watch { counts.append($0?.taskCount) }
        letTimePass(.milliseconds(Lobby.watchMillisecondsMax - 200))
        XCTAssertEqual(counts, [])
        expect(within: 300) { counts == [0] }
        for number in 0...TaskNotices.taskCountMax { try startActivity(id("job\(number)", ownedBy: .firstWorkflows)) }
        try watch { counts.append($0?.taskCount) }
        expect(within: 100) { counts == [0, UInt32(TaskNotices.taskCountMax)] }
    }

    func testInvitationsToParkAPollKeepTheirDistance() throws {
        try spread()
        try watch { _ in }
        letTimePass(.milliseconds(100))
        let watches = try XCTUnwrap(queues(of: .firstWorkflows).first?.watches)
        let time = try XCTUnwrap(leader().node).workflows.dispatcher.now + .milliseconds(Lobby.parkedMillisecondsMax)
        let pause = Nanoseconds.milliseconds(QueueWatches.invitationMillisecondsMin)
        XCTAssertEqual(
            [0, pause - 1, pause].map { watches.findPassedOver(now: time + $0) != nil }, [true, false, true])
    }
}
