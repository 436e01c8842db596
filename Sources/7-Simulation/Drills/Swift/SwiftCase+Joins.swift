import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime
import RaftoralSimulator

// Children whose ids a client has used before. Each parent waits for `go` until that has happened.
extension SwiftCase {
    static let ofJoins: [SwiftCase] = [
        code("joinsEnded", .strict) { context, run in
            _ = try await context.next(go)
            try await run.expect("declined 7") { try await context.child(SwiftHelper.self, "decline", id: "declined") }
            try await run.expect("oldnew") {
                try await context.children(SwiftHelper.self, ["old", "new"]) { "item \($0)" }.joined()
            }
            try await context.startChild(SwiftHelper.self, "old", id: "item old")
        } calls: { run in
            try await run["declined"].start("decline")
            try await run["item old"].start("old")
            for id in ["declined", "item old"] { _ = try await run[id].result() }
            try await run.signal("go", 0)
        } afterRestart: { run in
            for id in ["declined", "item old", "item new"] {
                try await run[id].expectListed(by: "WorkflowType = '\(SwiftHelper.workflowType)'")
            }
        },
        code("joinsRunning", .strict) { context, run in
            _ = try await context.next(go)
            try await run.expect("got 5") { try await context.child(SwiftHelper.self, "continue", id: "chain") }
        } calls: { run in
            try await run["chain"].start("continue")
            try await run.signal("go", 0)
            try await run.awaitPending("chain")
            try await run["chain"].awaitPending("number")
            try await run["chain"].signal("number", 5)
        },
        code("sparesJoined", .strict, effects: "a1 -a1", ends: .cancelled) { context, run in
            _ = try await context.next(go)
            try await context.startChild(SwiftHelper.self, "wait", id: "shared", onParentEnd: .terminate)
            try await context.saga { saga in
                try await saga.step("a", run.body("a"), undo: run.undo("a"))
                _ = try await context.child(SwiftHelper.self, "wait", id: "shared too")
            }
        } calls: { run in
            for id in ["shared", "shared too"] { try await run[id].start("wait") }
            try await run.signal("go", 0)
            try await run.awaitPending("shared too")
            try await run.cancel()
            _ = try await run.result()
            for id in ["shared", "shared too"] {
                try await run[id].signal("number", 1)
                try await run[id].expectEnd(.completed, text("got 1"))
            }
        },
        code("otherRequest", .strict) { context, run in
            _ = try await context.next(go)
            let id = run.hasNewCode ? "free" : "taken"
            try await run.expect("mine") { try await context.child(SwiftHelper.self, "mine", id: id) }
        } calls: { run in
            try await run["taken"].start("theirs")
            try await run.signal("go", 0)
            try await run.resume(after: .refusedCall) { run.hasNewCode = true }
        },
        code("cancelledRefusal", .strict, effects: "a1 -a1", ends: .cancelled) { context, run in
            _ = try await context.next(go)
            try await context.saga { saga in
                try await saga.step("a", run.body("a"), undo: run.undo("a"))
                _ = try await context.child(SwiftHelper.self, "mine", id: "taken too")
            }
        } calls: { run in
            try await run["taken too"].start("theirs")
            try await run.signal("go", 0)
            try await run.until { try await !run.describe().summary.stalled.isEmpty }
            try await run.cancel()
        },
    ]
}
