import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator

extension SwiftCase {
    static let ofPausedRuns: [SwiftCase] = [
        code("pausedWait", .strict, effects: "a1") { context, run in
            run.allowRestart()
            try await run.expect("5") { try await context.next(number) }
            _ = try await context.step("a", run.body("a"))
        } calls: { run in
            try await run.awaitPending("number")
            for _ in 1...2 { try await run.pause() }
            try await run.signal("number", 5)
            try await run.client.expectRefusal(
                of: UpdateWorkflowRequest(workflowID: run.id, name: "double", namespace: run.namespace),
                with: .failedPrecondition)
            try await run.expectPause(before: "a")
        } afterRestart: { run in
            try await run.expectPause(before: "a")
            try await run.unpause()
        },
        code("pausedStep", effects: "a1 b1") { context, run in
            try await context.step("a") { (token: StepToken) in
                try run.act("a", token)
                await run.linger(milliseconds: 1_000)
            }
            _ = try await context.step("b", run.body("b"))
        } calls: { run in
            try await run.awaitBody("a")
            try await run.pause()
            try await run.until { try await run.describe().checkpoints.count == 1 }
            try await run.expectPause(before: "b")
            for _ in 1...2 { try await run.unpause() }
        },
        calls("pausedDelay") { run in
            try await run.start("echo", RunOptions(delayMilliseconds: 1_000))
            try await run.pause()
            try await run.client.sleep(milliseconds: 1_200)
            try await run.expectListed(by: "ExecutionStatus = 'Paused'")
            try await run.unpause()
            try await run.expectEnd(.completed, text("echo"))
        },
        calls("pausedEnds") { run in
            try await run.start("wait", RunOptions(timeoutMilliseconds: 1_000))
            try await run.pause()
            // Its timeout only cancels it.
            try await run.client.sleep(milliseconds: 1_200)
            try await run.expectListed(by: "ExecutionStatus = 'Paused'")
            try await run.unpause()
            try await run.expectEnd(.timedOut)
            try await run.start("wait")
            try await run.pause(2)
            try await run.terminate()
            try await run.expectEnd(.terminated)
        },
    ]
}

extension SwiftTrial {
    fileprivate func expectPause(before body: String) async throws {
        try await client.sleep(milliseconds: 300)
        try await expectListed(by: "ExecutionStatus = 'Paused'")
        try check("that \(body) has begun in the pause", keys[body] != nil, is: false)
    }
}
