import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralSimulator
import RaftoralTemporalMessages

extension SwiftCase {
    static let ofChildren: [SwiftCase] = [
        code("results") { context, run in
            let outcomes = [
                ("echo", "echo"), ("decline", "declined 7"), ("fail", "fail failed 1 outage"),
                ("upgrade", "last in version 2"),
            ]
            for (input, outcome) in outcomes {
                try await run.expect(outcome) { try await context.child(SwiftHelper.self, input, id: input) }
            }
            try await run.expect("new in version 2") {
                try await context.child(SwiftHelper.Second.self, "new", id: "echo", options: .init(idReuse: .allow))
            }
            try await run.expect("slowxy") {
                try await context.children(SwiftHelper.self, ["slow", "x", "y"]) { $0 }.joined()
            }
            try await run.expect("refused") {
                try await context.children(SwiftHelper.self, ["x", "y"]) { _ in "same" }
            }
        },
        code("endedChildren") { context, run in
            for id in ["cancelled", "terminated"] {
                try await run.expect("\(id) failed 1") { try await context.child(SwiftHelper.self, "wait", id: id) }
            }
        } calls: { run in
            try await run["cancelled"].awaitPending("number")
            try await run["cancelled"].cancel()
            try await run["terminated"].awaitPending("number")
            try await run["terminated"].terminate()
        },
        code("policies", .strict) { context, run in
            try await context.startChild(SwiftHelper.self, "wait", id: "default")
            try await context.startChild("foreign", on: "workers", 5, id: "foreign-default")
            for policy in [ParentEndPolicy.abandon, .cancel, .terminate] {
                try await context.startChild(SwiftHelper.self, "wait", id: "\(policy)", onParentEnd: policy)
            }
            try await context.startChild("foreign", on: "workers", 5, id: "foreign-terminate", onParentEnd: .terminate)
        } afterRestart: { run in
            try await run["cancel"].expectEnd(.cancelled)
            for id in ["terminate", "foreign-terminate"] { try await run[id].expectEnd(.terminated) }
            for id in ["default", "abandon", "foreign-default"] {
                let child = try await run[id].describe()
                try run.check(
                    "that \(id) is untouched", child.summary.status == .running && child.cancelLogIndex == 0, is: true)
            }
            let child = try await run["foreign-default"].describe()
            try run.check(
                "the worker's child", [child.summary.type, child.summary.taskQueue], is: ["foreign", "workers"])
            try run.check("its input", child.input, is: json(5))
        },
        code("sending") { context, run in
            try await context.startChild(SwiftHelper.self, "wait", id: "receiver")
            try await run.expect("receiver failed 1") {
                try await context.startChild(SwiftHelper.self, "echo", id: "receiver", options: .init(idReuse: .allow))
            }
            for id in ["nobody", run.id] {
                try await run.expect("number failed 1") { try await context.send(number, 1, to: id) }
            }
            try await context.send(number, 17, to: "receiver")
        } afterRestart: { run in
            try await run["receiver"].expectEnd(.completed, text("got 17"))
        },
        code("cancelling", .strict) { context, run in
            try await context.startChild(SwiftHelper.self, "wait", id: "unwanted")
            for id in ["nobody", run.id] {
                try await run.expect("cancel failed 1") { try await context.cancelWorkflow(id: id) }
            }
            try await context.cancelWorkflow(id: "unwanted")
        } afterRestart: { run in
            try await run["unwanted"].expectEnd(.cancelled)
        },
    ]

    static let ofActivities: [SwiftCase] = [
        code("activityOptions") { context, run in
            let retry = RetryPolicy(
                attemptCountMax: 2, initialBackoff: .milliseconds(30), backoffFactor: 3, backoffMax: .seconds(7),
                durationMax: .seconds(90))
            try await run.expect("11") { try await context.activity("a", on: run.id, 1, returning: Int.self) }
            try await run.expect("12") {
                try await context.activity(
                    "b", on: run.id, 2, returning: Int.self, timeout: .seconds(40), heartbeat: .seconds(20),
                    retry: retry)
            }
            try await run.expect("13") {
                try await context.activity(
                    "c", id: "x/1", on: run.id, 3, returning: Int.self, timeout: .seconds(41), heartbeat: .seconds(21),
                    retry: retry)
            }
        } calls: { run in
            // The timeouts, the intervals, the factor and the attempts.
            let tasks: [(Int, String, [Int64])] = [
                (1, "a", [0, 60_000, 0, 1_000, 100_000, 2, 0]), (2, "b", [90_000, 40_000, 20_000, 30, 7_000, 3, 2]),
                (3, "c", [90_000, 41_000, 21_000, 30, 7_000, 3, 2]),
            ]
            for (input, type, options) in tasks {
                let task = try await run.takeActivity()
                let retry = task.retryPolicy ?? .init()
                let times = [
                    task.scheduleToCloseTimeout, task.startToCloseTimeout, task.heartbeatTimeout, retry.initialInterval,
                    retry.maximumInterval,
                ]
                let rest: [Int64] = [Int64(retry.backoffCoefficient), Int64(retry.maximumAttempts)]
                try run.check("the options of \(type)", times.map(\.milliseconds) + rest, is: options)
                try run.check("the type", task.activityType?.name, is: type)
                try run.check("the input", Payload(list: task.input), is: json(input))
                try await run.worker.report(.completed, task, json(input + 10).list)
            }
        },
        code("activityFailures", .strict) { context, run in
            try await run.expect("42") {
                try await context.activity("a", on: run.id, 1, returning: Int.self, retry: twice)
            }
            let once = RetryPolicy.none.onMaxAttempts(.fail)
            try await run.expect("b failed 1 outage") {
                try await context.activity("b", on: run.id, 1, returning: Int.self, retry: once)
            }
            try await run.expect("c failed 1") {
                try await context.activity("c", on: "nowhere", 1, returning: Int.self, retry: .for(.milliseconds(200)))
            }
        } calls: { run in
            let failure = Temporal.Failure(message: "outage", failureInfo: .applicationFailureInfo(.init())).encoded()
            for count in 1...3 {
                try await run.worker.report(.failed, run.takeActivity(), failure)
                if count == 2 { try await run.answer("a", after: 2, cause: nil, with: "complete") }
            }
        },
    ]
}
