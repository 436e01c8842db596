import RaftoralArguments
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension WorkflowCommands {
    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show a workflow, its steps, and why it waits or has failed.")

        private static let abandonedAttribute = "RaftoralAbandonedSteps"
        private static let skippedAttribute = "RaftoralSkippedOperations"
        /// The entries of a timeline that `workflow describe` shows: the open ones, and the last ones.
        private static let describedEntryCountMax: UInt32 = 50

        @Include var target: RunTarget
        @Include var options: ClientOptions

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.describe(target.run, of: target.id, in: target.namespace, isWhole: true)
            let summary = answer.summary
            let waits = await client.waits(of: [summary], in: target.namespace, isWhole: true)
            let failure = await client.failures(of: [summary], in: target.namespace).values.first
            // Some roles may not ask for these details, and the rest is useful without them.
            let run = Temporal.WorkflowExecution(workflowID: target.id, runID: summary.runUUID)
            let details = run.runID.isEmpty ? nil : try? await client.details(of: run, in: target.scope)
            let activities = (details?.pendingActivities ?? []).map(PendingActivityView.init)
            let calls =
                (details?.pendingNexusOperations ?? []).map { CallView($0) }
                + (details?.callbacks ?? []).map { CallView($0) }
            // The checkpoints of a Swift run have its idempotency keys, too.
            let request = GetTimelineRequest(
                namespace: target.namespace, workflowID: target.id, runUUID: run.runID,
                pageSize: Self.describedEntryCountMax, onlyLatest: true)
            let timeline = summary.isSwift ? nil : try? await client.timeline(request)
            guard options.output == .table else {
                var view = WorkflowView(answer, SummaryView(summary, waits[summary], failure), activities, calls)
                view.timeline = timeline?.entries.map(TimelineEntryView.init)
                return Console.json(view)
            }
            showState(answer, waits)
            if let details { showOptions(details) }
            showValues(answer, isFunction: timeline != nil)
            if summary.status.isEnded { showOutcome(answer, failure) }
            if let failure, !failure.query.isEmpty || failure.isOutcome && failure.dismissal.isEmpty,
                failure.resetRunID.isEmpty
            {
                if failure.isOutcome { Console.show("  This failure is an outcome, so nobody has to act.") }
                if let advice = await advice(onFailureOf: run, client) { Console.show("  → \(advice)") }
                for line in failure.adviceToPause(in: target.scope.name) { Console.show("  → \(line)") }
            }
            section(CallView.header, calls.map(\.row))
            if summary.isSwift { return showSteps(answer, at: waits.nowMilliseconds) }
            section(PendingActivityView.header, activities.map(\.row))
            if let timeline { return show(timeline) }
            section(
                ["EVENT", "PENDING", "NAME", "ATTEMPT"],
                answer.checkpoints.filter { activities.isEmpty || $0.kind != "activity" }.map {
                    ["\($0.position)", $0.kind, $0.key, "\($0.attempt)"]
                })
        }

        private func show(_ timeline: GetTimelineResponse) {
            Console.out("")
            TimelineTable.show(timeline)
            guard timeline.entries.count < timeline.entryCount else { return }
            Console.show("All \(timeline.entryCount) entries: \(target.command("history"))")
        }

        private func showState(_ answer: DescribeWorkflowResponse, _ waits: Waits) {
            let summary = answer.summary
            let title = RunTitle(workflowID: summary.workflowID, type: summary.type)
            let name = title.isOrdinary ? "\(summary.workflowID), run" : "run"
            Console.show("\(name) \(summary.names): \(summary.title)")
            let queue = summary.taskQueue.isEmpty ? "" : ", task queue \(summary.taskQueue)"
            let place = summary.isSwift ? ", owner \(summary.ownerNodeID.ownerTitle), epoch \(summary.epoch)" : queue
            Console.show("status \(waits.status(of: summary))\(place)")
            if answer.isExported { Console.show("in cold storage") }
            if !summary.stalled.isEmpty { Console.show("stalled: \(summary.stalled)") }
            let end =
                summary.status.isEnded ? ", took \(age(summary.startedMilliseconds, summary.endedMilliseconds))" : ""
            Console.show("started \(age(summary.startedMilliseconds, waits.nowMilliseconds)) ago\(end)")
            if let wait = waits[summary] {
                for line in waits.lines(of: wait, in: target.scope.name) { Console.show(line) }
                if let advice = advice(wait, summary) { Console.show("  → \(advice)") }
            }
            if let names = answer.searchAttributes[Self.abandonedAttribute] {
                Console.show("cancelled, and may have acted: step \(readableText(names))")
                Console.show("  → Find out whether it has, settle it, and run: \(target.command("dismiss"))")
            }
            if let names = answer.searchAttributes[Self.skippedAttribute] {
                Console.show("skipped after a cancellation: \(readableText(names))")
                Console.show("  → If that was a clean-up, do it by hand. Then run: \(target.command("dismiss"))")
            }
            if let trace = answer.trace { Console.show("trace \(trace.traceID), started by span \(trace.parentID)") }
        }

        /// The command that goes with the cluster's remedy.
        private func advice(_ wait: RunWait, _ run: WorkflowSummary) -> String? {
            func command(_ words: String, _ flag: String) -> String {
                "\(shellCommand(words, in: target.scope.name))\(typedConnectionFlags()) \(flag)=\(target.id.shellQuoted)"
            }
            if wait.reason == .stepInDoubt { return command("step list", "--workflow") }
            if wait.reason == .stepPaused {
                let words = "step retry --step=\(wait.activityID.shellQuoted)\(typedConnectionFlags())"
                return shellCommand(words, in: target.scope.name, about: target.id)
            }
            guard !run.isSwift else { return nil }
            if wait.reason == .activityFails { return "To pause it: \(command("activity pause", "--workflow"))" }
            guard wait.reason == .noWorker else { return nil }
            if !wait.activityID.isEmpty {
                return "To use another queue: \(command("activity update", "--workflow")) --task-queue QUEUE"
            }
            // With only its start and its first task in the history, the run has no step that a new start would repeat.
            guard run.checkpointCount <= 2 else { return nil }
            return
                "To use another queue: \(command("workflow start", "--like")) --id-conflict terminate-existing --task-queue QUEUE"
        }

        private func showOptions(_ details: Temporal.DescribeWorkflowExecutionResponse) {
            let (config, info) = (details.executionConfig, details.workflowExecutionInfo)
            let parent = info?.parentExecution.map { RunTitle(workflowID: $0.workflowID) }
            let root = info?.rootExecution.map { RunTitle(workflowID: $0.workflowID) }
            let facts: [(label: String, text: String?)] = [
                ("parent", parent?.text), ("within", parent?.isOrdinary == false ? root?.text : nil),
                ("reset to run", details.workflowExtendedInfo?.resetRunID),
                ("execution timeout", config?.workflowExecutionTimeout?.limitText),
                ("run timeout", config?.workflowRunTimeout?.limitText),
            ]
            for (label, text) in facts { if let text, !text.isEmpty { Console.show("\(label) \(text)") } }
        }

        private func showValues(_ answer: DescribeWorkflowResponse, isFunction: Bool) {
            let attributes = answer.searchAttributes.filter {
                isCustomAttribute($0.key) && $0.key != Self.abandonedAttribute && $0.key != Self.skippedAttribute
            }
            for (label, values) in [("memo", answer.memo), ("search attributes", attributes)] where !values.isEmpty {
                let entries = values.map { "\($0.key)=\(readableText($0.value))" }
                Console.show("\(label) \(entries.sorted().joined(separator: ", "))")
            }
            let title = RunTitle(workflowID: answer.summary.workflowID, type: answer.summary.type)
            guard !title.isBatch else { return }
            // The first argument of a call is the name of its method.
            let input =
                isFunction
                ? ValueText.arguments(
                    answer.arguments.flatMap(\.list), droppingFirst: title.object == nil ? 0 : 1, isWhole: true)
                : answer.arguments.map(readableText).joined(separator: ", ")
            Console.show("input \(input.isEmpty ? "-" : input)")
        }

        private func showOutcome(_ answer: DescribeWorkflowResponse, _ failure: RunFailure?) {
            Console.show(
                answer.failure.isEmpty
                    ? "result \(answer.result.map(readableText) ?? "-")" : "failure \(answer.failure)"
            )
            guard let failure else { return }
            if !failure.step.isEmpty { Console.show("  \(failure.summary)") }
            if !failure.dismissal.isEmpty { Console.show("dismissed: \(failure.dismissal)") }
        }

        /// Nil: the node cannot tell now, or the caller's role may not ask.
        private func advice(onFailureOf run: Temporal.WorkflowExecution, _ client: ClusterClient) async -> String? {
            let request = PlanRepairRequest(namespace: target.namespace, workflowID: target.id, run: run.runID)
            let start = shellCommand("workflow start" + typedConnectionFlags(), in: target.scope.name)
            return (try? await client.call(request))?.advice?.sentence([
                "repair": target.command("repair"), "dismiss": target.command("dismiss"),
                "settle": target.command("dismiss"),
                "copy": "\(start) --like=\(target.id.shellQuoted) --id-reuse allow-duplicate-failed-only",
            ])
        }

        private func showSteps(_ answer: DescribeWorkflowResponse, at nowMilliseconds: Int64) {
            if !answer.nextIdempotencyKey.isEmpty {
                Console.show("idempotency key of the first step without a result: \(answer.nextIdempotencyKey)")
            }
            for step in answer.openSteps where step.retryMilliseconds > 0 {
                Console.show(
                    "the step at position \(step.position) makes its next attempt in "
                        + age(nowMilliseconds, step.retryMilliseconds))
            }
            section(
                ["POSITION", "KIND", "KEY", "EPOCH", "ATTEMPT", "LOG INDEX", "IDEMPOTENCY KEY", "VALUE"],
                (answer.checkpoints + answer.openSteps).map {
                    [
                        "\($0.position)", $0.kind, $0.id.isEmpty ? $0.key : "\($0.key) [\($0.id)]", "\($0.epoch)",
                        "\($0.attempt)", "\($0.logIndex)",
                        $0.idempotencyKey.isEmpty ? "-" : $0.idempotencyKey,
                        $0.failure.isEmpty ? $0.value.map(readableText) ?? "-" : "✗ \($0.failure)",
                    ]
                })
        }

        private func section(_ header: [String], _ rows: [[String]]) {
            guard !rows.isEmpty else { return }
            Console.out("")
            Console.table(header, rows)
        }
    }
}

struct PendingActivityView: Encodable {
    var activityID, type, state, taskQueue: String
    var attempt, maximumAttempts: Int32
    var startToCloseTimeout, lastFailure: String?

    fileprivate static let header = ["ACTIVITY", "TYPE", "STATE", "QUEUE", "ATTEMPT", "TIMEOUT", "LAST FAILURE"]

    fileprivate init(_ info: Temporal.PendingActivityInfo) {
        (activityID, type, state) = (info.activityID, info.activityType?.name ?? "", "\(info.state)")
        (attempt, maximumAttempts) = (info.attempt, info.maximumAttempts)
        taskQueue = info.activityOptions?.taskQueue?.name ?? ""
        startToCloseTimeout = info.activityOptions?.startToCloseTimeout?.limitText
        lastFailure = MessageJSON.failureText(info.lastFailure)
    }

    fileprivate var row: [String] {
        let attempts = maximumAttempts > 0 ? "\(attempt) of \(maximumAttempts)" : "\(attempt)"
        return [
            activityID, type, state, taskQueue, attempts, startToCloseTimeout ?? "-",
            shortened(lastFailure ?? "", byteCountMax: 240),
        ]
    }
}

/// A pending Nexus operation, or a callback.
struct CallView: Encodable {
    var kind, target, state: String
    var attempt: Int32
    var lastFailure: String?

    fileprivate static let header = ["CALL", "TARGET", "STATE", "ATTEMPT", "LAST FAILURE"]

    fileprivate init(_ info: Temporal.PendingNexusOperationInfo) {
        (kind, target) = ("Nexus operation", "\(info.endpoint)/\(info.service)/\(info.operation)")
        (state, attempt, lastFailure) = (
            "\(info.state)", info.attempt, MessageJSON.failureText(info.lastAttemptFailure)
        )
    }

    fileprivate init(_ info: Temporal.CallbackInfo) {
        (kind, target) = ("callback", info.callback?.nexus?.url ?? "")
        (state, attempt, lastFailure) = (
            "\(info.state)", info.attempt, MessageJSON.failureText(info.lastAttemptFailure)
        )
    }

    fileprivate var row: [String] {
        [kind, target, state, "\(attempt)", shortened(lastFailure ?? "", byteCountMax: 240)]
    }
}

extension Temporal.Duration {
    /// Nil for 0, which means no limit.
    fileprivate var limitText: String? { milliseconds > 0 ? TimeSpan(milliseconds: milliseconds).description : nil }
}

private func readableText(_ payload: Payload) -> String { readableJSON(ArraySlice(payloadText(payload).utf8)) }
