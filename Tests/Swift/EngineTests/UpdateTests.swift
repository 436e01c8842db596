import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Updates: accepted, rejected, answered, left open.
final class UpdateTests: XCTestCase {
    private let bench = Bench()

    private func command(_ message: Temporal.Message) -> Temporal.Command.Attributes {
        .protocolMessageCommandAttributes(.init(messageID: message.id))
    }

    /// A run whose worker waits.
    override func setUp() {
        bench.start()
        bench.complete(bench.take(), cached: true)
    }

    func test_anUpdateThatIsAnswered() throws {
        XCTAssertEqual(bench.update("u"), .updating(1))
        XCTAssertEqual(bench.update("u"), .updating(1), "the same update")
        XCTAssertEqual(bench.run.updates.stage(ofUpdate: "u", bench.machine.rules), .admitted)
        let token = bench.take(sticky: true)
        let answer = try XCTUnwrap(bench.run.workflowTask.answer(token, hasCache: true))
        XCTAssertEqual(answer.messages.map(\.id), ["u/request"])
        XCTAssertEqual(answer.messages.first?.sequencingID, .eventID(5))
        XCTAssertEqual(answer.startedEventID, 6)
        let messages: [Temporal.Message] = [.acceptance("u"), .response("u")]
        bench.complete(token, command(messages[0]), command(messages[1]), messages: messages, cached: true)
        XCTAssertEqual(
            bench.events.suffix(5),
            [
                "workflowTaskScheduled", "workflowTaskStarted", "workflowTaskCompleted",
                "workflowExecutionUpdateAccepted", "workflowExecutionUpdateCompleted",
            ])
        XCTAssertEqual(
            bench.run.updates.stage(ofUpdate: "u", bench.machine.rules),
            .completed(Temporal.Outcome(value: .success([7])).encoded()))
        bench.terminate()
        XCTAssertEqual(bench.update("u"), .updating(1), "its outcome stays")
        guard case .refused(.notFound) = bench.update("new") else { return XCTFail("a closed run takes an update") }
    }

    func test_anUpdateThatIsRejectedLeavesNothing() {
        let before = bench.events
        bench.update("u")
        let result = bench.complete(bench.take(sticky: true), messages: [.rejection("u")], cached: true)
        XCTAssertEqual(result, .completed(next: nil, activities: [], resetEventID: 3))
        XCTAssertTrue(bench.effects.contains(.updateRejected(1, updateID: "u", failure: [9])))
        XCTAssertEqual(bench.events, before)
        XCTAssertEqual(bench.run.updates.stage(ofUpdate: "u", bench.machine.rules), .unknown)
        bench.signal("s")
        XCTAssertEqual(bench.events.suffix(2), ["workflowExecutionSignaled", "workflowTaskScheduled"])
    }

    /// Events that come meanwhile are not lost with the rejection.
    func test_aRejectionBesideASignal() {
        bench.update("u")
        let token = bench.take(sticky: true)
        bench.signal("s")
        XCTAssertEqual(bench.complete(token, messages: [.rejection("u")]), .completed(next: nil, activities: []))
        XCTAssertEqual(
            bench.events.suffix(3), ["workflowTaskCompleted", "workflowExecutionSignaled", "workflowTaskScheduled"])
    }

    func test_aSignalTakesThePlaceOfATaskForAnUpdate() {
        bench.update("u")
        bench.signal("s")
        XCTAssertEqual(bench.events.suffix(2), ["workflowExecutionSignaled", "workflowTaskScheduled"])
        let token = bench.take(sticky: true)
        XCTAssertEqual(bench.run.workflowTask.answer(token, hasCache: true)?.messages.count, 1)
    }

    func test_anUpdateThatComesWhileTheTaskIsOut() {
        bench.signal("s")
        let token = bench.take(sticky: true)
        bench.update("u")
        XCTAssertEqual(bench.run.workflowTask.answer(token, hasCache: true)?.messages, [])
        bench.complete(token)
        let next = bench.take()
        XCTAssertEqual(bench.run.workflowTask.answer(next, hasCache: false)?.messages.count, 1)
    }

    func test_aWorkerThatKnowsNoUpdates() {
        bench.update("u")
        bench.complete(bench.take(sticky: true), .timer("t", 1))
        guard case .updateRejected(1, "u", _)? = bench.effects.first(where: { "\($0)".contains("Rejected") }) else {
            return XCTFail("the caller hears nothing")
        }
    }

    func test_updatesThatTheirWorkflowLeavesOpen() {
        bench.update("accepted")
        let accepted = Temporal.Message.acceptance("accepted")
        bench.complete(bench.take(sticky: true), command(accepted), messages: [accepted])
        bench.update("admitted")
        bench.terminate()
        guard case .completed(let bytes) = bench.run.updates.stage(ofUpdate: "accepted", bench.machine.rules),
            case .failure? = (try? Temporal.Outcome(decoding: bytes))?.value
        else { return XCTFail("it has no outcome") }
        XCTAssertEqual(bench.run.updates.stage(ofUpdate: "admitted", bench.machine.rules), .unseen)
    }

    func test_limitsAndMistakes() {
        for number in 0..<UpdatePart.openUpdateCountMax { bench.update("\(number)") }
        guard case .refused(.exhausted) = bench.update("one more") else { return XCTFail("there is no limit") }
        let wrong: [[Temporal.Message]] = [
            [.acceptance("?")], [.response("0")], [.acceptance("0"), .acceptance("0")],
            [Temporal.Message("0", "Surprise", [])],
            [Temporal.Message("0", "Acceptance", [0xFF])],
        ]
        for messages in wrong {
            let bench = Bench()
            bench.start()
            bench.apply(
                .update(
                    .init(
                        request: .init(
                            workflowExecution: .init(workflowID: "w"), request: .init(meta: .init(updateID: "0"))))))
            let result = bench.complete(bench.take(), messages: messages)
            guard case .refused(.invalid) = result else { return XCTFail("\(messages.map(\.id)): \(result)") }
            XCTAssertEqual(bench.events.suffix(2), ["workflowTaskFailed", "workflowTaskScheduled"])
        }
    }

    func test_aStartWithAnUpdate() {
        let bench = Bench()
        bench.request.workflowIDConflictPolicy = .useExisting
        func start(_ id: String, _ requestID: String) -> ExecutionResult {
            bench.request.requestID = requestID
            let update = Temporal.UpdateWorkflowExecutionRequest(request: .init(meta: .init(updateID: id)))
            return bench.apply(.start(.init(runID: "r-" + requestID, request: bench.request, update: update)))
        }
        XCTAssertEqual(start("a", "1"), .started(1, runID: "r-1", isNew: true))
        XCTAssertEqual(start("a", "1"), .started(1, runID: "r-1", isNew: false))
        XCTAssertEqual(start("b", "2"), .started(1, runID: "r-1", isNew: false))
        XCTAssertEqual(bench.run.workflowTask.answer(bench.take(), hasCache: false)?.messages.count, 2)
        bench.request.workflowIDConflictPolicy = .fail
        XCTAssertEqual(start("b", "3"), .started(1, runID: "r-1", isNew: false), "it is there, whatever the policy")
        guard case .refused(.alreadyStarted) = start("c", "3") else { return XCTFail("started twice") }
    }

    func test_aReappliedUpdateReachesTheWorkerOnceByTheHistory() {
        bench.update("u")
        bench.complete(bench.take(), messages: [.acceptance("u"), .response("u")])
        // The second reset begins after the event that the first one has added.
        for point: Int64 in [4, 8] {
            bench.apply(
                .reset(
                    .init(
                        runID: "\(point)",
                        request: .init(workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: point))))
            XCTAssertEqual(bench.events.count { $0 == "workflowExecutionUpdateAdmitted" }, 1)
            let token = bench.take()
            XCTAssertEqual(bench.run.workflowTask.answer(token, hasCache: false)?.messages, [])
            bench.complete(token, messages: [.acceptance("u"), .response("u")])
            XCTAssertEqual(bench.events.last, "workflowExecutionUpdateCompleted")
        }
    }

    func test_oneTaskAcceptsUpdatesWhoseIDsUnicodeCallsEquivalent() {
        for (level, acceptedCount) in [(UInt32(9), 0), (10, 2)] {
            let bench = Bench(level: level)
            bench.start()
            let messages: [Temporal.Message] = [.acceptance("\u{E9}"), .acceptance("e\u{301}")]
            for message in messages { bench.update(message.protocolInstanceID) }
            bench.complete(bench.take(), command(messages[0]), command(messages[1]), messages: messages)
            XCTAssertEqual(bench.events.count { $0 == "workflowExecutionUpdateAccepted" }, acceptedCount)
        }
    }

    /// An update that the new run has forgotten would act again if its caller retried.
    func test_aResetKeepsUpdatesWhoseIDsUnicodeCallsEquivalent() {
        for (level, keptCount) in [(UInt32(9), 1), (10, 2)] {
            let bench = Bench(level: level)
            bench.start()
            let ids = ["\u{E9}", "e\u{301}"]
            for id in ids {
                bench.update(id)
                bench.complete(bench.take(), messages: [.acceptance(id), .response(id)])
            }
            bench.signal("s")
            bench.complete(bench.take())
            let request = Temporal.ResetWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: "w"), workflowTaskFinishEventID: bench.run.history.count)
            bench.apply(.reset(.init(runID: "new", request: request)))
            XCTAssertEqual(bench.run.state.runID, "new")
            XCTAssertEqual(ids.count { bench.run.updates.knows($0, bench.machine.rules) }, keptCount)
        }
    }

    func test_anUpdateThatNoWorkerHasSeenDoesNotKeepItsRunFromEnding() {
        bench.signal("s")
        let token = bench.take()
        bench.update("u")
        bench.complete(token, .done)
        XCTAssertEqual(bench.run.updates.stage(ofUpdate: "u", bench.machine.rules), .unseen)
        XCTAssertEqual(bench.update("u"), .refused(.notFound("workflow execution already completed")))
    }

    func test_aFailingHandlerShowsInTheHistoryAndFurtherUpdatesAreRefused() {
        bench.update("u")
        bench.fail(bench.take())
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskFailed", "workflowTaskScheduled"])
        bench.fail(bench.take())
        guard case .refused(.notReady) = bench.update("next") else { return XCTFail("its caller would wait") }
    }
}
