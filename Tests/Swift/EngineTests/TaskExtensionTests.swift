import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Workers that ask for more time, and updates that come or are answered in a wrong way.
final class TaskExtensionTests: XCTestCase {
    private func extend(_ task: TaskToken, _ bench: Bench) -> TaskToken? {
        guard case .completed(let next, _, _) = bench.complete(task, force: true, cached: true) else { return nil }
        return next
    }

    func test_anExtendedTaskKeepsItsUpdatesAndBringsOnlyNewOnes() throws {
        let bench = Bench()
        bench.start()
        bench.update("u")
        var task = bench.take()
        bench.update("v")
        task = try XCTUnwrap(extend(task, bench))
        XCTAssertEqual(bench.updateIDs(with: task), ["v"])
        task = try XCTUnwrap(extend(task, bench))
        XCTAssertEqual(bench.updateIDs(with: task), [])
        bench.complete(task, messages: [.acceptance("u")])
        XCTAssertEqual(
            ["u", "v"].map { bench.run.updates.stage(ofUpdate: $0, bench.machine.rules) }, [.accepted, .unknown])
    }

    func test_anotherWorkerGetsTheUpdatesOfAnExtendedTask() throws {
        for (bench, expected) in [(Bench(), ["u"]), (Bench(level: 7), [])] {
            bench.start()
            bench.update("u")
            bench.apply(.returnWorkflowTask(.init(token: try XCTUnwrap(extend(bench.take(), bench)))))
            let second = bench.take()
            XCTAssertEqual(bench.updateIDs(with: second), expected)
            bench.fail(try XCTUnwrap(extend(second, bench)))
            XCTAssertEqual(bench.updateIDs(with: bench.take()), expected)
        }
    }

    func test_aTaskTimesOutAfter30MinutesWithoutProgress() throws {
        func grantedMinutes(_ bench: Bench, of minutes: Int = 40) -> Int {
            var task = bench.take()
            for minute in 0..<minutes {
                bench.pass(60_000)
                guard let next = extend(task, bench) else { return minute }
                task = next
            }
            bench.complete(task, .timer("t", 1 << 40), force: true)
            return minutes
        }
        let (bench, old) = (Bench(), Bench(level: 7))
        for each in [bench, old] {
            each.request.workflowTaskTimeout = .init(seconds: 120)
            each.start()
        }
        bench.pass(3_600_000)
        XCTAssertEqual(grantedMinutes(bench, of: 20), 20, "the wait in the queue does not count")
        XCTAssertEqual(grantedMinutes(bench), 30, "a command begins the time anew")
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskTimedOut", "workflowTaskScheduled"])
        XCTAssertEqual(grantedMinutes(bench), 30)
        old.apply(.raiseLevel(.init(level: 8)))
        XCTAssertEqual(grantedMinutes(old), 40)
    }

    func test_answersToAnUpdateCountInTheOrderOfTheirCommands() {
        func isRefused(_ first: Temporal.Message, _ second: Temporal.Message, level: UInt32 = 8) -> Bool {
            let bench = Bench(level: level)
            bench.start()
            bench.update("u")
            return bench.complete(
                bench.take(), .protocolMessageCommandAttributes(.init(messageID: first.id)),
                .protocolMessageCommandAttributes(.init(messageID: second.id)), messages: [second, first]
            ).isInvalidRequest
        }
        XCTAssertTrue(isRefused(.response("u"), .acceptance("u")))
        XCTAssertTrue(isRefused(.acceptance("u"), .rejection("u")))
        XCTAssertFalse(isRefused(.acceptance("u"), .response("u")))
        XCTAssertFalse(isRefused(.response("u"), .acceptance("u"), level: 7))
    }

    func test_aStartWhoseUpdateIsRefusedHasNoEffect() {
        let bench = Bench()
        let input = [UInt8](repeating: 0, count: Validation.payloadByteCountMax)
        var start = ExecutionCommand.Start(
            runID: "large", request: bench.request,
            update: .init(request: .init(meta: .init(updateID: "u"), input: input)))
        (start.request.input, start.request.requestID) = (input, "large")
        XCTAssertTrue(bench.apply(.start(start)).isInvalidRequest)
        XCTAssertEqual(bench.machine.runCount, 0)
        bench.request.input = input
        bench.start()
        start.request.workflowIDConflictPolicy = .terminateExisting
        XCTAssertTrue(bench.apply(.start(start)).isInvalidRequest)
        start.request.workflowIDConflictPolicy = .useExisting
        start.request.onConflictOptions = .init(attachRequestID: true)
        bench.apply(.start(start))
        XCTAssertEqual(bench.run.history.count, 2, "the run has no event of a termination or an attachment")
        XCTAssertEqual(bench.machine.runCount, 1)
    }

    func test_aRepeatedTaskLeavesNoEventsAtATermination() {
        for (bench, count) in [(Bench(), 1), (Bench(level: 7), 2)] {
            bench.start()
            bench.fail(bench.take())
            _ = bench.take()
            bench.signal("s")
            bench.terminate()
            XCTAssertEqual(bench.events.count { $0 == "workflowTaskFailed" }, count)
            XCTAssertEqual(bench.events.suffix(2), ["workflowExecutionSignaled", "workflowExecutionTerminated"])
        }
    }
}
