import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTelemetry
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures

extension ListedRun {
    /// Its workflow task has waited since the time 1000.
    fileprivate static func queued(in queue: String, type: String = "Order") -> Self {
        Self(type: type, queue: queue) {
            $0.workflowTask = PendingWorkflowTask(attempt: 1, scheduledMilliseconds: 1_000)
        }
    }

    /// Its step of this name has failed twice since the time given.
    fileprivate static func failing(_ step: String, _ cause: String, type: String = "Order", since: Int64 = 1_000)
        -> Self
    {
        Self(type: type) { $0.trouble = Trouble(count: 2, sinceMilliseconds: since, failureType: cause, step: step) }
    }

    /// As many activities wait since the time 1000, or run.
    fileprivate static func activities(waiting: Int64, running: Int64 = 0) -> Self {
        Self { state in
            state.activities = (0..<waiting + running).map {
                PendingActivity(
                    scheduledEventID: $0 + 5, attributes: .init(activityID: "\($0)", taskQueue: .init(name: "q")),
                    attempt: 1,
                    scheduledMilliseconds: 1_000, attemptMilliseconds: 1_000, isQueued: true,
                    startedIndex: $0 < running ? 1 : 0)
            }
        }
    }
}

extension ListedStore {
    fileprivate convenience init(_ runs: [ListedRun]) throws {
        try self.init()
        for run in runs { start(run) }
    }

    fileprivate func survey<Output: Sendable>(
        after age: Int64, polled: [QueueReport] = [], isComplete: Bool = true, versions: QueueVersions? = nil,
        _ query: @escaping @Sendable (WaitSurvey) throws(StorageError) -> Output
    ) throws -> Output {
        let pollers = Pollers(
            GetPollersResponse(
                queues: polled.map { PolledQueue(report: $0, versions: versions) }, isComplete: isComplete,
                nowMilliseconds: 1_000 + age))
        scope.pollers = pollers
        return try read { search throws(StorageError) in
            try query(try WaitSurvey(of: [0], pollers, group: 1, search.database))
        }
    }

    fileprivate func overview(after age: Int64, polled: [QueueReport] = [], isComplete: Bool = true) throws
        -> GetOverviewResponse
    {
        try survey(after: age, polled: polled, isComplete: isComplete) { survey throws(StorageError) in
            try survey.report([0: "default"], schedules: []).overview
        }
    }
}

final class DiagnosisTests: XCTestCase {
    func testAQueuedTaskIsStuckAfter10SecondsWithoutWorkersAnd60WithThem() throws {
        let store = try ListedStore([.queued(in: "q")])
        func reasons(_ age: Int64, _ polled: QueueReport..., isComplete: Bool = true) throws -> [WaitReason] {
            try store.overview(after: age, polled: polled, isComplete: isComplete).problems.map(\.reason)
        }
        XCTAssertEqual(try reasons(9_999), [])
        XCTAssertEqual(try reasons(10_000), [.noWorker])
        XCTAssertEqual(try reasons(10_000, QueueReport(name: "q", isForActivities: true)), [.noWorker])
        XCTAssertEqual(try reasons(600_000, isComplete: false), [], "a new leader does not know yet")
        XCTAssertEqual(try reasons(60_000, QueueReport(name: "q")), [])
        XCTAssertEqual(try reasons(60_001, QueueReport(name: "q")), [.backlog])
        XCTAssertEqual(try reasons(60_001, QueueReport(name: "q", holdsTasksBack: true)), [.limit])
    }

    func testARunIsStuckWhileOnlyOtherVersionsThanItsOwnHaveWorkers() throws {
        let pinned = ListedRun(type: "Order", queue: "q") {
            $0.workflowTask = PendingWorkflowTask(attempt: 1, scheduledMilliseconds: 1_000)
            $0.versioning = RunVersioning(behavior: .pinned, version: "shop.1")
        }
        let store = try ListedStore([pinned, .queued(in: "q")])
        func problems(_ age: Int64, current: String, polled: String...) throws -> [WorkflowProblem] {
            let versions = QueueVersions(members: ["shop.1", "shop.2"], polled: polled, current: current)
            return try store.survey(after: age, polled: [QueueReport(name: "q")], versions: versions) {
                survey throws(StorageError) in try survey.report([0: "default"], schedules: []).overview
            }.problems
        }
        XCTAssertEqual(try problems(9_999, current: "shop.2", polled: "shop.2").count, 0)
        XCTAssertEqual(try problems(10_000, current: "shop.2", polled: "shop.1", "shop.2").count, 0)
        let ofPinned = try problems(10_000, current: "shop.2", polled: "shop.2")
        XCTAssertEqual(ofPinned.map(\.cause), ["shop:1"])
        XCTAssertEqual(try ofPinned.map { try store.list($0.query) }, [[1]])
        XCTAssertTrue(ofPinned.allSatisfy { $0.summary.hasSuffix("The workflows are pinned to it.") })
        for current in ["shop.2", ""] {
            let ofOther = try problems(10_000, current: current, polled: "shop.1")
            XCTAssertEqual(try ofOther.map { try store.list($0.query) }, [[2]])
        }
    }

    func testWorkersWithoutAFreeSlotDoNotPollAndAreNotMissing() throws {
        for runs in [
            [ListedRun.activities(waiting: 2, running: 1)],
            [.activities(waiting: 1), .activities(waiting: 0, running: 1)],
        ] {
            let store = try ListedStore(runs)
            XCTAssertEqual(try store.overview(after: 30_000).problems.map(\.reason), [])
            XCTAssertEqual(try store.overview(after: 90_000).problems.map(\.reason), [.backlog])
        }
    }

    func testARunThatWaitsLongForItsLimitIsStuck() throws {
        let store = try ListedStore([
            ListedRun { $0.slot = Slot(queue: "Order", waitingMilliseconds: 1_000) }, .queued(in: "q"),
        ])
        let polled = [QueueReport(name: "q", holdsTasksBack: true)]
        XCTAssertEqual(try store.overview(after: 60_000, polled: polled).stuckCount, 0)
        let problems = try store.overview(after: 60_001, polled: polled).problems
        XCTAssertEqual(problems.map(\.reason), [.limit, .limit])
        XCTAssertEqual(try problems.map { try store.list($0.query) }.sorted { $0[0] < $1[0] }, [[1], [2]])
    }

    func testOneProblemHasAllTypesOfAQueueAndItsFilterFindsThemInOrder() throws {
        let store = try ListedStore(
            (0..<200).map { .queued(in: $0 % 2 == 0 ? "ordres" : "orders", type: "T\($0 % 100)") })
        store.end(0)
        let overview = try store.overview(after: 10_000, polled: [QueueReport(name: "orders")])
        XCTAssertEqual(overview.problems.map(\.count), [99])
        XCTAssertEqual(overview.problems.first?.similarTaskQueue, "orders")
        XCTAssertEqual(overview.waiting.map(\.count), [100])
        XCTAssertEqual(try store.list(overview.stuckQuery, pageSize: 7), Array(stride(from: 199, through: 3, by: -2)))
        XCTAssertEqual(
            try store.list(overview.waiting[0].query, pageSize: 7), Array(stride(from: 200, through: 2, by: -2)))
        XCTAssertEqual(try store.count(overview.stuckQuery + " AND WorkflowType = 'T2'"), [1: 2])
        XCTAssertEqual(
            overview.types.first { $0.type == "T0" }.map { [$0.stuckCount, $0.completedCount, $0.endedCounts[11]] },
            [1, 1, 1])
    }

    func testProblemsTypesQueuesAndSeriesAreBounded() throws {
        let count = WaitSurvey.groupCountMax + 10
        let long = String(repeating: "é", count: 400)
        let store = try ListedStore((0..<count).map { .queued(in: "\($0)\(long)", type: "\($0)\(long)") })
        let overview = try store.overview(after: 10_000)
        XCTAssertEqual(overview.problems.count + Int(overview.omittedProblemCount), WaitSurvey.groupCountMax)
        XCTAssertEqual(
            [overview.problems.count, overview.types.count], [WaitSurvey.problemCountMax, WaitSurvey.typeCountMax])
        XCTAssertEqual(overview.runningCount, UInt64(count))
        XCTAssertEqual(overview.stuckCount + overview.waiting.reduce(0) { $0 + $1.count }, UInt64(count))
        XCTAssertTrue(overview.isIncomplete && overview.verdict.hasSuffix("may be higher."))
        XCTAssertEqual(
            try store.survey(after: 0) { survey throws(StorageError) in try survey.queues(in: 0) }.omittedCount, 1_010)
        XCTAssertEqual(
            try store.survey(after: 0) { survey throws(StorageError) in try survey.queues(in: 0) }.queues.count, 1_000)
        var exposition = Exposition()
        try store.survey(after: 10_000) { WaitMetrics($0, [], [0: "default"]) }.collect(into: &exposition)
        let lines = exposition.text.split(separator: "\n").filter { $0.hasPrefix("raftoral_stuck_workflows{") }
        XCTAssertEqual(lines.count, WaitMetrics.seriesCountMax)
        XCTAssertEqual(lines.reduce(0) { $0 + (Int($1.split(separator: " ")[1]) ?? 0) }, WaitSurvey.groupCountMax)
        XCTAssertLessThan(lines.map(\.utf8.count).max() ?? 0, 3 * WaitMetrics.labelByteCountMax)
    }

    func testStepsThatAreNamedAfterTheirItemsAreOneProblem() throws {
        let count = WaitSurvey.groupCountMax + 10
        let others: [ListedRun] = [
            .failing("charge-7", "Down", type: "Refund"), .failing("mail", "Full"), .queued(in: "ordres"),
        ]
        let store = try ListedStore(
            (0..<count).map { .failing("charge-\($0)", "Down", since: $0 == 7 ? 500 : 1_000) } + others)
        let overview = try store.overview(after: 10_000)
        XCTAssertEqual(overview.verdict, "\(count + 3) workflows are stuck, for 4 reasons.")
        XCTAssertEqual(overview.problems.map(\.count), [UInt64(count), 1, 1, 1])
        XCTAssertEqual(try overview.problems.map { try store.count($0.query)[1] }, [Int64(count), 1, 1, 1])
        XCTAssertEqual(overview.problems.first.map { [$0.runID, $0.activityType] }, ["run-8", ""])
    }

    func testRunsWithTooManyCausesAreAllCountedAndHideNoMissingWorker() throws {
        let count = WaitSurvey.groupCountMax + 10
        let store = try ListedStore((0..<count).map { .failing("charge", "Error\($0)") } + [.queued(in: "ordres")])
        let overview = try store.overview(after: 10_000)
        XCTAssertEqual(overview.stuckCount, UInt64(count + 1))
        XCTAssertTrue(overview.isIncomplete)
        XCTAssertEqual(try store.count("WaitReason = 'NoWorker'"), [1: 1])
        var exposition = Exposition()
        try store.survey(after: 10_000) { WaitMetrics($0, [], [0: "default"]) }.collect(into: &exposition)
        let lines = exposition.text.split(separator: "\n").filter { $0.hasPrefix("raftoral_stuck_workflows{") }
        XCTAssertEqual(lines.reduce(0) { $0 + (Int($1.split(separator: " ")[1]) ?? 0) }, count + 1)
    }

    func testEachMethodAndSignalThatStallsRunsIsItsOwnProblem() throws {
        let causes = ["UnfitInput:Seat.hold", "UnfitInput:Seat.free", "UnfitSignal:paid", "UnknownFunction"]
        let store = try ListedStore((causes + causes).map { .failing("", $0) })
        let problems = try store.overview(after: 0).problems
        XCTAssertEqual(problems.map(\.cause).sorted(), ["UnfitInput", "UnfitInput", "UnfitSignal", "UnknownFunction"])
        XCTAssertEqual(try problems.map { try store.list($0.query).count }, [2, 2, 2, 2])
    }

    func testBlockedKeysBeyondThoseThatAreExaminedAreCounted() throws {
        let store = try ListedStore()
        for key in 0..<1_200 {
            for hasKey in [true, false] {
                store.start(
                    ListedRun(id: "raftoral/object/Seat/\(key)/\(hasKey)", type: "Seat") {
                        $0.objectCall = ObjectCall(
                            objectID: "Seat/\(key)", phase: hasKey ? .granted : .waiting, placeMilliseconds: 1_000)
                        if hasKey, key % 12 != 0 { $0.trouble = Trouble(count: 2, sinceMilliseconds: 1_000) }
                    })
            }
        }
        for (age, count): (Int64, UInt64) in [(10_000, 1_100), (60_001, 1_200)] {
            XCTAssertEqual(try store.overview(after: age).findings.map(\.count), [count])
        }
    }

    func testNamesWithTypingMistakesAreRecognized() {
        let names = ["orders", "invoices", "Exports"]
        let found = ["ordres", "order", "exports", "imports", "invocies"].map {
            $0.closest(among: names, mistakeCountMax: 1)
        }
        XCTAssertEqual(found, ["orders", "orders", "Exports", nil, "invoices"])
    }
}
