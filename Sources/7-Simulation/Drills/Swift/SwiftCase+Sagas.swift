import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator
import RaftoralTemporalMessages

extension SwiftCase {
    static let ofSagas: [SwiftCase] = [
        code("order", effects: "kept1 a1 b1 c1 -c1 loose1 -b1 -a1") { context, run in
            _ = try await context.saga { try await $0.step("kept", run.body("kept"), undo: run.undo("kept")) }
            try await run.expect("declined 7") {
                try await context.saga { saga -> Int in
                    for id in ["a", "b"] { try await saga.step("pay", id: id, run.body(id), undo: run.undo(id)) }
                    saga("loose") { try run.act("loose", $0) }
                    try await run.awaitRestart(context)
                    return try await saga.step(
                        "c", run.body("c", failing: 1, with: Declined()), undo: run.undo("c", result: nil))
                }
            }
        },
        nested(
            "laxNesting", .lax, effects: "a1 b1 inner1 -b1 final1 loose1 -a1", error: "final failed 1 outage, outage"),
        nested(
            "strictNesting", .strict, effects: "a1 b1 inner1 -b1 final1 loose1 -a1",
            error: "final failed 1 outage, outage"),
        code("failedUndo", .failing, effects: "a1 b1 c1 -c1 -c2 -b1 -a1 -a2 loose1 loose2") { context, run in
            try await run.expect("undo c failed 2 outage, undo b failed 1, declined 7") {
                try await context.saga { saga -> Int in
                    saga("loose") { try run.act("loose", $0, failing: 1, with: Declined()) }
                    try await saga.step("a", retry: .none, run.body("a"), undo: run.undo("a", failing: 1))
                    try await saga.step("b", run.body("b"), undo: run.undo("b", failing: 1, with: Declined()))
                    return try await context.saga { inner -> Int in
                        try await inner.step("c", undoRetry: twice, run.body("c"), undo: run.undo("c", failing: 9))
                        throw Declined()
                    }
                }
            }
            for name in ["-a", "loose"] { try run.expectGaps(of: name, are: [1_000]) }
        },
        code("pausedUndo", effects: "a1 a2 -a1 -a2 -a3") { context, run in
            try await run.expect("a failed 2 outage") {
                try await context.saga { saga in
                    try await saga.step(
                        "a", retry: twice, undoRetry: twice, run.body("a", failing: 9),
                        undo: run.undo("a", result: nil, failing: 2))
                }
            }
        } calls: { run in
            try await run.answer("a", after: 2, with: "fail")
            try await run.answer("undo a", after: 2, with: "retry")
        },
        // A late result counts only for a bound step, and no compensation overtakes either body.
        code("lateBodies", .failing, effects: "a1 b1 -a1") { context, run in
            @Sendable func late(_ name: String) -> @Sendable (StepToken) async throws -> Int {
                { token in
                    await run.linger(milliseconds: 400)
                    return try await run.body(name)(token)
                }
            }
            try await run.expect("b failed 1") {
                try await context.saga { saga -> Int in
                    try await saga.step(
                        "a", timeout: .milliseconds(100), late("a"), undo: run.undo("a"))
                    return try await context.step(
                        "b", timeout: .milliseconds(100), retry: .none, late("b"))
                }
            }
        },
        code("cancelledStep", effects: "a1 -a1 -a2", ends: .cancelled) { context, run in
            let body: @Sendable (StepToken) async throws -> Int = {
                try run.act("a", $0)
                try await context.pause(for: .milliseconds(1_500))
                return 1
            }
            try await context.saga { saga in
                try await saga.step("a", undoRetry: twice, on: .eventLoop, body, undo: run.undo("a", failing: 1))
                try await saga.step("b", run.body("b"), undo: run.undo("b"))
            }
        } calls: { run in
            try await run.awaitBody("a")
            try await run.cancel()
            try await run.cancel(reason: "a second reason")
            let found = try await run.describe()
            try run.check(
                "the request to cancel", "\(found.cancelLogIndex > 0) \(found.cancelReason)",
                is: "true \(SwiftHandle.reason)")
        },
        code("cancelledSleep", .strict, effects: "a1 -a1", ends: .cancelled) { context, run in
            try await context.saga { saga in
                try await saga.step("a", run.body("a"), undo: run.undo("a"))
                run.allowRestart()
                try await context.sleep(for: .seconds(600))
            }
        } afterRestart: { run in
            try await run.cancel()
        },
        code("terminatedSaga", effects: "a1", ends: .terminated) { context, run in
            try await context.saga { saga in
                try await saga.step("a", run.body("a"), undo: run.undo("a"))
                _ = try await context.child(SwiftHelper.self, "wait", id: "orphan")
            }
        } calls: { run in
            try await run["orphan"].awaitPending("number")
            try await run.terminate()
            try await run["orphan"].expectEnd(.cancelled)
        },
        code("continuedSaga", .strict, effects: "a1 -a1", ends: .cancelled) { context, run in
            try await context.saga { saga -> Void in
                try await saga.step("a", run.body("a"), undo: run.undo("a"))
                try await context.continueAsNew(input: "again")
            }
        } calls: { run in
            try await run.until { try await !run.describe().summary.stalled.isEmpty }
            try await run.cancel()
        },
        code("withdrawal", effects: "loose1", ends: .cancelled) { context, run in
            try await context.saga { saga in
                saga("loose") { try run.act("loose", $0) }
                try await context.startChild(SwiftHelper.self, "wait", id: "bystander")
                async let child = context.child(SwiftHelper.self, "wait", id: "withdrawn")
                _ = try await context.saga { _ in try await context.activity("work", on: run.id, 1, returning: Int.self)
                }
                _ = try await child
            }
        } calls: { run in
            let task = try await run.takeActivity()
            try await run["withdrawn"].awaitPending("number")
            try await run.cancel()
            try await run.until { try await run.client.heartbeat(task)?.cancelRequested == true }
            try await run.client.sleep(milliseconds: 200)
            try run.check("the compensations during the activity", run.keys, is: [:])
            try await run.worker.report(.canceled, task)
            try await run["withdrawn"].expectEnd(.cancelled)
            try run.check("the other child", await run["bystander"].describe().summary.status, is: .running)
        },
    ]

    /// One inner saga finishes, and the next one fails.
    private static func nested(_ name: String, _ rules: Rules, effects: String, error: String) -> SwiftCase {
        code(name, rules, effects: effects) { context, run in
            try await run.expect(error) {
                try await context.saga { outer -> Int in
                    try await context.saga { saga in
                        try await saga.step("a", run.body("a"), undo: run.undo("a"))
                        saga("loose") { try run.act("loose", $0) }
                    }
                    outer("final") { try run.act("final", $0, failing: 1, with: NonRetryable(Outage())) }
                    return try await context.saga { saga -> Int in
                        try await saga.step("b", run.body("b"), undo: run.undo("b"))
                        saga("inner") { try run.act("inner", $0) }
                        throw Outage()
                    }
                }
            }
        }
    }
}
