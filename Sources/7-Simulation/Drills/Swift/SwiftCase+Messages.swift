import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator

extension SwiftCase {
    static let ofMessages: [SwiftCase] = [
        code("signals", .strict) { context, run in
            _ = try await context.next(go)
            try await run.expect("30") { try await context.next(number) }
            try await run.expect("-4") { try await context.next(number, within: .seconds(60)) ?? 0 }
            try await run.awaitRestart(context)
            for value in ["109", "2", "0"] {
                try await run.expect(value) { try await context.next(number, within: .zero) ?? 0 }
            }
        } calls: { run in
            for value in ["30", "30", "true", "-4", "109", "2", "-4"] { try await run.signal("number", value) }
            try await run.signal(SDKName.discardPrefix + "number", 1_000)
            try await run.signal("go", 1)
        },
        timed("sleep") { context, time in
            try await context.sleep(for: time)
            return false
        },
        timed("noSignal") { try await $0.next(go, within: $1) != nil },
        timed("unfitSignal") { try await $0.next(number, within: $1) != nil },
        timed("noUpdate") { context, time in try await context.answer(double, within: time) { $0 } },
        // The signal that a cancelled wait receives goes to the next one. A signal ends no other timer than that of its wait.
        code("firstOfTwo") { context, run in
            async let sleep: Void = context.sleep(for: .seconds(1))
            try await run.expect("1") {
                try await withThrowingTaskGroup(of: Int.self) { group -> Int in
                    for signal in [number, go] {
                        group.addTask { try await context.next(signal, within: .seconds(60)) ?? 0 }
                    }
                    defer { group.cancelAll() }
                    return try await group.next() ?? 0
                }
            }
            _ = try await context.next(WorkflowSignal<Int>("later"))
            for value in ["5", "6"] { try await run.expect(value) { try await context.next(number) } }
            try await sleep
        } calls: { run in
            try await run.awaitPending("number")
            try await run.signal("go", 1)
            try await run.awaitPending("later")
            for (name, value) in [("number", 5), ("later", 0), ("number", 6)] { try await run.signal(name, value) }
        },
        code("updates", .strict, effects: "four1 nine1") { context, run in
            for _ in 1...4 {
                try await run.expect("true") {
                    try await context.answer(double, within: .seconds(60)) { value in
                        if value == 0 { throw Declined() }
                        if value < 0 { throw Outage() }
                        _ = try await context.step("note", id: value, run.body(value == 4 ? "four" : "nine"))
                        return 2 * value
                    }
                }
            }
        } calls: { run in
            try await run.awaitPending("double")
            try run.check("the success of an unfit update", await run.update(true).failure.isEmpty, is: false)
            for _ in 1...2 { try await expectAnswers(of: run) }
        } afterRestart: { run in
            try await expectAnswers(of: run)
        },
        calls("unanswered") { run in
            try await run.start("wait")
            run.client.spawn {
                try await run.client.sleep(milliseconds: 500)
                try await run.signal("number", 1)
            }
            try run.check("the success of the update", await run.update(1).failure.isEmpty, is: false)
        },
        calls("chain", playChain),
    ]

    private static func expectAnswers(of run: SwiftTrial) async throws {
        let answers: [(Int, Payload?, String)] = [
            (4, json(8), ""), (0, Declined.payload, "declined 7"), (-1, nil, "outage"), (9, json(18), ""),
        ]
        for (value, result, failure) in answers {
            try run.check(
                "the answer to \(value)", await run.update(value), is: .init(result: result, failure: failure))
        }
    }

    /// The wait takes its whole time, and receives nothing. An unfit signal comes halfway, and is discarded.
    private static func timed(
        _ name: String, _ wait: @escaping @Sendable (WorkflowContext, Duration) async throws -> Bool
    ) -> SwiftCase {
        code(name, effects: "a1 b1") { context, run in
            let time = try await context.sideEffect("time") { run.client.pick(1_400, 1_650, 1_900) }
            _ = try await context.step("a", run.body("a"))
            try await run.expect("false") { try await wait(context, .milliseconds(time)) }
            _ = try await context.step("b", run.body("b"))
            try run.expectGaps(of: "a", "b", are: [time], spansSteps: true)
        } calls: { run in
            try await run.client.sleep(milliseconds: 800)
            try await run.signal("number", true)
            try await run.client.sleep(milliseconds: 100)
            try await run.signal(SDKName.discardPrefix + "number", 1_000)
        }
    }

    /// Published values, unread messages and the first run's handle outlast a continue-as-new.
    private static func playChain(_ run: SwiftTrial) async throws {
        let options = RunOptions(memo: ["note": text("memo")], searchAttributes: ["Customer": text("ada")])
        let first = try await run.start("report", options)
        let uuid = first.runUUID
        try run.check("the value before the first", await run.query("last"), is: nil)
        var follow = GetWorkflowProgressRequest(workflowID: run.id, namespace: run.namespace, runUUID: uuid)
        for value in [3, 8] {
            run.client.spawn {
                try await run.client.sleep(milliseconds: 100)
                try await run.signal("number", value)
            }
            let found = try await run.client.send(follow)
            follow.afterLogIndex = try await run.describe().checkpoints.last { $0.kind == "variable" }?.logIndex ?? 0
            try run.check(
                "the progress", found,
                is: .init(
                    runID: first.runID, progress: json(value), logIndex: follow.afterLogIndex, status: .running,
                    runUUID: uuid))
            try run.check(
                "the values", await [run.query("last"), run.query("progress")], is: [json(-value), json(value)])
        }
        try run.check("the first answer", await run.update(5).result, is: json(10))
        for value in [21, 13] { try await run.signal("number", value) }
        run.client.spawn {
            try await run.client.sleep(milliseconds: 100)
            try await run.signal("go", 1)
        }
        try run.check("the answer of the next run", await run.update(6).result, is: json(12))
        try run.check("the repeated answer", await run.update(5).result, is: json(10))
        try run.check("the inherited value", await run.query("last"), is: json(-8))
        let kept = try await run.client.send(GetWorkflowProgressRequest(workflowID: run.id, namespace: run.namespace))
        try run.check("the inherited progress", kept.status == .running ? kept.progress : nil, is: json(8))
        for value in [1, 77] { try await run.signal("go", value, run: uuid) }
        try run.check("the last status", await run.client.send(follow).status, is: .completed)
        let last = try await run.expectEnd(.completed, text("[21, 13]"))
        try run.check(
            "the memo and attributes", [last.memo, last.searchAttributes], is: [options.memo, options.searchAttributes])
        try run.check(
            "the continued runs", await [run.describe(run: uuid), last].map(\.summary.isContinued), is: [true, false])
        try await run.start("another workflow")
        try run.check("the result of the chain", await run.result(run: uuid).result, is: last.result)
        try run.check("the last value", await run.query("last", run: uuid), is: json(77))
    }
}
