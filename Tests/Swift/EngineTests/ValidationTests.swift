import RaftoralTemporalMessages
import RaftoralMessages
import RaftoralModel
import XCTest

@testable import RaftoralEngine

final class ValidationTests: XCTestCase {
    private let bench = Bench()
    private let largest = [UInt8](repeating: 0, count: Validation.payloadByteCountMax)
    private let longest = String(repeating: "x", count: Validation.nameByteCountMax)

    private func memo(_ key: String) -> Temporal.Command.Attributes {
        .modifyWorkflowPropertiesCommandAttributes(.init(upsertedMemo: .init(fields: [key: largest.suffix(1_500_000)])))
    }

    func test_aStartIsRefusedForEachFault() {
        var valid = bench.request
        (valid.workflowID, valid.input) = (longest, largest)
        XCTAssertNil(Validation.start(valid))
        let faults: [String: (inout Temporal.StartWorkflowExecutionRequest) -> Void] = [
            "WorkflowId": { $0.workflowID += "x" }, "Blob": { $0.input.append(0) },
            "Memo": { $0.memo = .init(fields: ["m": $0.input]) },
            "RunTimeout": { $0.workflowRunTimeout = .init(seconds: -1) }, "Cron": { $0.cronSchedule = "0 0 30 2 *" },
            "Backoff": { $0.retryPolicy = .init(backoffCoefficient: 0.5) },
            "REJECT_DUPLICATE": {
                ($0.workflowIDReusePolicy, $0.workflowIDConflictPolicy) = (.rejectDuplicate, .terminateExisting)
            },
        ]
        for (word, fault) in faults {
            var start = valid
            fault(&start)
            XCTAssertEqual(Validation.start(start)?.contains(word), true, word)
        }
    }

    func test_aCommandBeyondALimitNamesItsCause() {
        bench.start()
        let signals = Array(repeating: Temporal.Command.Attributes.signal(to: "x"), count: OutboxPart.outgoingCountMax)
        let children = (0..<ChildPart.openChildCountMax).map { Temporal.Command.Attributes.startChild("c\($0)") }
        let cases: [([Temporal.Command.Attributes], Temporal.WorkflowTaskFailedCause?)] = [
            ([.timer("t", -1)], .badStartTimerAttributes),
            ([.activity(retry: .init(maximumAttempts: -1))], .badScheduleActivityAttributes),
            ([.startChild(longest + "x")], .badStartChildExecutionAttributes),
            (
                [.continueAsNewWorkflowExecutionCommandAttributes(.init(input: largest + [0]))],
                .badContinueAsNewAttributes
            ),
            ([memo("a"), memo("a")], nil), ([memo("a"), memo("b")], .badModifyWorkflowPropertiesAttributes),
            (signals, nil), (signals + [.signal(to: "x")], .pendingSignalsLimitExceeded),
            (children, nil), (children + [.startChild("x")], .pendingChildWorkflowsLimitExceeded),
        ]
        let context = ApplyContext(group: .firstWorkflows, index: 2, timeMilliseconds: bench.now)
        let change = bench.machine.makeChange(context)
        for (commands, cause) in cases {
            XCTAssertEqual(bench.run.commands.problem(in: commands.map { .init(attributes: $0) }, change)?.cause, cause)
        }
    }

    func test_aResultOrHeartbeatThatIsTooLargeFailsTheActivityWithoutARetry() {
        bench.start()
        bench.complete(bench.take(), .activity("a"), .activity("b"))
        bench.apply(.endActivity(.init(target: .init(token: bench.takeActivity()), content: largest + [0])))
        bench.apply(.heartbeat(.init(target: .init(token: bench.takeActivity()), details: largest + [0])))
        XCTAssertEqual(bench.events.count { $0 == "activityTaskFailed" }, 2)
    }

    func test_aWorkflowTaskWithLargeUpdatesFitsIntoOneAnswer() throws {
        let input = Array(largest.suffix(1_500_000))
        bench.start(signal: .init(signalName: "s", input: input))
        let admitted = ["a", "b", "c"].map {
            bench.apply(
                .update(
                    .init(
                        request: .init(
                            workflowExecution: .init(workflowID: "w"),
                            request: .init(meta: .init(updateID: $0), input: input))))) == .updating(1)
        }
        XCTAssertEqual(admitted, [true, true, false])
        let answer = try XCTUnwrap(bench.run.workflowTask.answer(bench.take(), hasCache: false))
        XCTAssertLessThan(answer.encoded().count, 4 << 20)
    }

    func test_theLongestTimesAreValidTimestamps() {
        bench.request.workflowStartDelay = .init(seconds: .max)
        bench.request.workflowExecutionTimeout = .init(seconds: .max)
        bench.start()
        XCTAssertLessThan(bench.run.state.expiresMilliseconds, 253_402_300_800_000)
    }
}
