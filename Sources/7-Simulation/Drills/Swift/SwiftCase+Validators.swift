import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralRuntime
import RaftoralSimulator
import RaftoralTemporalMessages

extension SwiftCase {
    static let ofValidators: [SwiftCase] = [
        code("validator", .strict) { context, run in
            var last = 0
            for _ in 1...2 {
                try await context.answer(double) {
                    last = $0
                    return 2 * $0
                } validator: {
                    if $0 <= last { throw Declined() }
                }
                run.allowRestart()
            }
        } calls: { run in
            try await run.expectRejection(of: 0)
            try run.check("that a text is rejected", await run.update(#""x""#).failure.isEmpty, is: false)
            try run.check("the answer", await run.update(5).result, is: json(10))
            try await run.expectRejection(of: 4)
        } afterRestart: { run in
            try await run.expectRejection(of: 3)
            try run.check("the repeated answer", await run.update(5).result, is: json(10))
            try run.check("the last answer", await run.update(6).result, is: json(12))
        },
        code("stricterValidator", .strict, effects: "debit1") { context, run in
            try await context.answer(double) {
                _ = try await context.step("debit", run.body("debit"))
                try await run.awaitRestart(context)
                return 2 * $0
            } validator: { _ in
                if run.hasNewCode { throw Declined() }
            }
        } calls: { run in
            try await run.awaitPending("double")
            let input = Temporal.Input(name: "double", args: json(5).list)
            try await run.client.send(
                Temporal.UpdateWorkflowExecutionRequest(
                    namespace: run.namespace, workflowExecution: .init(workflowID: run.id),
                    waitPolicy: .init(lifecycleStage: .accepted),
                    request: .init(meta: .init(updateID: "5"), input: input.encoded())))
        } afterRestart: { run in
            try run.check("the answer", await run.update(5).result, is: json(10))
        },
        code("earlyUpdate") { context, run in
            try await context.sleep(for: .milliseconds(500))
            try await run.expect("false") {
                try await context.answer(double, within: .seconds(1)) {
                    2 * $0
                } validator: { _ in
                    if !run.hasNewCode { throw Declined() }
                }
            }
        } calls: { run in
            try run.check("the rejection", await run.update(1).result, is: Declined.payload)
        },
    ]
}

extension SwiftHandle {
    fileprivate func expectRejection(of value: Int) async throws {
        try await awaitPending("double")
        let before = try await describe().checkpoints
        try check(
            "the rejection", await update(value), is: .init(result: SwiftCase.Declined.payload, failure: "declined 7"))
        try check("the history after a rejection", await describe().checkpoints, is: before)
    }
}
