import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Three nodes, and the protocol of Swift workers.
class ClusterWithWorkers: ClusterOfShards {
    private var workers: [PlayedWorker] = []

    override func tearDown() {
        for worker in workers { worker.end() }
        super.tearDown()
    }

    /// It calls a follower.
    func worker(_ name: String, in namespace: String = "", types: [String] = ["F"]) throws -> PlayedWorker {
        let leader = try leader()
        let follower = try XCTUnwrap(machines.first { $0 !== leader && $0.node != nil })
        workers.append(PlayedWorker(name, of: self, in: namespace, types: types, at: follower))
        return workers[workers.count - 1]
    }

    @discardableResult
    func startRun(_ id: String, type: String = "F", in namespace: String = "") throws -> RunID {
        try XCTUnwrap(call(StartWorkflowRequest(workflowID: id, type: type, namespace: namespace)).runID)
    }

    func state(of run: RunID) throws -> FunctionState { try XCTUnwrap(engine(of: 1).run(run.index)?.state.function) }

    func status(of request: some MethodRequest) -> GRPCStatus? {
        do { try call(request) } catch { return error as? GRPCStatus }
        return nil
    }

    var appliedIndex: LogIndex { (try? leader().node?.workflows.group.appliedIndex) ?? 0 }
}

final class WorkerRefusalTests: ClusterWithWorkers {
    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("OnNodes") { context in
            try await context.sleep(for: .seconds(3_600))
            return 0
        }
        return registry
    }

    func testEveryOtherCommandIsRefusedAndReachesNoLog() throws {
        let owner = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { owner.runs == [run] }
        let epoch = try XCTUnwrap(owner.epochs[run])
        let terminate = ExecutionCommand.terminate(request: .init(workflowExecution: .init(workflowID: "w")))
        let others: [Command] =
            [
                .start(.init(workflowID: "x", type: "F", version: 1, input: .null, owner: 1, ownerIncarnation: 1)),
                .timerFire(.init(run: run)),
                .ownerChange(.init(run: run, oldOwner: owner.id, newOwner: 1, epoch: epoch)),
                .variablePut(.init(key: "k", value: [1])), .variableCompareAndSwap(.init(key: "k")),
                .variableDelete(.init(key: "k")), .settings(.init()), .execution(.init(command: terminate.encoded())),
            ] + [.running, .terminated, .timedOut].map { .end(.init(run: run, epoch: epoch, status: $0)) }
        // A new command has to enter one of the two lists.
        let named = Set(
            (others + Self.commands(of: run, epoch)).compactMap { Mirror(reflecting: $0).children.first?.label })
        XCTAssertEqual(named.count, try CommandCoverageTests.cases(of: "WorkflowCommand").count)
        let before = appliedIndex
        for command in others { XCTAssertEqual(try owner.outcome(of: command).kind, .refused, "\(command)") }
        XCTAssertEqual(appliedIndex, before)
        XCTAssertEqual(try owner.outcome(of: owner.checkpoint(run)).kind, .applied)
    }

    private static func commands(of run: RunID, _ epoch: Epoch) -> [Command] {
        [
            .checkpoint(.init(run: run, epoch: epoch, key: "k", value: .null)),
            .emittedBatch(.init(run: run, epoch: epoch)),
            .timerStart(.init(run: run, epoch: epoch, key: "k")), .signalWait(.init(run: run, epoch: epoch, key: "k")),
            .delegation(.init(run: run, epoch: epoch, key: "k")), .updateVerdict(.init(run: run, epoch: epoch)),
            .stall(.init(run: run, epoch: epoch, reason: "r")), .end(.init(run: run, epoch: epoch, status: .completed)),
        ]
    }

    func testWhatTheEngineTakesOnTrustIsCheckedBeforeTheLog() throws {
        let owner = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { owner.runs == [run] }
        let (epoch, long) = (try XCTUnwrap(owner.epochs[run]), String(repeating: "x", count: 513))
        let commands: [Command] = [
            .checkpoint(.init(run: run, epoch: epoch, key: "k", value: .null, undoneKey: long)),
            .delegation(.init(run: run, epoch: epoch, key: "k", workflowID: long, type: "F", taskQueue: "q")),
            .delegation(.init(run: run, epoch: epoch, key: "k", type: long, taskQueue: "q")),
            .delegation(.init(run: run, epoch: epoch, key: "k", type: "F", taskQueue: long)),
        ]
        let before = appliedIndex
        for command in commands { XCTAssertTrue(try owner.outcome(of: command).reason.contains("has 513 bytes")) }
        let exhausted = Command.Checkpoint(run: run, epoch: epoch, key: "k", failure: "no", exhaustion: .init())
        XCTAssertTrue(try owner.outcome(of: .checkpoint(exhausted)).reason.contains("begun_count"))
        XCTAssertEqual(appliedIndex, before)
    }

    func testAWorkerCannotActForTheRunsOfOthers() throws {
        try register("shop")
        let (own, neighbour) = (try worker("a").open(), try worker("b", types: ["G"]).open())
        let tenant = try worker("c", in: "shop").open()
        let (mine, theirs, foreign) = (try startRun("w"), try startRun("x", type: "G"), try startRun("w", in: "shop"))
        let ofNode = try startRun("n", type: "OnNodes")
        waitUntil("each has its run") { own.runs == [mine] && neighbour.runs == [theirs] && tenant.runs == [foreign] }
        letTimePass(.seconds(1))
        let before = appliedIndex
        for (run, epoch) in [(theirs, 2), (foreign, 2), (ofNode, 1), (mine, 1), (mine, 3)] as [(RunID, Epoch)] {
            var request = own.exchange
            request.releases = [RunRelease(runID: run, epoch: epoch)]
            request.troubles = [TroubleReport(runID: run, epoch: epoch, failureCount: 1)]
            own.send(request)
            for command in Self.commands(of: run, epoch) {
                XCTAssertEqual(try own.outcome(of: command).kind, .lost, "\(command)")
            }
        }
        // Neither the stream nor the secret of another session will do, nor both in another namespace.
        for (key, stream, name) in [
            (own, neighbour, ""), (neighbour, own, ""), (own, own, "shop"), (tenant, tenant, ""),
        ] {
            let request = ExchangeRunsRequest(
                namespace: name, key: key.request.key, stream: stream.session.stream,
                commands: [NumberedCommand(number: 1, command: stream.checkpoint(stream.runs[0]))])
            XCTAssertEqual(status(of: request)?.code, .aborted)
        }
        try call(CloseSessionRequest(namespace: "shop", key: own.request.key))
        XCTAssertEqual(appliedIndex, before)
        // What a worker claims to hold only leads to the answer that it is gone.
        var claim = own.request
        claim.heldRunIDs = [theirs, foreign]
        own.fallSilent()
        let stream = try call(claim).stream
        let answer = try call(ExchangeRunsRequest(key: claim.key, stream: stream))
        XCTAssertEqual(answer.goneRunIDs, [theirs, foreign])
        XCTAssertEqual(answer.deltas.map(\.run), [mine])
    }

    func testCodeCountsOnlyInItsNamespace() throws {
        try register("shop")
        try worker("a", in: "shop").open()
        XCTAssertEqual(status(of: StartWorkflowRequest(workflowID: "w", type: "F"))?.code, .notFound)
        XCTAssertEqual(status(of: StartWorkflowRequest(workflowID: "w", type: "X"))?.message.contains("F"), false)
        try startRun("w", in: "shop")
    }

    func testRequestsOutsideTheirBoundsAreRefused() throws {
        let open = try worker("a").open()
        let changes: [(inout OpenSessionRequest) -> Void] = [
            { $0.key.secret = [] }, { $0.workflows = [] }, { $0.workflows[0].version = 0 },
            { $0.workflows[0].type = "" },
            { $0.workflows = (0...1_024).map { WorkflowCode(type: "F\($0)", version: 1) } },
            { $0.leaseMilliseconds = 999 },
            { $0.leaseMilliseconds = 60_001 }, { $0.runCountMax = 0 }, { $0.runCountMax = 65_537 },
        ]
        for (number, change) in changes.enumerated() {
            var request = open.request
            change(&request)
            XCTAssertEqual(status(of: request)?.code, .invalidArgument, "change \(number)")
        }
        var other = open.request
        other.workflows[0].version = 2
        XCTAssertEqual(status(of: other)?.code, .failedPrecondition)
        other.key.secret.reverse()
        other.workflows = (1...1_024).map { WorkflowCode(type: "G", version: $0) }
        XCTAssertEqual(status(of: other)?.code, .resourceExhausted)
        var large = open.exchange
        large.commands = Array(repeating: NumberedCommand(number: 1), count: 4_097)
        XCTAssertEqual(status(of: large)?.code, .invalidArgument)
        // Code that no worker has any more makes room.
        try call(CloseSessionRequest(key: open.request.key))
        XCTAssertNil(status(of: other))
    }

    func testANamespaceHasABoundedNumberOfWorkers() throws {
        var request = try worker("a").request
        request.leaseMilliseconds = 60_000
        for number in 0...255 {
            request.key.secret[0] = UInt8(number)
            try call(request)
        }
        request.key.secret[1] ^= 1
        XCTAssertEqual(status(of: request)?.code, .resourceExhausted)
        try register("shop")
        try worker("b", in: "shop").open()
    }
}

final class WorkerLevelTests: ClusterWithWorkers {
    override var protocolLevel: UInt32 { Version.applicationsLevel }

    func testWorkersAreRefusedBelowLevel11() throws {
        let refusal = status(of: try worker("a").request)
        XCTAssertEqual(refusal?.code, .unimplemented)
        XCTAssertEqual(refusal?.message.contains("upgrade all nodes"), true)
    }
}

final class WorkerSessionTests: ClusterWithWorkers {
    func testAnAnswerWithoutNewsShowsThatAnEarlierOneIsLost() throws {
        let idle = try worker("a").open()
        let (sequence, leaseCount) = (idle.lastSequence, idle.leaseCount)
        waitUntil("the worker has a further lease") { idle.leaseCount > leaseCount }
        XCTAssertGreaterThan(idle.lastSequence, sequence)
    }

    func testIdleWorkersKeepTheirLeasesWithoutEntries() throws {
        let idle = try worker("a").open()
        letTimePass(.seconds(2))
        let (before, leaseCount) = (appliedIndex, idle.leaseCount)
        letTimePass(.seconds(20))
        XCTAssertEqual(appliedIndex, before)
        XCTAssertGreaterThanOrEqual(idle.leaseCount - leaseCount, 15)
        let listed = try call(GetWorkersRequest()).workers
        XCTAssertEqual(listed.map(\.key), [idle.id.ownerName])
        XCTAssertEqual(listed.first?.app?.functions, ["F"])
        XCTAssertEqual(listed.first?.state, .running)
    }

    func testRunsMoveOnlyAfterTheLeaseAndCountALoss() throws {
        let frozen = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { frozen.runs == [run] }
        let (late, other) = (frozen.checkpoint(run), try worker("b").open())
        // The lease of this call counts from now.
        frozen.send(frozen.exchange)
        frozen.fallSilent()
        let since = world.now
        waitUntil("the other has the run") { other.runs == [run] }
        XCTAssertGreaterThanOrEqual(world.now - since, .seconds(5))
        XCTAssertLessThan(world.now - since, .seconds(7))
        XCTAssertEqual(try state(of: run).lossCount, 1)
        let former = frozen.id
        XCTAssertEqual(status(of: frozen.exchange)?.code, .aborted)
        XCTAssertNotEqual(try frozen.open().id, former)
        XCTAssertEqual(try frozen.outcome(of: late).kind, .lost)
        XCTAssertEqual(frozen.runs, [])
    }

    func testSignsOfLifeKeepTheRunsAndGrantNothing() throws {
        let blocked = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { blocked.runs == [run] }
        blocked.fallSilent()
        for _ in 0..<10 {
            letTimePass(.seconds(2))
            XCTAssertEqual(try call(ExchangeRunsRequest(key: blocked.request.key)).leaseMilliseconds, 0)
        }
        XCTAssertEqual(try state(of: run).owner, blocked.id)
    }

    func testAWorkerKeepsItsRunsThroughAnElection() throws {
        let owner = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { owner.runs == [run] }
        let (id, command) = (owner.id, owner.checkpoint(run))
        try leader().end()
        machines.removeAll { $0.node == nil }
        waitUntil("the stream ends") { owner.failure != nil }
        XCTAssertEqual(try owner.open().id, id)
        letTimePass(.seconds(10))
        XCTAssertEqual(try owner.outcome(of: command).kind, .applied)
    }

    func testALeaderThatIsCutOffGrantsNothingBeyondItsLastMajority() throws {
        let (leader, request) = (try leader(), try worker("a").request)
        let exchange = ExchangeRunsRequest(key: request.key, stream: try call(request, at: leader).stream)
        let first = try (0..<2).map { _ in try call(exchange, at: leader).leaseMilliseconds }
        XCTAssertGreaterThan(try XCTUnwrap(first.max()), 3_900)
        let since = world.now
        for other in machines where other !== leader {
            network.block(leader.address.host, other.address.host)
            network.block(other.address.host, leader.address.host)
        }
        letTimePass(.milliseconds(550))
        let (caller, sent) = (TestCaller(of: leader, network), world.now)
        defer { caller.end() }
        // The second call ends the wait of the first.
        var leases: [UInt32] = []
        for _ in 0..<2 {
            caller.ask(ExchangeRunsRequest.methodPath, exchange.encoded()) {
                if let answer = try? ExchangeRunsResponse(decoding: $0.get()) {
                    leases.append(answer.leaseMilliseconds)
                }
            }
        }
        letTimePass(.seconds(5))
        XCTAssertLessThanOrEqual(sent + .milliseconds(UInt64(try XCTUnwrap(leases.max()))), since + .seconds(4))
    }

    func testAWorkerThatClosesHandsItsRunsOnAtOnce() throws {
        let leaving = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { leaving.runs == [run] }
        let (next, since) = (try worker("b").open(), world.now)
        try call(CloseSessionRequest(key: leaving.request.key))
        waitUntil("the other has the run") { next.runs == [run] }
        XCTAssertLessThan(world.now - since, .milliseconds(500))
        XCTAssertEqual(try state(of: run).lossCount, 0)
        waitUntil("it is forgotten") { (try? engine(of: 1).workers.all.map(\.owner)) == [next.id] }
    }

    func testAFullWorkerGetsRunsWhenItParksOthers() throws {
        let small = try worker("a")
        small.request.runCountMax = 2
        try small.open()
        let runs = try (0..<4).map { try startRun("w\($0)") }
        letTimePass(.seconds(1))
        XCTAssertEqual(small.runs, Array(runs[..<2]))
        small.release([runs[0]], parks: true)
        letTimePass(.seconds(1))
        XCTAssertEqual(small.runs, Array(runs[1...2]))
        XCTAssertEqual(try engine(of: 1).queuedFunctionCount, 1)
        try call(SignalWorkflowRequest(workflowID: "w0", name: "go"))
        small.release([runs[1]], parks: true)
        waitUntil("the run that has woken is the oldest") { small.runs == [runs[0], runs[2]] }
    }

    func testRunsAreSharedEvenly() throws {
        let workers = try ["a", "b", "c"].map { try worker($0).open() }
        for number in 0..<30 { try startRun("w\(number)") }
        letTimePass(.seconds(1))
        for worker in workers { XCTAssertEqual(Double(worker.runs.count), 10, accuracy: 1) }
    }

    func testARunWithoutWorkersIsStuckUntilOneComes() throws {
        try call(CloseSessionRequest(key: try worker("a").open().request.key))
        let run = try startRun("w")
        waitUntil("it shows as stuck") {
            (try? engine(of: 1).run(run.index)?.wait(awaitedMessage: nil)?.cause) == Wait.unknownType
        }
        let next = try worker("b").open()
        waitUntil("the worker has the run") { next.runs == [run] }
        XCTAssertNil(try engine(of: 1).run(run.index)?.trouble.current)
        XCTAssertEqual(try state(of: run).unexecutedEpoch.rawValue + 1, try state(of: run).epoch.rawValue)
    }

    func testRunsBehindFullWorkersAreABacklog() throws {
        let full = try worker("a")
        full.request.runCountMax = 1
        try full.open()
        for id in ["w", "x", "y"] { try startRun(id) }
        func problems(after time: Nanoseconds) throws -> [WorkflowProblem] {
            letTimePass(time)
            return try call(GetOverviewRequest()).problems
        }
        XCTAssertEqual(try problems(after: .seconds(30)).count, 0)
        XCTAssertEqual(try problems(after: .seconds(35)).map { "\($0.reason) \($0.count)" }, ["backlog 2"])
        try worker("b").open()
        XCTAssertEqual(try problems(after: .seconds(5)).count, 0)
    }

    func testANewWorkerTriesStalledRunsAgain() throws {
        let old = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { old.runs == [run] }
        XCTAssertEqual(try old.outcome(of: .stall(.init(run: run, epoch: 2, reason: "no"))).kind, .applied)
        letTimePass(.seconds(10))
        XCTAssertEqual(old.runs, [])
        let new = try worker("b").open()
        waitUntil("the new worker has the run") { new.runs == [run] }
    }

    func testOnlyARunThatWasAloneStallsForItsLostWorkers() throws {
        var worker = try worker("a").open()
        let runs = try (0..<3).map { try startRun("w\($0)") }
        for name in ["b", "c"] {
            waitUntil("the worker has all") { worker.runs == runs }
            worker.fallSilent()
            worker = try self.worker(name).open()
        }
        let fresh = try startRun("fresh")
        waitUntil("the worker has to give its run back") { worker.recalled == [fresh] }
        XCTAssertEqual(worker.runs, [fresh])
        worker.release([fresh])
        waitUntil("the first is alone") { worker.runs == [runs[0]] }
        XCTAssertEqual(try worker.outcome(of: worker.checkpoint(runs[0])).kind, .applied)
        waitUntil("it has advanced") { worker.recalled.last == runs[0] }
        worker.release([runs[0]])
        waitUntil("the second is alone") { worker.runs == [runs[1]] }
        worker.fallSilent()
        letTimePass(.seconds(7))
        XCTAssertEqual(StallCause(reason: try state(of: runs[1]).stalled), .fatalToWorkers)
        let last = try self.worker("d").open()
        waitUntil("the third is alone") { last.runs == [runs[2]] }
        waitUntil("the others join it, since its step is long") { last.runs == [runs[0], runs[2], fresh] }
    }

    func testInASpreadNamespaceOnlyAWorkerWithoutOtherShardsProvesTheBlame() throws {
        try spread()
        var last = try worker("a", in: "shop").open()
        let run = try startRun(id("w", ownedBy: 1), in: "shop")
        for name in ["b", "c", "d"] {
            waitUntil("the worker has the run") { last.runs == [run] }
            last.fallSilent()
            last = try worker(name, in: "shop").open()
        }
        waitUntil("the worker is kept for the run") { last.trial != 0 }
        XCTAssertEqual(try state(of: run).lossCount, 3)
        letTimePass(.seconds(1))
        XCTAssertEqual(last.runs, [])
        var word = last.exchange
        word.exclusiveTrial = last.trial
        last.send(word)
        letTimePass(.seconds(1))
        XCTAssertEqual(last.runs, [run])
        last.fallSilent()
        letTimePass(.seconds(7))
        XCTAssertEqual(StallCause(reason: try state(of: run).stalled), .fatalToWorkers)
    }

    func testTheWorkersOfADeletedNamespaceAreForgotten() throws {
        try register("shop")
        let tenant = try worker("a", in: "shop").open()
        try startRun("w", in: "shop")
        waitUntil("the worker has the run") { tenant.runs.count == 1 }
        try call(Temporal.DeleteNamespaceRequest(namespace: "shop"))
        waitUntil("nothing is left") {
            (try? engine(of: 1)).map { $0.workers.all.isEmpty && $0.functionOwners.isEmpty } == true
        }
        XCTAssertNotNil(tenant.failure)
        XCTAssertEqual(status(of: tenant.request)?.code, .notFound)
    }

    func testAWorkerKeepsItsRunsInBothHalvesOfASplit() throws {
        try register("shop")
        let lower = try worker("a", in: "shop")
        lower.request.leaseMilliseconds = 30_000
        try lower.open()
        let halves = try XCTUnwrap(HashRange.whole.halves)
        let runs = try [halves.lower, halves.upper].map { try startRun(self.id("w", in: $0), in: "shop") }
        waitUntil("the worker has both") { lower.runs == runs }
        let (id, command) = (lower.id, lower.checkpoint(runs[1]))
        try halve()
        XCTAssertEqual(try lower.open().session.nextShard, halves.upper.first)
        let upper = try worker("upper", in: "shop")
        upper.request.key = SessionKey(secret: lower.request.key.secret, shard: halves.upper.first)
        XCTAssertEqual(try upper.open().id, id)
        waitUntil("each session has its half") { lower.runs == [runs[0]] && upper.runs == [runs[1]] }
        XCTAssertEqual(try lower.outcome(of: command).kind, .lost)
        XCTAssertEqual(try upper.outcome(of: command).kind, .applied)
    }
}

final class WorkerPageTests: ClusterWithWorkers {
    override var limits: Limits {
        var limits = Limits()
        limits.log.segmentByteCount = limits.log.batchByteCountMax + limits.log.recordByteCountMax
        return limits
    }

    func testALongHistoryComesInPagesAndOnlyOnce() throws {
        let owner = try worker("a").open()
        let run = try startRun("w")
        waitUntil("the worker has the run") { owner.runs == [run] }
        for position in 0..<6 as Range<UInt32> {
            let command = owner.checkpoint(run, at: position, value: Array(repeating: 0x31, count: 600_000))
            XCTAssertEqual(try owner.outcome(of: command).kind, .applied)
        }
        XCTAssertEqual(owner.deltas.flatMap(\.records).count, 6)
        try owner.open()
        waitUntil("the whole run has come again") { owner.deltas.flatMap(\.records).count == 12 }
        XCTAssertLessThan(owner.answerByteCountMax, 1_300_000)
    }
}
