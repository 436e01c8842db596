import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator

extension SwiftCase {
    static let ofSteps: [SwiftCase] = [
        code("defaultRetry", .failing, effects: "a1 a2 a3 b1 b2 c1") { context, run in
            try await run.expect("3") { try await context.step("a", run.body("a", failing: 2)) }
            try await run.expect("b failed 2 outage") {
                let later = RetryLater("outage", delay: .milliseconds(400))
                return try await context.step("b", retry: twice, run.body("b", failing: 2, with: later))
            }
            try await run.expect("c failed 1 outage") {
                try await context.step("c", retry: .none, run.body("c", failing: 1))
            }
            try run.expectGaps(of: "a", are: [1_000, 2_000])
            try run.expectGaps(of: "b", are: [400])
        },
        code("backoff", .failing, effects: "a1 a2 a3 a4 a5") { context, run in
            let first = try await context.sideEffect("first") { run.client.pick(70, 80, 90) }
            let retry = RetryPolicy(
                attemptCountMax: 5, initialBackoff: .milliseconds(first), backoffFactor: 3,
                backoffMax: .milliseconds(900))
            try await run.expect("a failed 5 outage") {
                try await context.step("a", retry: retry, run.body("a", failing: 9))
            }
            try run.expectGaps(of: "a", are: [first, 3 * first, 9 * first, 900])
        },
        code("duration", .strict, effects: "a1 a2 a3 a4") { context, run in
            try await run.expect("a failed 4 outage") {
                try await context.step("a", retry: .for(.milliseconds(1_300)), run.body("a", failing: 9))
            }
        },
        code("finalErrors", .strict, effects: "a1 b1 c1") { context, run in
            let errors: [(String, any Error, String)] = [
                ("a", Declined(), "declined 7"), ("b", NonRetryable(Outage()), "b failed 1 outage"),
                ("c", WorkflowFailure("outage"), "c failed 1 outage"),
            ]
            for (name, error, outcome) in errors {
                try await run.expect(outcome) { try await context.step(name, run.body(name, failing: 1, with: error)) }
            }
            try await run.expect("d failed 1 outage") {
                try await context.sideEffect("d") { () throws -> Int in throw Outage() }
            }
            try await run.expect("e failed 1") {
                try await context.step("e") { try await context.checkpoint("inside", 1) }
            }
        },
        code("timeout", effects: "a1 a2") { context, run in
            try await run.expect("2") {
                try await context.step("a", timeout: .milliseconds(300)) { (token: StepToken) -> Int in
                    try run.act("a", token)
                    for _ in 1...3 {
                        try await context.pause(for: .milliseconds(200))
                        if token.attempt == 2 { try context.heartbeat() }
                    }
                    if token.attempt == 1 { try run.act("uncancelled", token) }
                    return Int(token.attempt)
                }
            }
            try run.expectGaps(of: "a", are: [1_300])
        },
        // Each form of the call passes its options on.
        code("forms", .failing) { context, run in
            let limit = Duration.milliseconds(20)
            let bare: @Sendable () async throws -> Int = {
                try await context.pause(for: .milliseconds(120))
                throw Outage()
            }
            let full: @Sendable (StepToken) async throws -> Int = { _ in try await bare() }
            let void: @Sendable (StepToken) async throws -> Void = { _ in _ = try await bare() }
            let bareVoid: @Sendable () async throws -> Void = { _ = try await bare() }
            try await run.expect("a failed 2 outage") {
                try await context.step("a", retry: twice, on: .eventLoop, bare)
            }
            try await run.expect("b failed 2 outage") {
                try await context.step("b", retry: twice, on: .eventLoop, bareVoid)
            }
            try await run.expect("c failed 2") {
                try await context.step("c", timeout: limit, retry: twice, on: .eventLoop, full)
            }
            try await run.expect("d failed 2") {
                try await context.step("d", timeout: limit, retry: twice, on: .eventLoop, bare)
            }
            try await run.expect("e failed 2") {
                try await context.step("e", timeout: limit, retry: twice, on: .eventLoop, bareVoid)
            }
            try await run.expect("f failed 2") {
                try await context.step("f", id: 1, timeout: limit, retry: twice, on: .eventLoop, bare)
            }
            try await run.expect("f failed 2") {
                try await context.step("f", id: 2, timeout: limit, retry: twice, on: .eventLoop, bareVoid)
            }
            let once = RetryPolicy.none
            try await run.expect("undo g failed 1, g failed 2") {
                try await context.saga { saga in
                    try await saga.step("g", timeout: limit, retry: twice, undoRetry: once, on: .eventLoop, void) {
                        try await void($1)
                    }
                }
            }
            try await run.expect("undo f failed 1, f failed 2") {
                try await context.saga { saga in
                    try await saga.step("f", id: 3, timeout: limit, retry: twice, undoRetry: once, on: .eventLoop, void)
                    {
                        try await void($1)
                    }
                }
            }
            try await run.expect("undo f failed 1, f failed 2") {
                try await context.saga { saga in
                    try await saga.step("f", id: 4, timeout: limit, retry: twice, undoRetry: once, on: .eventLoop, full)
                    {
                        try await void($1)
                    }
                }
            }
        },
        race("laxRace", .lax, effects: "a1", result: 1),
        race("strictRace", .strict, effects: "a1", result: 1),
    ]

    /// The task of a running step is cancelled, in a saga that succeeds.
    private static func race(_ name: String, _ rules: Rules, effects: String, result: Int?) -> SwiftCase {
        code(name, rules, effects: effects) { context, run in
            let body: @Sendable (StepToken) async throws -> Int = {
                try run.act("a", $0)
                try await context.pause(for: .milliseconds(1_500))
                return 1
            }
            let found: Int? = try await context.saga { saga in
                try await withThrowingTaskGroup(of: Int.self) { group -> Int? in
                    group.addTask { try await saga.step("a", body, undo: run.undo("a", result: nil)) }
                    try await context.sleep(for: .milliseconds(300))
                    group.cancelAll()
                    return try? await group.next()
                }
            }
            try run.check("the result of the loser", found, is: result)
        }
    }

    static let ofPauses: [SwiftCase] = [
        code("answers", .strict, effects: "a1 a2 a3 a4 b1 c1 c2") { context, run in
            try await run.expect("42") { try await context.step("a", retry: twice, run.body("a", failing: 9)) }
            try await run.expect("b failed 1 outage") {
                try await context.step("b", retry: .none, run.body("b", failing: 9))
            }
            try await run.expect("c failed 2 outage") {
                try await context.step("c", retry: twice.onMaxAttempts(.fail), run.body("c", failing: 9))
            }
            try await context.step("d", timeout: .milliseconds(20), retry: twice) {
                try await context.pause(for: .seconds(1))
            }
            try await run.expect("0") { try await context.step("e") { Lossy() }.number }
        } calls: { run in
            try await run.answer("a", after: 2, with: "retry")
            try await run.answer("a", after: 4, with: "complete")
            try await run.answer("b", after: 1, with: "fail")
            try await run.answer("d", after: 2, cause: "timeout", with: "complete")
            try await run.answer("e", after: 1, cause: nil, with: "complete")
        },
        code("pauseDeadline", .failing, effects: "a1 a2 b1") { context, run in
            let retry = RetryPolicy(
                attemptCountMax: 2, initialBackoff: .milliseconds(700), durationMax: .milliseconds(1_500))
            try await run.expect("a failed 2 outage") {
                try await context.step("a", retry: retry.onMaxAttempts(.pause), run.body("a", failing: 9))
            }
            _ = try await context.step("b", run.body("b"))
            try run.expectGaps(of: "a", "b", are: [700, 800], spansSteps: true)
        },
        code("lastingPause", .strict, effects: "a1 a2 a3") { context, run in
            run.allowRestart()
            try await run.expect("3") { try await context.step("a", retry: twice, run.body("a", failing: 2)) }
        } calls: { run in
            _ = try await run.awaitPausedSteps()
        } afterRestart: { run in
            try await run.answer("a", after: 2, with: "retry")
        },
        code("cancelledPause", .strict, effects: "a1 a2", ends: .cancelled) { context, run in
            _ = try await context.step("a", retry: twice, run.body("a", failing: 2))
        } calls: { run in
            _ = try await run.awaitPausedSteps()
            try await run.cancel()
        },
        interrupted("repeatedAttempt", twice, effects: "a1 a2", nil),
        interrupted("singleAttempt", .none, effects: "a1") {
            try await $0.answer("a", after: 1, cause: nil, with: "complete")
        },
    ]

    /// The node is lost during the body.
    private static func interrupted(_ name: String, _ retry: RetryPolicy, effects: String, _ calls: Calls?) -> SwiftCase
    {
        var play = code(name, .strict, effects: effects) { context, run in
            try await context.step("a", retry: retry, on: .eventLoop) { (token: StepToken) -> Void in
                try run.act("a", token)
                run.allowRestart()
                if !run.hasNewCode { try await context.pause(for: .seconds(600)) }
            }
        }
        play.callsAfterRestart = calls
        return play
    }
}
