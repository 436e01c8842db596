import RaftoralBase
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine
@testable import RaftoralMigrations
@testable import RaftoralWorkflows

/// A run is the same in the former format, in the engine, and after its conversion.
final class ConversionTests: XCTestCase {
    private let (former, bench) = (Bench(.former), Bench(.engine))

    @discardableResult
    private func apply(_ command: Command, line: UInt = #line) -> CommandResult {
        former.time += 10
        bench.time = former.time
        let expected = former.apply(command)
        XCTAssertEqual(bench.apply(command), expected, line: line)
        return expected
    }

    private func start(_ id: String, requestID: String = "") throws -> RunID {
        let start = Command.Start(
            workflowID: id, type: "pay/out", version: 3, input: Payload(encoding: "", data: [0, 255]), owner: 2,
            ownerIncarnation: 7, requestID: requestID,
            trace: TraceContext(traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"))
        guard case .started(let run, _) = apply(.start(start)) else { throw NotStarted() }
        return run
    }

    private func record(_ run: RunID, _ position: UInt32, _ key: String, epoch: Epoch = 1, value: String? = nil) {
        apply(
            .checkpoint(
                .init(
                    run: run, epoch: epoch, position: position, kind: position == 1 ? .sideEffect : .step, key: key,
                    value: value.map { Payload(data: Array($0.utf8)) }, failure: value == nil ? "no \"money\"" : "",
                    attempt: position + 1)))
    }

    /// All that can be in a run, its positions out of order.
    private func fill(_ run: RunID) {
        record(run, 2, "a/b ünï\"", value: "7")
        record(run, 0, "declined")
        apply(.timerStart(.init(run: run, epoch: 1, position: 3, key: "nap/1", durationMilliseconds: 5)))
        apply(.timerStart(.init(run: run, epoch: 1, position: 4, key: "long", durationMilliseconds: 86_400_000)))
        apply(.timerFire(.init(run: run, position: 3)))
        apply(.stall(.init(run: run, epoch: 1, reason: "other code")))
        apply(
            .ownerChange(
                .init(run: run, oldOwner: 2, newOwner: 3, newOwnerIncarnation: 1, reason: .nodeFailure, epoch: 1)))
        record(run, 1, "late", epoch: 2, value: String(repeating: "long ", count: 100))
        record(run, 1, "late", epoch: 2, value: "again")
        record(run, 1, "other", epoch: 2, value: "0")
        record(run, 5, "stale", epoch: 1, value: "0")
    }

    func test_bothFormatsKeepTheSameRuns() throws {
        for status in WorkflowStatus.allCases where status != .timedOut {
            let run = try start("\(status)", requestID: "\(status)")
            XCTAssertEqual(try start("\(status)", requestID: "\(status)"), run)
            fill(run)
            let failure = status == .completed ? "" : "because \"of\" this"
            apply(.end(.init(run: run, epoch: 2, status: status, failure: failure)))
            record(run, 6, "later", epoch: 2, value: "0")
            XCTAssertEqual(try bench.get(run).text, try former.get(run).text)
            for bench in [former, bench] { try bench.restart() }
        }
    }

    func test_convertedRunsGoOnWhereTheyWere() throws {
        let ended = try start("ended", requestID: "e")
        record(ended, 0, "step", value: "1")
        apply(.end(.init(run: ended, epoch: 1, status: .failed, failure: "no")))
        let run = try start("w", requestID: "r")
        fill(run)
        let expected = former.machine.allRuns.map(converted)
        former.settle()
        for left in [1, nil] {
            former.convert(count: 1)
            XCTAssertEqual(former.effects, [])
            XCTAssertEqual(former.engine.formerRuns?.runCount, left)
            XCTAssertEqual(former.start("w"), .refused(.alreadyExists(run)))
            try former.restart()
        }
        XCTAssertEqual(former.machine.allRuns.map(\.text), expected)
        XCTAssertEqual(former.engine.functions(ownedBy: 3), [run])
        XCTAssertEqual(former.engine.nextDeadlineMilliseconds, try former.get(run).record(at: 4)?.fireAtMilliseconds)
        XCTAssertEqual(former.start("x", requestID: "e"), .started(ended, workflowID: "ended"))
        XCTAssertEqual(former.end(run, epoch: 2), .ended)
    }

    /// When a timer was started that has fired is not known any more.
    private func converted(_ run: WorkflowRun) -> String {
        let records = run.records
        defer { run.records = records }
        for (place, record) in records.enumerated() where record.kind == .timer && !record.isPending {
            run.records[place].fireAtMilliseconds = record.timeMilliseconds
        }
        return run.text
    }

    func test_runsThatLeaveMemoryAreStoredInThePresentFormat() throws {
        var limits = WorkflowLimits()
        limits.endedCountMax = 2
        let bench = Bench(limits: limits)
        var expected: [String] = []
        for number in 0..<50 {
            let run = try bench.run("w\(number)")
            XCTAssertEqual(bench.checkpoint(run, 0, "\(number)"), .recorded)
            if number % 7 == 0 { try bench.restart() }
            XCTAssertEqual(bench.end(run), .ended)
            expected.append(try bench.get(run).text)
        }
        try bench.save()
        let database = try XCTUnwrap(try bench.store.load()).database
        XCTAssertEqual(try database.number("SELECT count(*) FROM runs"), 2)
        bench.settle(limits)
        bench.convert(count: 10)
        bench.perform(.raiseLevel(.init(level: 7)))
        try bench.restart()
        XCTAssertEqual(bench.machine.allRuns.map(\.text), expected)
        XCTAssertEqual(try database.number("SELECT (SELECT count(*) FROM runs) + (SELECT count(*) FROM records)"), 0)
    }

    func test_anEntryConvertsABoundedNumberOfRunsAndBytes() throws {
        let runs = try (0..<6).map { try former.run("w\($0)") }
        XCTAssertEqual(former.checkpoint(runs[5], 0, String(repeating: "1", count: 10_000)), .recorded)
        for run in runs[3...] { XCTAssertEqual(former.end(run), .ended) }
        let legacy = try XCTUnwrap(former.machine.former).runs
        let counts = [(100, 1 << 20), (4, 1 << 20), (100, 10_000), (100, 1)].map(legacy.handOverCount)
        XCTAssertEqual(counts, [6, 4, 2, 1])
    }

    func test_runsAreFoundByTheirOwners() throws {
        let bench = Bench(.engine)
        let runs = try (0..<6).map {
            try bench.run("w\($0)", owner: $0 < 4 ? 1 : 2, incarnation: $0 % 2 == 0 ? 1 : 2)
        }
        XCTAssertEqual(bench.engine.functionOwners, [1, 2])
        XCTAssertEqual(bench.engine.functions(ownedBy: 1), [runs[0], runs[2], runs[1], runs[3]])
        XCTAssertEqual(bench.engine.functions(ownedBy: 1, limit: 3).count, 3)
        XCTAssertEqual(bench.engine.functions(ownedBy: 1, where: { $0 != 2 }), [runs[0], runs[2]])
        XCTAssertEqual(bench.engine.functions(ownedBy: 9).count, 0)
        XCTAssertEqual(bench.change(runs[0], from: 1, to: 1, incarnation: 2), .ownerChanged(2))
        XCTAssertEqual(bench.engine.functions(ownedBy: 1, where: { $0 != 2 }), [runs[2]])
        for run in [runs[4], runs[5]] { XCTAssertEqual(bench.end(run), .ended) }
        XCTAssertEqual(bench.engine.functionOwners, [1])
    }
}
