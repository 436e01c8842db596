import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralWorkflows

/// Each task reaches one worker, and none stays with a worker that has gone.
final class TaskDispatcherTests: XCTestCase {
    private final class Bench {
        let group: TestGroup
        let dispatcher: TaskDispatcher
        let deadlines: RunDeadlines

        init(_ group: TestGroup) {
            self.group = group
            dispatcher = TaskDispatcher(group, group.machine)
            deadlines = RunDeadlines(group, group.machine, group.runs, dispatcher)
            group.onTurn = { [dispatcher, machine = group.machine] in dispatcher.handle(machine.effects.take()) }
            dispatcher.followLeader()
        }

        func start(_ workflowID: String, queue: String = "q") {
            let request = Temporal.StartWorkflowExecutionRequest(
                namespace: "default", workflowID: workflowID, workflowType: .init(name: "t"),
                taskQueue: .init(name: queue), requestID: workflowID)
            dispatcher.propose(.start(.init(runID: "run of \(workflowID)", request: request))) { _ in }
        }

        func poll(_ queue: String = "q", id: String = "", copy: UInt32 = 0, by identity: String = "worker") -> TestCall
        {
            let call = TestCall(id: id, copy: copy)
            let key = TaskQueueKey(0, name: queue, kind: .workflow)
            dispatcher.poll(Poller(call: call, key: key, identity: identity, workerKey: "key", isSticky: false))
            return call
        }

        func lead(_ isLeader: Bool) {
            (group.isLeader, group.term) = (isLeader, Term(group.term.rawValue + 1))
            dispatcher.followLeader()
        }
    }

    /// For each answer: the workflow of its task, "empty", or the status.
    private func answers(_ calls: TestCall...) throws -> [String] {
        try calls.flatMap(\.answers).map { answer in
            switch answer {
            case .failure(let status): "\(status.code)"
            case .success(let bytes):
                try Temporal.PollWorkflowTaskQueueResponse(decoding: bytes).workflowExecution?.workflowID ?? "empty"
            }
        }
    }

    func test_aWaitingWorkerGetsItsTaskByTheEntryThatSchedulesIt() throws {
        let bench = Bench(try makeGroup())
        let (first, second, elsewhere) = (bench.poll(), bench.poll(), bench.poll("other"))
        bench.start("w")
        XCTAssertEqual(try answers(first, second), [], "not before the entry is applied")
        XCTAssertEqual(bench.group.commit(), 1)
        XCTAssertEqual(try answers(first, second, elsewhere), ["w"])
    }

    func test_tasksLeaveInTheOrderOfTheirArrival() throws {
        let bench = Bench(try makeGroup())
        for id in ["d", "a", "c", "b"] { bench.start(id) }
        bench.group.commit()
        let calls = (0..<5).map { _ in bench.poll() }
        XCTAssertEqual(bench.group.commit(), 1, "the hand-outs share an entry")
        XCTAssertEqual(try calls.flatMap { try answers($0) }, ["d", "a", "c", "b"])
    }

    func test_theTaskOfAWorkerThatHasGoneReachesTheNext() throws {
        let bench = Bench(try makeGroup())
        let gone = bench.poll()
        bench.start("w")
        gone.cancel()
        let next = bench.poll()
        bench.group.commit()
        XCTAssertEqual(try answers(gone), [])
        XCTAssertEqual(try answers(next), ["w"])
    }

    func test_aHandOutWithAnUnknownOutcomeLosesNoTask() throws {
        for isApplied in [false, true] {
            let bench = Bench(try makeGroup())
            bench.start("w")
            bench.group.commit()
            let first = bench.poll()
            bench.group.failProposals(areKept: isApplied)
            bench.group.commit()
            let (second, third) = (bench.poll(), bench.poll())
            bench.dispatcher.tick()
            bench.group.commit()
            XCTAssertEqual(try answers(first, second, third), ["unavailable", "w"], "applied: \(isApplied)")
        }
    }

    func test_aWaitingTaskJoinsAnEarlierOrLaterCommandEvenIfThatIsRefused() throws {
        let bench = Bench(try makeGroup())
        for id in ["a", "b"] { bench.start(id) }
        bench.group.commit()
        let first = bench.poll()
        let signal = Temporal.SignalWorkflowExecutionRequest(workflowExecution: .init(workflowID: "a"))
        var isRefused = false
        bench.dispatcher.propose(.signal(.init(request: signal)), in: "nowhere") {
            if case .success(.refused) = $0 { isRefused = true }
        }
        let second = bench.poll()
        XCTAssertEqual(bench.group.commit(), 1)
        XCTAssertTrue(isRefused)
        XCTAssertEqual(try answers(first, second), ["a", "b"])
    }

    func test_joinedHandOutsWithAnUnknownOutcomeLoseNoTask() throws {
        for isApplied in [false, true] {
            let bench = Bench(try makeGroup())
            for id in ["a", "b"] { bench.start(id) }
            bench.group.commit()
            bench.start("c", queue: "other")
            let failed = (bench.poll(), bench.poll())
            bench.group.failProposals(areKept: isApplied)
            bench.group.commit()
            let later = (bench.poll(), bench.poll(), bench.poll())
            bench.group.commit()
            XCTAssertEqual(
                try answers(failed.0, failed.1, later.0, later.1, later.2), ["unavailable", "unavailable", "a", "b"])
        }
    }

    func test_theHandOutsOfAnEntryAreBounded() throws {
        let cases = [(HandOutBatcher.countMax + 1, 1_000, 1), (3, 0, 1), (70, 1_000, 1_000)]
        for (count, cachedCount, identityByteCount) in cases {
            let bench = Bench(try makeGroup { $0.workflow.cachedRunCountMax = cachedCount })
            for number in 0..<count { bench.start("w\(number)") }
            bench.group.save()
            let calls = (0..<count).map { _ in bench.poll(by: String(repeating: "w", count: identityByteCount)) }
            XCTAssertEqual(bench.group.commit(), 2)
            XCTAssertEqual(try calls.flatMap { try answers($0) }, (0..<count).map { "w\($0)" })
        }
    }

    func test_aTaskAdvisesMorePollsOnlyIfOneWasMissing() throws {
        let bench = Bench(try makeGroup())
        func advice(afterMilliseconds wait: UInt64, starting ids: String...) throws -> Int32? {
            let call = bench.poll()
            bench.group.clock.pass(.milliseconds(wait))
            for id in ids { bench.start(id) }
            bench.group.commit()
            let task = try Temporal.PollWorkflowTaskQueueResponse(decoding: try XCTUnwrap(call.answers.first).get())
            return task.pollerScalingDecision?.pollRequestDeltaSuggestion
        }
        XCTAssertNil(try advice(afterMilliseconds: 10, starting: "a"))
        XCTAssertEqual(try advice(afterMilliseconds: 1_000, starting: "b"), -1)
        XCTAssertEqual(try advice(afterMilliseconds: 1_000, starting: "c", "d"), 1)
        XCTAssertEqual(try advice(afterMilliseconds: 0), 1)
    }

    func test_aPollEndsOnTimeAlthoughItsTimerStartsLate() throws {
        let bench = Bench(try makeGroup())
        let first = bench.poll()
        bench.group.clock.pass(.seconds(2))
        let second = bench.poll()
        for time in 3...62 {
            bench.group.clock.pass(.seconds(1))
            XCTAssertEqual([first.answers.count, second.answers.count], [time / 60, time / 62])
        }
    }

    func test_aReportedStickyBacklogThatIsGoneDoesNotKeepAllPollsOfTheWorker() throws {
        let bench = Bench(try makeGroup())
        // The tasks get here by the name of their queue, which saves a first task for each run.
        for id in ["a", "b"] { bench.start(id) }
        bench.group.commit()
        let calls = (0..<4).map { _ in TestCall() }
        for call in calls {
            let key = TaskQueueKey(0, name: "q", kind: .workflow)
            bench.dispatcher.poll(Poller(call: call, key: key, identity: "worker", workerKey: "key", isSticky: true))
            bench.group.commit()
        }
        bench.group.clock.pass(.seconds(1))
        XCTAssertEqual(try calls.map { try answers($0) }, [["a"], ["b"], [], ["empty"]])
    }

    func test_aNewLeaderFindsTheTasksInTheState() throws {
        let bench = Bench(try makeGroup())
        let waiting = bench.poll("other")
        bench.start("w")
        bench.group.commit()
        bench.lead(false)
        XCTAssertEqual(try answers(waiting, bench.poll()), ["unavailable", "unavailable"])
        bench.lead(true)
        let call = bench.poll()
        bench.group.commit()
        XCTAssertEqual(try answers(call), ["w"])
    }

    func test_aForwardedPollThatLostItsAnswerGetsTheSameTaskAgain() throws {
        let bench = Bench(try makeGroup())
        for id in ["a", "b"] { bench.start(id) }
        bench.group.commit()
        let lost = bench.poll(id: "poll")
        bench.group.commit()
        bench.lead(false)
        bench.lead(true)
        let again = bench.poll(id: "poll")
        bench.group.commit()
        XCTAssertEqual(try answers(lost, again), ["a", "a"])
    }

    func test_aDelayedCopyOfAPollDoesNotTakeTheTaskOfANewerOne() throws {
        for restarts in [false, true] {
            var bench = Bench(try makeGroup())
            bench.start("a")
            bench.group.commit()
            let answered = bench.poll(id: "poll", copy: 2)
            bench.group.commit()
            if restarts {
                bench.group.save()
                try bench.group.restart()
                bench = Bench(bench.group)
            }
            let delayed = bench.poll(id: "poll", copy: 1)
            delayed.cancel()
            let other = bench.poll()
            for _ in 0..<3 { bench.group.commit() }
            XCTAssertEqual(try answers(answered, delayed, other), ["a", "unavailable"])
            let newer = bench.poll(id: "poll", copy: 3)
            bench.group.commit()
            XCTAssertEqual(try answers(newer), ["a"])
        }
    }

    func test_aDelayedCopyOfAPollPassesItsTaskOn() throws {
        let bench = Bench(try makeGroup())
        let (answered, delayed) = (bench.poll(id: "poll", copy: 2), bench.poll(id: "poll", copy: 1))
        let others = (bench.poll(), bench.poll())
        for id in ["a", "b"] { bench.start(id) }
        for _ in 0..<4 { bench.group.commit() }
        XCTAssertEqual(try answers(answered, delayed, others.0, others.1), ["a", "unavailable", "b"])
    }

    func test_aTaskOfAnEndedRunIsWithdrawn() throws {
        let bench = Bench(try makeGroup())
        bench.start("w")
        bench.group.commit()
        XCTAssertNotNil(bench.dispatcher.entries[.workflow(1)])
        bench.dispatcher.propose(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "w"))))) { _ in }
        bench.group.commit()
        XCTAssertNil(bench.dispatcher.entries[.workflow(1)])
    }

    func test_pollsAreBoundedInNumberAndInTime() throws {
        let bench = Bench(try makeGroup { $0.node.pollCountMax = 2 })
        let (first, second, third) = (bench.poll(), bench.poll(), bench.poll())
        XCTAssertEqual(try answers(first, second, third), ["resourceExhausted"])
        second.cancel()
        let fourth = bench.poll()
        bench.group.clock.pass(.milliseconds(NodeLimits().pollMilliseconds))
        XCTAssertEqual(try answers(first, second, fourth), ["empty", "empty"])
    }

    func test_aWorkerThatShutsDownGetsItsPollsBack() throws {
        let bench = Bench(try makeGroup())
        let call = bench.poll()
        bench.dispatcher.endPolls(of: "key", identity: "worker", in: [TaskQueueKey(0, name: "q", kind: .workflow)])
        XCTAssertEqual(try answers(call), ["empty"])
    }

    func test_aWorkerThatShutsDownGetsThePollBackWhoseLostTaskHasEnded() throws {
        let bench = Bench(try makeGroup())
        bench.start("w")
        bench.group.commit()
        _ = bench.poll(id: "poll")
        bench.group.commit()
        bench.dispatcher.propose(.terminate(.init(request: .init(workflowExecution: .init(workflowID: "w"))))) { _ in }
        let again = bench.poll(id: "poll")
        bench.dispatcher.endPolls(of: "key", identity: "worker", in: [TaskQueueKey(0, name: "q", kind: .workflow)])
        bench.group.commit()
        XCTAssertEqual(try answers(again), ["empty"])
    }

    func test_noOrderOfEventsAnswersAPollTwiceOrNever() throws {
        for seed in UInt64(1)...40 {
            var random = SeededRandom(seed: seed)
            let bench = Bench(try makeGroup(seed: seed) { $0.node.pollCountMax = 4 })
            let pollTime = Nanoseconds.milliseconds(NodeLimits().pollMilliseconds)
            var calls: [TestCall] = []
            for step in 0..<200 {
                switch random.next() % 16 {
                case 0, 1: bench.start("w\(step / 8)")
                case 2, 3: calls.append(bench.poll())
                case 4..<8: calls.append(bench.poll(id: "p\(step / 12)", copy: UInt32(random.next() % 3)))
                case 8: calls.suffix(4).randomElement(using: &random)?.cancel()
                case 9: bench.group.clock.pass(pollTime / 2)
                case 10: bench.group.failProposals(areKept: step % 2 == 0)
                case 11: bench.lead(step % 4 > 0)
                case 12:
                    bench.dispatcher.endPolls(of: "key", identity: "worker", in: [.init(0, name: "q", kind: .workflow)])
                case 13:
                    let run = Temporal.WorkflowExecution(workflowID: "w\(step / 8)")
                    bench.dispatcher.propose(.terminate(.init(request: .init(workflowExecution: run)))) { _ in }
                default: bench.group.commit()
                }
            }
            bench.group.commit()
            bench.group.clock.pass(pollTime)
            for call in calls where !call.isCancelled { XCTAssertEqual(call.answers.count, 1, "seed \(seed)") }
            let tokens = try calls.flatMap(\.answers).compactMap { try? $0.get() }.filter { !$0.isEmpty }.map {
                try Temporal.PollWorkflowTaskQueueResponse(decoding: $0).taskToken
            }
            XCTAssertEqual(Set(tokens).count, tokens.count, "seed \(seed)")
            // The limit counts no poll that has ended.
            bench.lead(true)
            XCTAssertEqual((0..<5).map { _ in bench.poll("other").answers.count }, [0, 0, 0, 0, 1], "seed \(seed)")
        }
    }

    // MARK: - Beyond memory

    private func makeSmallGroup(seed: UInt64 = 1) throws -> TestGroup {
        try makeGroup(seed: seed) {
            $0.node.queuedTaskCountPerQueueMax = 4
            $0.node.timerBatchCountMax = 3
            $0.workflow.cachedRunCountMax = Int(seed % 3)
        }
    }

    func test_aLongBacklogLeavesOnceAndInOrderAcrossLeadersAndRestarts() throws {
        for seed in UInt64(1)...24 {
            var random = SeededRandom(seed: seed)
            let (group, offers) = (try makeSmallGroup(seed: seed), seed % 4 == 0)
            var (bench, calls, startedCount) = (Bench(group), [TestCall](), 0)
            for step in 0..<300 {
                switch random.next() % 20 {
                case 0..<6 where step < 200:
                    // With an offer to a waiting worker, a start overtakes those that are not applied yet.
                    let id = "w\(startedCount)"
                    if offers {
                        bench.start(id)
                    } else {
                        group.propose(TestGroup.start(id, runID: id) { _ in }) { _ in }
                    }
                    startedCount += 1
                case 6..<9: calls.append(bench.poll())
                case 9: group.beginBatch()
                case 10: group.clock.pass(.milliseconds(1))
                case 11 where step % 3 == 0:
                    group.commit()
                    bench.lead(false)
                    if step % 2 == 0 {
                        group.onTurn = {}
                        try group.restart()
                        group.commit()
                        _ = group.machine.effects.take()
                        bench = Bench(group)
                    }
                    bench.lead(true)
                default: if !group.work.step() || step % 2 == 0 { group.turn() }
                }
                // A read brings half of the limit, and begins while a quarter is left.
                XCTAssertLessThanOrEqual(bench.dispatcher.entries.count, 4 + 2)
            }
            calls += (0...startedCount).map { _ in bench.poll() }
            group.commit()
            let given = try calls.flatMap { try answers($0) }.filter { $0 != "unavailable" }
            let started = (0..<startedCount).map { "w\($0)" }
            XCTAssertEqual(offers ? given.sorted() : given, offers ? started.sorted() : started, "seed \(seed)")
        }
    }

    func test_aForwardedPollGetsItsTaskAgainAfterARestart() throws {
        let group = try makeSmallGroup(seed: 3)
        let bench = Bench(group)
        for id in ["a", "b"] { bench.start(id) }
        let lost = bench.poll(id: "poll")
        group.save()
        try group.restart()
        let next = Bench(group)
        let again = next.poll(id: "poll")
        group.commit()
        XCTAssertEqual(try answers(lost, again), ["a", "a"])
    }

    func test_timersOfEvictedRunsFireOnTime() throws {
        for restarts in [false, true] {
            let group = try makeSmallGroup(seed: 3)
            for number in 0..<20 {
                group.start("w\(number)") { $0.workflowRunTimeout = .init(milliseconds: Int64(4 - number % 4) * 1_000) }
            }
            group.save()
            XCTAssertEqual(group.engine.cache.count, 0)
            if restarts { try group.restart() }
            let bench = Bench(group)
            group.clock.pass(.milliseconds(500))
            for left in [20, 15, 10, 5, 0] {
                // Each tick of a node does this.
                for _ in 0..<3 {
                    bench.deadlines.advanceDueRuns()
                    group.save()
                }
                XCTAssertEqual(group.engine.runningCount, left)
                group.clock.pass(.seconds(1))
            }
            XCTAssertNil(group.engine.nextDeadlineMilliseconds)
        }
    }
}
