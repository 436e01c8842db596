import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Limits count work, not records.
final class SlotTests: XCTestCase {
    private var bench = Bench()

    private func limit(_ kind: QueueKind, _ name: String, per attribute: String? = nil) {
        let one = Temporal.UpdateTaskQueueConfigRequest.ConcurrencyLimitUpdate(
            concurrencyLimit: .init(concurrentTasks: 1))
        var command = ExecutionCommand.ConfigureQueue(kind: kind, request: .init(taskQueue: name))
        if let attribute {
            (command.keyLimit, command.attribute) = (one, attribute)
        } else {
            command.request.updateQueueConcurrencyLimit = one
        }
        bench.apply(.configureQueue(command))
        let index = bench.machine.namespaces.standard.settings(kind, name)?.countingIndex ?? 0
        bench.apply(.endCount(.init(type: name, countingIndex: index)))
    }

    private var attemptCount: Int { bench.machine.namespaces.standard.slotCounts[.init(isOfRuns: false, queue: "q")] }
    private var runCount: Int { bench.machine.namespaces.standard.slotCounts[.init(isOfRuns: true, queue: "t")] }
    private var waiting: [String] { bench.machine.cache.runs.filter(\.waitsForLimit).map(\.request.workflowID) }

    /// Delivers all messages. No entry may leave room for another run, or count the slot twice.
    private func settle(line: UInt = #line) {
        for _ in 0..<30 {
            XCTAssertEqual(runCount, 1, line: line)
            for run in bench.machine.dueRuns(at: bench.now, limit: 1) { bench.apply(.advance(.init(run: run))) }
        }
    }

    // MARK: - Attempts

    private func beginAttempt(start: Int64 = 10_000, beat: Int64 = 0) -> TaskToken {
        limit(.activity, "q")
        bench.start()
        bench.complete(bench.take(), .activity(start: start, beat: beat), force: true)
        return bench.takeActivity()
    }

    func test_anAttemptKeepsItsSlotUntilItReports() {
        let reset = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: 4)
        let ends: [(Bench) -> ExecutionResult] = [
            { $0.terminate() }, { $0.complete($0.take(), .done) }, { $0.complete($0.take(), .continued) },
            { $0.apply(.delete(.init(execution: .init(workflowID: "w")))) },
            { $0.apply(.reset(.init(runID: "new", request: reset))) },
        ]
        for end in ends {
            bench = Bench()
            let token = beginAttempt()
            _ = end(bench)
            var forged = token
            forged.check ^= 2
            bench.end(forged)
            XCTAssertEqual(attemptCount, 1)
            XCTAssertEqual(bench.end(token), .refused(.notFound("workflow execution already completed")))
            XCTAssertEqual(attemptCount, 0)
            XCTAssertTrue(bench.effects.contains(.queueChanged(0, .activity, "q")))
        }
    }

    func test_anAttemptKeepsItsSlotUntilItTimesOut() {
        let cases: [(start: Int64, beat: Int64, left: Int64)] = [
            (10_000, 0, 9_000), (10_000, 2_000, 2_000), (600_000, 0, ActivityPart.lingeringMillisecondsMax),
        ]
        for (start, beat, left) in cases {
            bench = Bench()
            let token = beginAttempt(start: start, beat: beat)
            bench.terminate()
            bench.pass(1_000)
            bench.apply(.heartbeat(.init(target: .init(token: token))))
            bench.pass(left - 1)
            XCTAssertEqual(attemptCount, 1)
            bench.pass(1)
            XCTAssertEqual(attemptCount, 0)
        }
    }

    func test_aTerminatedStandaloneActivityFreesItsSlotByItsID() throws {
        limit(.activity, "q")
        let request = Temporal.StartActivityExecutionRequest(
            activityID: "a", activityType: .init(name: "a"), taskQueue: .init(name: "q"),
            scheduleToCloseTimeout: .init(milliseconds: 10_000))
        bench.apply(
            .startStandaloneActivity(.init(runID: "run", request: request)),
            offers: [.init(queue: "q", isForActivities: true)])
        bench.apply(.terminateStandaloneActivity(.init(request: .init(activityID: "a"))))
        XCTAssertEqual(attemptCount, 1)
        bench.apply(.endActivity(.init(target: .init(activityID: "a"), outcome: .completed)))
        XCTAssertEqual(attemptCount, 0)
    }

    func test_atLevel7TheEndOfTheRunFreesTheSlot() {
        bench = Bench(level: 7)
        _ = beginAttempt()
        bench.terminate()
        XCTAssertEqual(attemptCount, 0)
    }

    // MARK: - Loans

    private func child(_ id: String, _ policy: Temporal.ParentClosePolicy) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "t"), parentClosePolicy: policy))
    }

    func test_aParentLendsItsSlotToOneChildAtATime() {
        limit(.admission, "t")
        bench.start()
        bench.complete(bench.take(), child("abandoned", .abandon), .startChild("a"), .startChild("b"))
        settle()
        XCTAssertEqual(waiting, ["abandoned", "b"])
        bench.pass(1_000)
        bench.complete(bench.take("a"), .continued)
        bench.complete(bench.take("a"), .startChild("grandchild"))
        for id in ["grandchild", "a"] {
            settle()
            XCTAssertEqual(waiting, ["abandoned", "b"])
            bench.complete(bench.take(id), .done)
        }
        settle()
        bench.complete(bench.take("b"), .done)
        settle()
        XCTAssertEqual(waiting, ["abandoned"])
        bench.complete(bench.take(), .done)
        XCTAssertEqual(runCount, 0)
    }

    func test_aChildKeepsTheSlotOfAParentThatHasEnded() {
        limit(.admission, "t")
        bench.start()
        bench.complete(bench.take(), child("a", .requestCancel))
        settle()
        bench.pass(1_000)
        bench.complete(bench.take(), .continued)
        settle()
        XCTAssertEqual(waiting, ["w"])
        bench.complete(bench.take("a"), .done)
        bench.pass(0)
        XCTAssertEqual(runCount, 0)
    }

    func test_aLoanSurvivesResetsOfParentAndChild() {
        limit(.admission, "t")
        bench.start()
        bench.complete(bench.take(), .startChild("a"))
        for id in ["w", "a"] {
            settle()
            bench.complete(bench.take(id))
            let request = Temporal.ResetWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: id), workflowTaskFinishEventID: bench.run(id).history.count)
            bench.apply(.reset(.init(runID: "new \(id)", request: request)))
            XCTAssertEqual(bench.run(id).state.runID, "new \(id)")
        }
        settle()
        bench.complete(bench.take("a"), .done)
        settle()
        XCTAssertNotNil(bench.run.slot.activeSlot)
    }

    func test_aSlotThatWasLentTwiceComesBackOnlyFromTheLastBorrower() {
        limit(.admission, "t")
        bench.start()
        bench.complete(bench.take(), .startChild("a"), .startChild("b"))
        settle()
        bench.complete(bench.take("a"), child("grandchild", .requestCancel))
        for id in ["a", "grandchild"] {
            settle()
            XCTAssertEqual(waiting, ["b"])
            bench.complete(bench.take(id), .done)
        }
        settle()
        bench.complete(bench.take("b"), .done)
        XCTAssertNotNil(bench.run.slot.activeSlot, "the slot comes back with the end of the child")
    }

    func test_aResetThatAbandonsTheBorrowerNeedsASlotOfItsOwn() {
        limit(.admission, "t")
        bench.start()
        bench.complete(bench.take(), .startChild("a"))
        settle()
        guard case .refused(.exhausted) = bench.resetRun(to: 4) else { return XCTFail("two runs share one slot") }
    }

    // MARK: - Waiting runs

    func test_aRunThatIsCancelledWhileItWaitsEndsAtOnce() {
        for level in [7, Version.protocolLevel] {
            bench = Bench(level: level)
            limit(.admission, "t")
            bench.start("first")
            bench.start()
            XCTAssertEqual(bench.run.state.slot?.takesTurns, level > 7)
            bench.cancel()
            XCTAssertEqual(bench.run.state.status, level == 7 ? .running : .canceled)
            XCTAssertEqual(bench.machine.namespaces.standard.slotCounts.waiting.isEmpty, level > 7)
        }
    }

    func test_aSuccessorWithAnotherValueAsksForASlot() {
        func customer(_ name: String) -> Temporal.SearchAttributes {
            .init(indexedFields: ["Customer": .init(text: name, type: "Keyword")])
        }
        limit(.admission, "t", per: "Customer")
        for name in ["ada", "bob"] {
            bench.request.searchAttributes = customer(name)
            bench.start(name)
        }
        bench.pass(1_000)
        for id in ["bob", "ada"] {
            bench.complete(
                bench.take(id),
                .continueAsNewWorkflowExecutionCommandAttributes(.init(searchAttributes: customer("bob"))))
        }
        XCTAssertEqual(waiting, ["ada"])
        XCTAssertEqual(runCount, 1)
    }
}
