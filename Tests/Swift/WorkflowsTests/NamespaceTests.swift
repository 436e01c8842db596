import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralWorkflows

/// Namespaces, retention and deletion, on a node that keeps no run in memory.
final class NamespaceTests: XCTestCase {
    private func makeGroup() throws -> TestGroup { try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = 0 } }

    private func isStarted(_ result: ExecutionResult?) -> Bool {
        if case .started(_, _, true, _) = result { true } else { false }
    }

    func test_aWorkflowIDMeansAnotherRunInEachNamespace() throws {
        let group = try makeGroup()
        XCTAssertEqual(group.start("w", in: "shop"), .refused(.namespaceNotFound("shop")))
        XCTAssertEqual(group.register("shop"), .done)
        XCTAssertEqual(group.register("shop"), .refused(.namespaceExists("shop")))
        for namespace in ["", "shop"] { XCTAssertTrue(isStarted(group.start("w", in: namespace))) }
        group.end("w", in: "shop")
        group.save()
        try group.restart()
        XCTAssertEqual(["", "shop"].map { group.newest("w", in: $0)?.isRunning }, [true, false])
        let run = try XCTUnwrap(group.newest("w"))
        XCTAssertNil(group.find(.workflow(id: "w", runID: run.state.runID), in: "shop"))
        XCTAssertNil(group.find(.index(run.id.index), in: "shop"))
        let signal = ExecutionCommand.signal(.init(request: .init(workflowExecution: run.execution, signalName: "s")))
        XCTAssertEqual(group.apply(signal, in: "shop"), .refused(.notFound("workflow not found for ID: w")))
    }

    func test_startsGoByTheReportedBytesWhateverThisNodeHasDeleted() throws {
        let group = try makeGroup()
        group.apply(.limitNamespace(.init(limits: ["stored_bytes": 1_024], storedByteCount: 1_024)))
        group.save()
        try group.restart()
        XCTAssertTrue(group.engine.namespaces.standard.needsReport)
        XCTAssertFalse(isStarted(group.start("w")))
        group.apply(.limitNamespace(.init(storedByteCount: 1_023)))
        for number in 0..<20 { XCTAssertTrue(isStarted(group.start("w\(number)"))) }
        XCTAssertTrue(group.engine.namespaces.standard.needsReport)
    }

    func test_aDeprecatedNamespaceStartsNothingAndLetsRunsEnd() throws {
        let group = try makeGroup()
        group.register("shop")
        group.start("w", in: "shop")
        group.apply(.updateNamespace(.init(deprecates: true)), in: "shop")
        XCTAssertEqual(group.start("other", in: "shop"), .refused(.namespaceDeprecated("shop")))
        XCTAssertEqual(group.end("w", in: "shop"), .done)
    }

    func test_anExpiredRunIsGoneForGoodAndItsIDIsFree() throws {
        for isPurged in [false, true] {
            let group = try makeGroup()
            func startUnique() -> Bool { isStarted(group.start("w") { $0.workflowIDReusePolicy = .rejectDuplicate }) }
            group.apply(.updateNamespace(.init(retentionMilliseconds: 10_000)))
            for id in ["w", "running"] { group.start(id) }
            group.end("w")
            group.save()
            group.clock.pass(.seconds(10))
            XCTAssertFalse(startUnique())
            group.clock.pass(.milliseconds(1))
            group.apply(.advance(.init(run: 0)))
            XCTAssertNil(group.newest("w"))
            XCTAssertEqual(try group.number("SELECT count(*) FROM run_states"), 2, "its rows go later")
            group.apply(.updateNamespace(.init(retentionMilliseconds: 1_000_000)))
            if isPurged {
                group.save()
                try group.restart()
                XCTAssertEqual(try group.number("SELECT count(DISTINCT run) FROM run_events"), 1)
            }
            XCTAssertNil(group.newest("w"), "a longer retention brings nothing back")
            XCTAssertNotNil(group.newest("running"))
            XCTAssertTrue(startUnique())
        }
    }

    func test_anIdleClusterAsksForOneEntryToDeleteExpiredRuns() throws {
        let group = try makeGroup()
        group.apply(.updateNamespace(.init(retentionMilliseconds: 10_000)))
        group.start("w")
        XCTAssertNil(group.engine.housekeepingMilliseconds)
        group.end("w")
        group.save()
        try group.restart()
        let wait = try XCTUnwrap(group.engine.housekeepingMilliseconds) - group.milliseconds
        XCTAssertTrue((10_001...11_000).contains(wait), "\(wait)")
        group.clock.pass(.milliseconds(UInt64(wait)))
        group.apply(.advance(.init(run: 0)))
        XCTAssertEqual(try group.number("SELECT count(*) FROM run_states"), 0)
        XCTAssertEqual(group.engine.runCount, 0)
        XCTAssertNil(group.engine.housekeepingMilliseconds)
    }

    func test_anOlderRunDoesNotBecomeTheNewestWhenLaterOnesAreDeleted() throws {
        let group = try makeGroup()
        let runs = try (0..<3).map { _ in
            group.end("w")
            group.start("w")
            return try XCTUnwrap(group.newest("w")).execution
        }
        for run in [runs[2], runs[1]] {
            XCTAssertEqual(group.apply(.delete(.init(execution: run))), .done)
            XCTAssertNil(group.newest("w"))
            group.save()
            try group.restart()
            XCTAssertNil(group.newest("w"))
            XCTAssertNotNil(group.find(.workflow(id: "w", runID: runs[0].runID)))
        }
        XCTAssertEqual(group.engine.runningCount, 0)
        XCTAssertTrue(isStarted(group.start("w") { $0.workflowIDReusePolicy = .rejectDuplicate }))
    }

    func test_aDeletedNamespaceLeavesInBoundedStepsAndReturnsItsSpace() throws {
        let group = try makeGroup(seed: 1)
        group.register("shop")
        group.start("stays")
        var random = SeededRandom(seed: 1)
        let input = (0..<1_000).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        for number in 0..<2_100 {
            let start = TestGroup.start("w\(number)", runID: "\(number)") {
                $0.input = input
            }
            group.propose(start, in: "shop") { _ in }
        }
        group.save()
        let pageCount = try group.number("PRAGMA page_count")
        XCTAssertEqual(
            group.apply(.deleteNamespace(.init(id: "other")), in: "shop"), .refused(.namespaceNotFound("shop")))
        group.propose(.deleteNamespace(.init(id: "shop")), in: "shop") { _ in }
        group.turn()
        while group.work.step() {}
        XCTAssertEqual(try group.number("SELECT count(*) FROM run_states"), 101, "after one batch")
        try group.restart()
        XCTAssertEqual(group.engine.runningCount, 1)
        group.propose(.registerNamespace(.init(record: .init(name: "shop")))) { _ in }
        group.commit()
        XCTAssertNil(group.newest("w2099", in: "shop"), "a namespace of the same name begins empty")
        for table in ["run_states", "run_events", "run_tasks", "run_counts", "run_waits", "wait_groups"] {
            XCTAssertEqual(try group.number("SELECT count(*) FROM \(table)"), 1, table)
        }
        XCTAssertLessThan(try group.number("PRAGMA page_count"), pageCount / 4)
    }
}

extension TestGroup {
    typealias Start = Temporal.StartWorkflowExecutionRequest

    @discardableResult
    func apply(_ command: ExecutionCommand, in namespace: String = "") -> ExecutionResult? {
        var result: ExecutionResult?
        propose(command, in: namespace) { result = try? $0.get() }
        commit()
        return result
    }

    static func start(_ id: String, runID: String, _ change: (inout Start) -> Void) -> ExecutionCommand {
        var request = Start(
            workflowID: id, workflowType: .init(name: "t"), taskQueue: .init(name: "q"), requestID: runID)
        change(&request)
        return .start(.init(runID: runID, request: request))
    }

    @discardableResult
    func start(_ id: String, in namespace: String = "", _ change: (inout Start) -> Void = { _ in }) -> ExecutionResult?
    {
        apply(Self.start(id, runID: "run \(appliedIndex + 1)", change), in: namespace)
    }

    @discardableResult
    fileprivate func end(_ id: String, in namespace: String = "") -> ExecutionResult? {
        apply(.terminate(.init(request: .init(workflowExecution: .init(workflowID: id)))), in: namespace)
    }

    @discardableResult
    fileprivate func register(_ name: String) -> ExecutionResult? {
        apply(.registerNamespace(.init(record: .init(name: name, id: name))))
    }

    func newest(_ id: String, in namespace: String = "") -> Execution? {
        find(.workflow(id: id, runID: ""), in: namespace)
    }
}
