import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine
@testable import RaftoralWorkflows

final class DormantRunTests: XCTestCase {
    private func startStep(of id: String, in group: TestGroup) throws -> TaskToken {
        group.start(id)
        let run = group.appliedIndex
        let policy = Temporal.RetryPolicy(maximumAttempts: 1, nonRetryableErrorTypes: [OnMaxAttempts.pause.errorType])
        var step = Temporal.ScheduleActivityTaskCommandAttributes(activityID: "a", activityType: .init(name: "t"))
        step.startToCloseTimeout = .init(seconds: 60)
        step.retryPolicy = policy
        var completion = Temporal.RespondWorkflowTaskCompletedRequest()
        completion.commands = [Temporal.Command(attributes: .scheduleActivityTaskCommandAttributes(step))]
        let task = try token(group.apply(.startWorkflowTask(.init(run: run, scheduledEventID: 2, attempt: 1))))
        group.apply(.completeWorkflowTask(token: task, request: completion))
        return try token(group.apply(.startActivity(.init(run: run, scheduledEventID: 5, attempt: 1))))
    }

    private func token(_ result: ExecutionResult?) throws -> TaskToken {
        let found: TaskToken? = if case .task(let token)? = result { token } else { nil }
        return try XCTUnwrap(found)
    }

    func test_mostRunsWithPausedStepsLeaveACacheThatHasRoom() throws {
        let group = try makeGroup { $0.workflow.cachedRunCountMax = 128 }
        let tokens = try (0..<12).map { try startStep(of: "w\($0)", in: group) }
        let failure = Temporal.Failure(message: "down").encoded()
        for token in tokens.dropFirst(2) {
            group.apply(.endActivity(.init(target: .init(token: token), outcome: .failed, content: failure)))
        }
        group.save()
        XCTAssertEqual(group.engine.cache.count, 4, "2 runs are at work, and 2 of 128 places are for paused ones")
        XCTAssertTrue(tokens.prefix(2).allSatisfy { group.engine.cache.peek(.index($0.run)) != nil })
        for number in 2..<12 { XCTAssertEqual(group.newest("w\(number)")?.activities.areAllExhausted, true) }
    }
}
