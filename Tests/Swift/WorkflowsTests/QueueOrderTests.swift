import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

/// Priorities, fairness, rates and limits, on a leader that has few of the tasks in memory.
final class QueueOrderTests: XCTestCase {
    private final class Bench {
        let group: TestGroup
        private(set) var dispatcher: TaskDispatcher
        private var polls: [TestCall] = []

        init(_ group: TestGroup) {
            (self.group, dispatcher) = (group, TaskDispatcher(group, group.machine))
            group.onTurn = { [unowned self] in dispatcher.handle(self.group.machine.effects.take()) }
            dispatcher.followLeader()
        }

        /// As a new leader, which has only the store.
        func restart() throws {
            for poll in polls { poll.cancel() }
            group.save()
            group.isLeader = false
            dispatcher.followLeader()
            try group.restart()
            (group.isLeader, dispatcher, polls) = (true, TaskDispatcher(group, group.machine), [])
            settle()
        }

        func settle() {
            for _ in 0..<2 {
                group.clock.pass(.milliseconds(50))
                dispatcher.tick()
                group.commit()
            }
        }

        func start(_ id: String, level: Int32 = 0, key: String = "", weight: Float = 0, customer: String? = nil) {
            let command = TestGroup.start(id, runID: "run of \(id)") {
                $0.priority = Temporal.Priority(priorityKey: level, fairnessKey: key, fairnessWeight: weight).encoded()
                $0.searchAttributes = customer.map {
                    .init(indexedFields: [
                        "Customer": .init(metadata: ["encoding": Array("json/plain".utf8)], data: Array($0.utf8))
                    ])
                }
            }
            group.propose(command) { _ in }
        }

        /// The answer to the oldest poll that has one. A poll without one stays.
        private func poll(_ kind: TaskQueueKey.Kind) -> [UInt8]? {
            group.commit()
            if polls.isEmpty {
                polls.append(TestCall())
                let key = TaskQueueKey(0, name: "q", kind: kind)
                dispatcher.poll(Poller(call: polls[0], key: key, identity: "", workerKey: "", isSticky: false))
            }
            group.commit()
            for _ in 0..<8 where polls[0].answers.isEmpty { settle() }
            return polls[0].answers.isEmpty ? nil : try? polls.removeFirst().answers[0].get()
        }

        func tasks(_ count: Int = .max) -> [Temporal.PollWorkflowTaskQueueResponse] {
            var tasks: [Temporal.PollWorkflowTaskQueueResponse] = []
            while tasks.count < count,
                let task = poll(.workflow).flatMap({ try? Temporal.PollWorkflowTaskQueueResponse(decoding: $0) })
            {
                tasks.append(task)
            }
            return tasks
        }

        func ids(_ count: Int = .max) -> [String] { tasks(count).compactMap(\.workflowExecution?.workflowID) }

        func activities(_ count: Int = .max) -> [Temporal.PollActivityTaskQueueResponse] {
            var tasks: [Temporal.PollActivityTaskQueueResponse] = []
            while tasks.count < count,
                let task = poll(.activity).flatMap({ try? Temporal.PollActivityTaskQueueResponse(decoding: $0) })
            {
                tasks.append(task)
            }
            return tasks
        }

        @discardableResult
        func complete(_ task: Temporal.PollWorkflowTaskQueueResponse, _ commands: [Temporal.Command.Attributes]) throws
            -> ExecutionResult?
        {
            let request = Temporal.RespondWorkflowTaskCompletedRequest(commands: commands.map { .init(attributes: $0) })
            return group.apply(
                .completeWorkflowTask(.init(token: try TaskToken(decoding: task.taskToken), request: request)))
        }

        /// A run with an activity for each key.
        @discardableResult
        func schedule(keys: [String], isEager: Bool = false) throws -> ExecutionResult? {
            start("parent")
            let commands = keys.enumerated().map { place, key in
                Temporal.Command.Attributes.scheduleActivityTaskCommandAttributes(
                    .init(
                        activityID: "\(key)/\(place)", activityType: .init(name: "a"),
                        startToCloseTimeout: .init(seconds: 9_000),
                        requestEagerExecution: isEager, priority: Temporal.Priority(fairnessKey: key).encoded()))
            }
            return try complete(try XCTUnwrap(tasks(1).first), commands)
        }

        func end(_ task: Temporal.PollActivityTaskQueueResponse) throws {
            group.apply(.endActivity(.init(target: .init(token: try TaskToken(decoding: task.taskToken)))))
        }

        func terminate(_ id: String) {
            group.apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: id)))))
        }

        /// Counts the earlier runs, as `RunCounter` does.
        func limit(_ kind: QueueKind, _ count: Int32?, perKey: Bool = false, counting earlier: [LogIndex] = []) {
            let update = Temporal.UpdateTaskQueueConfigRequest.ConcurrencyLimitUpdate(
                concurrencyLimit: count.map { .init(concurrentTasks: $0) })
            let request = Temporal.UpdateTaskQueueConfigRequest(
                taskQueue: kind == .admission ? "t" : "q", updateQueueConcurrencyLimit: perKey ? nil : update)
            group.apply(
                .configureQueue(
                    .init(kind: kind, request: request, keyLimit: perKey ? update : nil, attribute: "Customer")))
            guard let index = group.engine.namespaces.standard.settings(.admission, "t")?.countingIndex, index > 0
            else { return }
            for run in earlier { group.apply(.admit(.init(run: run, onlyCounts: true))) }
            group.apply(.endCount(.init(type: "t", countingIndex: index)))
        }
    }

    private func makeBench(room: Int = 4) throws -> Bench {
        Bench(
            try makeGroup {
                ($0.node.queuedTaskCountPerQueueMax, $0.workflow.cachedRunCountMax) = (room, 2)
                $0.node.pollMilliseconds = 1 << 40
            })
    }

    func test_urgentTasksLeaveFirstAndEachPriorityInOrder() throws {
        for restarts in [false, true] {
            let bench = try makeBench()
            let levels: [Int32] = [5, 0, 1, 9, 2]
            for number in 10..<22 {
                for level in levels {
                    bench.start("\(level == 0 ? 3 : min(level, 5))-\(number)-\(level)", level: level)
                }
            }
            var ids = bench.ids(7)
            if restarts { try bench.restart() }
            ids += bench.ids()
            XCTAssertEqual(ids.count, 60)
            XCTAssertEqual(ids, ids.sorted())
        }
    }

    func test_aSmallTenantIsServedBesideALargeOneAndWeightsCount() throws {
        for restarts in [false, true] {
            let bench = try makeBench(room: 100)
            for number in 0..<500 { bench.start("large-\(number)", key: "large") }
            XCTAssertEqual(bench.ids(3), ["large-0", "large-1", "large-2"])
            for number in 0..<10 { bench.start("small-\(number)", key: "small") }
            if restarts { try bench.restart() }
            XCTAssertEqual(bench.ids(20).count { $0.hasPrefix("small") }, 10)
            for number in 0..<100 { bench.start("heavy-\(number)", key: "heavy", weight: 3) }
            XCTAssertEqual(bench.ids(80).count { $0.hasPrefix("heavy") }, 60, accuracy: 2)
        }
    }

    func test_moreKeysThanFitInMemoryAllGetTheirTurns() throws {
        let bench = try makeBench()
        let keyCount = PriorityLevel.laneCountMax * 2 + 50
        for number in 0..<3 { for key in 0..<keyCount { bench.start("\(key)/\(number)", key: "\(key)") } }
        var ids = bench.ids(keyCount / 2)
        XCTAssertLessThanOrEqual(bench.dispatcher.entries.count, 2 * PriorityLevel.laneCountMax)
        try bench.restart()
        ids += bench.ids()
        let byKey = Dictionary(grouping: ids) { $0.prefix { $0 != "/" } }
        XCTAssertEqual(byKey.count, keyCount)
        XCTAssertEqual(Set(byKey.values.map { $0.map(\.last) }), [["0", "1", "2"]])
    }

    func test_limitsOfActivitiesHoldAcrossLeaders() throws {
        let bench = try makeBench()
        try bench.schedule(keys: ["a", "a", "a", "b", "b", "c", "d"])
        var running = bench.activities(1)
        bench.limit(.activity, 3)
        bench.limit(.activity, 1, perKey: true)
        running += bench.activities()
        XCTAssertEqual(running.map(\.activityID), ["a/0", "b/3", "c/5"])
        try bench.restart()
        XCTAssertEqual(bench.activities().count, 0)
        try bench.end(running[2])
        XCTAssertEqual(bench.activities().map(\.activityID), ["d/6"])
        try bench.end(running[0])
        XCTAssertEqual(bench.activities().map(\.activityID), ["a/1"])
        let refused = bench.group.apply(.startActivity(.init(run: 1, scheduledEventID: 7, attempt: 1)))
        guard case .refused(.exhausted)? = refused else {
            return XCTFail("the engine holds the limit: \(refused as Any)")
        }
        bench.terminate("parent")
        bench.group.save()
        try bench.restart()
        XCTAssertEqual(try bench.group.number("SELECT sum(count) FROM slot_counts"), 3, "workers still execute them")
        for id in ["a/1", "b/3", "d/6"] {
            _ = bench.group.apply(.endActivity(.init(target: .init(workflowID: "parent", activityID: id))))
        }
        bench.group.save()
        XCTAssertEqual(try bench.group.number("SELECT count(*) FROM slot_counts"), 0)
        XCTAssertEqual(bench.group.engine.namespaces.standard.slotCounts, SlotCounts())
    }

    func test_keysThatALimitHoldsBackDoNotBlockOthers() throws {
        let bench = try makeBench()
        bench.limit(.activity, 1, perKey: true)
        let keys = (0..<PriorityLevel.laneCountMax + 100).map { "\($0)" }
        try bench.schedule(keys: keys + keys)
        XCTAssertEqual(bench.activities().count, keys.count)
    }

    func test_eachKeyHasItsRateAndNoActivityIsEagerOnSuchAQueue() throws {
        let bench = try makeBench()
        let request = Temporal.UpdateTaskQueueConfigRequest(
            taskQueue: "q", updateFairnessKeyRateLimitDefault: .init(rateLimit: .init(requestsPerSecond: 0.01)),
            setFairnessWeightOverrides: ["b": 2])
        bench.group.apply(.configureQueue(.init(kind: .activity, request: request)))
        XCTAssertEqual(
            try bench.schedule(keys: ["", "", "b", "b", "b"], isEager: true), .completed(next: nil, activities: []))
        XCTAssertEqual(bench.activities().map(\.activityID).sorted(), ["/0", "b/2"])
        bench.group.clock.pass(.seconds(50))
        XCTAssertEqual(bench.activities().map(\.activityID), ["b/3"])
        bench.group.clock.pass(.seconds(50))
        XCTAssertEqual(bench.activities().map(\.activityID).sorted(), ["/1", "b/4"])
    }

    func test_runsWaitInOrderAndOneThatContinuesKeepsItsPlace() throws {
        let bench = try makeBench()
        bench.start("early")
        bench.limit(.admission, 2, counting: [1])
        for number in 0..<9 { bench.start("w\(number)") }
        let tasks = bench.tasks()
        XCTAssertEqual(tasks.map(\.workflowExecution?.workflowID), ["early", "w0"])
        XCTAssertEqual(bench.group.newest("w1")?.slot.awaitedLimit, "the limit of t")
        try bench.restart()
        try bench.complete(
            tasks[1], [.continueAsNewWorkflowExecutionCommandAttributes(.init(backoffStartInterval: .init(nanos: 1)))])
        bench.terminate("w2")
        XCTAssertEqual(bench.ids().filter { $0 != "w0" }, [])
        bench.terminate("early")
        bench.terminate("w0")
        XCTAssertEqual(bench.ids(), ["w1", "w3"])
        XCTAssertNil(bench.group.newest("w1")?.request.searchAttributes)
        bench.limit(.admission, nil)
        XCTAssertEqual(bench.ids(), ["w4", "w5", "w6", "w7", "w8"])
    }

    func test_theSearchForKeysRestsWhileAllAreAtTheirLimit() throws {
        let bench = try makeBench()
        bench.limit(.admission, 1, perKey: true)
        let count = PriorityLevel.laneCountMax + 50
        for name in ["first", "second"] { for key in 0..<count { bench.start("\(name)-\(key)", customer: "\(key)") } }
        XCTAssertEqual(bench.ids().count, count)
        for key in [0, 99, count - 1] {
            for _ in 0..<8 { bench.settle() }
            bench.group.clock.pass(.milliseconds(50))
            bench.dispatcher.tick()
            XCTAssertFalse(bench.group.work.step(), "nothing reads the store")
            bench.terminate("first-\(key)")
            XCTAssertEqual(bench.ids(), ["second-\(key)"])
        }
        bench.start("new", customer: "-1")
        XCTAssertEqual(bench.ids(), ["new"])
    }

    func test_eachValueOfAnAttributeHasItsLimit() throws {
        let bench = try makeBench()
        bench.limit(.admission, 1, perKey: true)
        let long = String(repeating: "x", count: 200)
        let values = [#""é""#, #""\u00e9""#, "7", "7.0", #""\#(long)1""#, #""\#(long)2""#, #""\u0000""#, #""\u0000""#]
        for (place, value) in values.enumerated() { bench.start("w\(place)", customer: value) }
        XCTAssertEqual(bench.ids().sorted(), ["w0", "w2", "w4", "w5", "w6"])
        XCTAssertEqual(bench.group.newest("w1")?.slot.awaitedLimit, "the limit of t for Customer = é")
        try bench.restart()
        for id in ["w2", "w6"] { bench.terminate(id) }
        XCTAssertEqual(bench.ids(), ["w3", "w7"])
    }

    func test_aChildBehindTheLimitOfItsParentSaysSoAndAResetExceedsNoLimit() throws {
        let bench = try makeBench()
        bench.limit(.admission, 1)
        bench.start("parent")
        let child = Temporal.StartChildWorkflowExecutionCommandAttributes(
            workflowID: "child", workflowType: .init(name: "t"), parentClosePolicy: .abandon)
        try bench.complete(try XCTUnwrap(bench.tasks(1).first), [.startChildWorkflowExecutionCommandAttributes(child)])
        XCTAssertEqual(bench.group.newest("child")?.slot.awaitedLimit, "its ancestor's limit of t")
        bench.terminate("parent")
        XCTAssertEqual(bench.ids(), ["child"])
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "parent"), workflowTaskFinishEventID: 4)
        let refused = bench.group.apply(.reset(.init(runID: "reset", request: request)))
        guard case .refused(.exhausted)? = refused else { return XCTFail("\(refused as Any)") }
    }

    func test_settingsAreBounded() throws {
        let group = try makeGroup()
        func configure(_ queue: String, keys: Range<Int>) -> ExecutionResult? {
            let weights = Dictionary(
                uniqueKeysWithValues: keys.map { (String(repeating: "k", count: 58) + "\($0)", Float(2)) })
            return group.apply(
                .configureQueue(.init(request: .init(taskQueue: queue, setFairnessWeightOverrides: weights))))
        }
        XCTAssertEqual(configure("q", keys: 0..<QueueSettings.weightCountMax), .done)
        XCTAssertNotEqual(configure("q", keys: 5_000..<5_001), .done)
        let acceptedCount = (0..<QueueSettings.countMax).count { configure("q\($0)", keys: 0..<1) == .done }
        XCTAssertEqual(acceptedCount, QueueSettings.countMax - 1)
        XCTAssertLessThan((0..<16).count { configure("q\($0)", keys: 0..<1_000) == .done }, 16)
    }

    func test_aFailedAdmissionOfAnEndedRunLeavesItsSlotToTheNext() throws {
        let bench = Bench(try makeGroup(seed: 1) { _ in })
        bench.limit(.admission, 1)
        for id in ["h", "a", "b"] { bench.start(id) }
        XCTAssertEqual(bench.ids(), ["h"])
        func terminate(_ id: String) {
            bench.group.propose(.terminate(request: .init(workflowExecution: .init(workflowID: id)))) { _ in }
        }
        // The end of `a` enters the log just before its admission, whose proposal then fails.
        let handleEffects = bench.group.onTurn
        bench.group.onTurn = {
            terminate("a")
            handleEffects()
        }
        terminate("h")
        _ = bench.group.turn()
        bench.group.onTurn = handleEffects
        XCTAssertEqual(bench.group.proposalCount, 2)
        _ = bench.group.turn(entryCountMax: 1)
        bench.group.failProposals(areKept: false)
        XCTAssertEqual(bench.ids(), ["b"])
    }
}
