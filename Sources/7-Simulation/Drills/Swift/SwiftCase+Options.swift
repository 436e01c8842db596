import RaftoralBase
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator
import RaftoralTemporalMessages

extension SwiftCase {
    static let ofOptions: [SwiftCase] = [
        code("childOptions") { context, run in
            let failing: [(String, StartOptions)] = [
                ("late", .init(timeout: .milliseconds(100))), ("lateRun", .init(runTimeout: .milliseconds(100))),
                ("late", .init(idReuse: .reject)),
                ("delayed", .init(timeout: .milliseconds(100), delay: .milliseconds(200))),
                ("replacing", .init(terminatesRunning: true)), ("negative", .init(priority: .init(key: -1))),
                ("nested", .init(searchAttributes: ["Customer": ["a": 1]])),
            ]
            for (id, options) in failing {
                try await run.expect("\(id) failed 1") {
                    try await context.child(SwiftHelper.self, "wait", id: id, options: options)
                }
            }
            let options = StartOptions(
                memo: ["note": 1], searchAttributes: ["Customer": "Ada"], priority: .init(key: 2, fairnessKey: "ada"))
            _ = try await context.children(SwiftHelper.self, ["awaited"], options: options) { $0 }
            try await context.startChild(SwiftHelper.self, "echo", id: "started", options: options)
            try await context.startChild("foreign", on: "workers", 5, id: "foreign", options: options)
            try await run.expect("unpolled failed 1") {
                try await context.child(
                    "foreign", on: "workers", 5, id: "unpolled", returning: Int.self,
                    options: .init(timeout: .milliseconds(100)))
            }
        } afterRestart: { run in
            for id in ["late", "lateRun", "unpolled"] {
                try await run[id].expectListed(by: "ExecutionStatus = 'TimedOut'")
            }
            for id in ["awaited", "started", "foreign"] {
                try await run[id].expectListed(by: "Customer = 'Ada'")
                try run.check("the memo of \(id)", await run[id].describe().memo, is: ["note": json(1)])
                try run.check(
                    "the priority of \(id)", await run.client.describe(id)?.workflowExecutionInfo?.priority,
                    is: Temporal.Priority(priorityKey: 2, fairnessKey: "ada").encoded())
            }
        },
        code("attributes", .strict) { context, run in
            try await context.upsertSearchAttributes(["Stage": "packed", "Cents": 5, "Blocker": "stock"])
            _ = try await context.next(go)
            try await context.upsertSearchAttributes(["Stage": "shipped", "Blocker": nil])
            try await run.expect("raftoral/search-attributes failed 1") {
                try await context.upsertSearchAttributes(["Cents": 6, "Stage": String(repeating: "x", count: 3_000)])
            }
        } calls: { run in
            try await run.awaitPending("go")
            try await run.expectListed(by: "Stage = 'packed' AND Blocker = 'stock'")
            try await run.signal("go", 0)
        } afterRestart: { run in
            try await run.expectListed(by: "Stage = 'shipped' AND Cents = 5 AND Blocker IS NULL")
        },
    ]
}
