import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Workers that come with a command get the tasks that it brings.
final class TaskOfferTests: XCTestCase {
    private let bench = Bench()

    private func offer(
        _ name: String, queue: String = "q", forActivities: Bool = false, sticky: Bool = false
    ) -> TaskOffer {
        TaskOffer(
            queue: queue, isForActivities: forActivities, isFromStickyQueue: sticky, identity: "worker",
            requestID: name)
    }

    /// The tokens by the names of the offers that were taken.
    private var handedOut: [String: TaskToken] {
        var tokens: [String: TaskToken] = [:]
        for case .handedOut(let name, let token) in bench.effects { tokens[name] = token }
        return tokens
    }

    func test_aWholeWorkflow() throws {
        let start = ExecutionCommand.start(.init(runID: "run", request: bench.request))
        let others = [offer("other", queue: "other"), offer("activity", forActivities: true)]
        bench.apply(start, offers: others + [offer("first"), offer("second")])
        let task = try XCTUnwrap(handedOut["first"])
        XCTAssertEqual(handedOut.count, 1)
        XCTAssertFalse(bench.effects.contains(.workflowTaskQueued(1)))
        let completion = Temporal.RespondWorkflowTaskCompletedRequest(
            commands: [.init(attributes: .activity("a")), .init(attributes: .activity("b"))])
        bench.apply(
            .completeWorkflowTask(.init(token: task, request: completion)), offers: [offer("a", forActivities: true)])
        let activity = try XCTUnwrap(handedOut["a"])
        XCTAssertTrue(bench.effects.contains(.activityQueued(1, scheduledEventID: 6)), "nobody has the other one")
        XCTAssertNotNil(bench.run.activities.taskAnswer(activity))
        bench.apply(.endActivity(.init(target: ActivityTarget(token: activity))), offers: [offer("next")])
        XCTAssertNotNil(bench.run.workflowTask.answer(try XCTUnwrap(handedOut["next"]), hasCache: false))
        XCTAssertEqual(bench.events.suffix(2), ["workflowTaskScheduled", "workflowTaskStarted"])
    }

    /// A leader that was lost finds the poll dead, and gives the task back; the poll has come to the next leader meanwhile.
    func test_aTaskThatWasReclaimedIsNotGivenBackUnderItsFormerToken() throws {
        bench.start()
        bench.complete(bench.take(), .activity("a"))
        let former = bench.takeActivity()
        bench.apply(.reclaimTask(.init(token: former, requestID: "poll")))
        let token = try XCTUnwrap(handedOut["poll"])
        XCTAssertNotEqual(token, former)
        guard case .refused = bench.apply(.returnActivity(.init(token: former))) else { return XCTFail("it is void") }
        guard case .refused = bench.apply(.reclaimTask(.init(token: former))) else { return XCTFail("it is void") }
        XCTAssertEqual(bench.run.wholeState.activities.first?.startedIndex, token.startedIndex)
        bench.apply(.endActivity(.init(target: ActivityTarget(token: token))))
        let task = bench.take()
        bench.apply(.reclaimTask(.init(token: task, requestID: "worker")))
        XCTAssertEqual(bench.complete(task), .refused(.notFound("Workflow task not found.")))
        XCTAssertEqual(
            bench.complete(try XCTUnwrap(bench.run.state.workflowTask.map { bench.run.token(of: $0) })),
            .completed(next: nil, activities: []))
    }

    func test_theUpdateOfAStartComesWithItsFirstTask() throws {
        for isEager in [true, false] {
            let bench = Bench()
            bench.request.requestEagerExecution = isEager
            let update = Temporal.UpdateWorkflowExecutionRequest(request: .init(meta: .init(updateID: "u")))
            let result = bench.apply(
                .start(.init(runID: "run", request: bench.request, update: update)), offers: [offer("first")])
            var token: TaskToken?
            if case .started(_, _, _, let task) = result { token = task }
            for case .handedOut("first", let task) in bench.effects { token = task }
            let answer = bench.run.workflowTask.answer(try XCTUnwrap(token), hasCache: false)
            XCTAssertEqual(answer?.messages.count, 1)
        }
    }

    func test_aTaskThatNobodyNeedsIsNotHandedOut() {
        bench.start()
        _ = bench.take()
        let signal = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), signalName: "s")
        bench.apply(.signal(.init(request: signal)), offers: [offer("late")])
        XCTAssertEqual(handedOut, [:])
    }

    /// The worker that has the run in its cache is the one that gets it.
    func test_theStickyQueue() {
        bench.start()
        bench.complete(bench.take(), cached: true)
        let signal = Temporal.SignalWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w"), signalName: "s")
        bench.apply(
            .signal(.init(request: signal)),
            offers: [
                offer("any"), offer("wrong", queue: "q", sticky: true), offer("own", queue: "sticky", sticky: true),
            ])
        XCTAssertEqual(Array(handedOut.keys), ["own"])
        XCTAssertNotNil(bench.run.state.sticky)
    }
}
