import Foundation
import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime
import RaftoralSimulator

extension SwiftCase {
    static let ofReplays: [SwiftCase] = [
        code("records", .strict, effects: "a1 a2 b1") { context, run in
            _ = try await context.step("a", id: "x", run.body("a", failing: 1))
            try await run.expect("declined 7") {
                try await context.step("b", run.body("b", failing: 1, with: Declined()))
            }
            try await context.sleep(for: .microseconds(24_500), "nap")
            let total = try await context.variable("total", initial: 3)
            try await total.update { $0 += 4 }
            try await run.expect("7") { try await context.sideEffect("copy", id: 5) { total.value } }
            _ = try await context.next(go)
            try run.expectSameInReplays(
                "the names", "\(context.workflowID) \(context.workflowType) \(context.runID) \(context.runUUID)")
        } calls: { run in
            try await run.awaitPending("go")
            let found = try await run.describe()
            let summary = found.summary
            try run.expectSameInReplays("the names", "\(run.id) \(summary.type) \(summary.runID) \(summary.runUUID)")
            var records: [CheckpointSummary] = [
                .init(key: "a", kind: "step", value: json(2), attempt: 2, id: "x"),
                .init(key: "b", kind: "step", value: Declined.payload, failure: "declined 7", attempt: 1),
                .init(key: "nap", kind: "timer", attempt: 1, durationMilliseconds: 25),
                .init(key: "total", kind: "variable", value: json(3), attempt: 1),
                .init(key: "total", kind: "variable", value: json(7), attempt: 1),
                .init(key: "copy", kind: "side_effect", value: json(7), attempt: 1, id: "5"),
                .init(key: "go", kind: "signal", attempt: 1, isPending: true),
            ]
            // The run of a worker begins in a queue.
            let epoch: Epoch = run.client.cluster.owners == nil ? 1 : 2
            for (place, record) in zip(records.indices, found.checkpoints) {
                (records[place].position, records[place].epoch, records[place].marks) = (
                    UInt32(place), epoch, record.marks
                )
                records[place].idempotencyKey = run.keys[record.key] ?? ""
                records[place].logIndex = max(record.logIndex, summary.runID.index)
                records[place].recordedMilliseconds = max(record.recordedMilliseconds, summary.startedMilliseconds)
            }
            try run.check("the checkpoints", found.checkpoints, is: records)
            try await run.signal("go", 1)
        },
        code("drawnValues", .strict) { context, run in
            let numbers = [try await context.randomNumber(id: 1), try await context.randomNumber(id: 2)]
            let begin = try await context.now()
            try await context.sleep(for: .milliseconds(300))
            let seconds = try await context.now().timeIntervalSince(begin)
            try run.check(
                "that \(numbers) and \(seconds) s fit", numbers[0] != numbers[1] && (0.1...1.5).contains(seconds),
                is: true)
            try run.expectSameInReplays("the values", "\(numbers) \(begin) \(seconds)")
            try run.check("the advice to continue", context.shouldContinueAsNew, is: false)
        },
        code("loops", effects: "a1 b1 c1 d1 d2 e1") { context, run in
            for name in ["a", "b"] { _ = try await context.step("namesake", run.body(name)) }
            try await context.sleep(for: .milliseconds(run.hasNewCode ? 2 : 1))
            let items: [(String, UInt32)] = [("c", 0), ("d", 1)]
            for (id, count) in run.hasNewCode ? items.reversed() : items {
                try await run.expect("\(count + 1)") {
                    try await context.step("pay", id: id, run.body(id, failing: count))
                }
            }
            try await run.awaitRestart(context)
            _ = try await context.step("namesake", run.body("e"))
        },
        code("patches", .strict, effects: "a1 b1") { context, run in
            for _ in 1...2 { try await run.expect("true") { try context.patched("kept") } }
            if run.hasNewCode {
                try run.check("the replay", context.isReplaying, is: true)
                try context.deprecatePatch("aging")
                try await run.expect("false") { try context.patched("passed") }
            } else {
                try await run.expect("true") { try context.patched("aging") }
                try context.deprecatePatch("removed")
            }
            _ = try await context.step("a", run.body("a"))
            try await run.awaitRestart(context)
            _ = try await context.step("b", run.body("b"))
            try await run.expect("[false, false, true]") {
                try [context.isReplaying, context.patched("passed"), context.patched("ahead")]
            }
        },
        doubtful("namesakes", .strict, .ambiguousCall) { context, _ in try await context.step("plain") {} },
        doubtful("sameID", .lax, .ambiguousCall) { context, _ in try await context.step("named", id: 1) {} },
        doubtful("mixedIDs", .lax, .ambiguousCall) { context, _ in try await context.step("named") {} },
        doubtful("secondDraw", .strict, .ambiguousCall) { context, _ in _ = try await context.randomNumber() },
        doubtful("lossyValue", .strict, .value) { context, _ in try await context.checkpoint("lossy", Lossy()) },
        changed("renamedStep", effects: "a1") { context, run in
            _ = try await context.step(run.hasNewCode ? "b" : "a", run.body("a"))
        },
        changed("removedStep") { context, run in if !run.hasNewCode { try await context.step("a") {} } },
        changed("removedPatch") { context, run in if !run.hasNewCode { _ = try context.patched("taken") } },
        changed("otherType") { context, run in
            if run.hasNewCode {
                try await context.checkpoint("a", "text")
            } else {
                try await context.checkpoint("a", 1)
            }
        },
        changed("renamedSleep") { context, run in
            async let _: Void = context.sleep(for: .seconds(600), run.hasNewCode ? "other" : "sleep")
            try await run.awaitRestart(context)
        },
    ]

    /// The last call stalls the run, until new code leaves it out.
    private static func doubtful(_ name: String, _ rules: Rules, _ cause: StallCause, _ call: @escaping Code)
        -> SwiftCase
    {
        code(name, rules) { context, run in
            try await context.step("plain") {}
            try await context.step("named", id: 1) {}
            _ = try await context.randomNumber()
            if !run.hasNewCode { try await call(context, run) }
        } calls: { run in
            if run.client.pick(true, true, false) {
                return try await run.resume(after: cause) { run.hasNewCode = true }
            }
            // The next owner tries again by itself.
            try await run.until { try await !run.describe().summary.stalled.isEmpty }
            run.allowRestart()
        }
    }

    /// The new code stalls the run, until it is rolled back.
    private static func changed(_ name: String, effects: String = "", _ body: @escaping Code) -> SwiftCase {
        code(name, .strict, effects: effects, body) { run in
            try await run.awaitPending("restarted")
        } afterRestart: { run in
            try await run.resume(after: .nonDeterminism) { run.hasNewCode = false }
        }
    }
}
