import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// What each run of a chain inherits, and when it is due: after a retry, by cron, and after continue-as-new.
struct RunChainDrill: RunDrilling {
    let client: Exercise

    /// Waits 100, 300 and 500 s.
    private var policy: Temporal.RetryPolicy {
        .init(
            initialInterval: .init(seconds: 100), backoffCoefficient: 3, maximumInterval: .init(seconds: 500),
            maximumAttempts: 4, nonRetryableErrorTypes: ["Final"])
    }

    func play() async throws {
        try await followCron(
            policy,
            [.unspecified, .inProgress, .inProgress, .inProgress, .maximumAttemptsReached, .nonRetryableFailure])
        try await followCron(nil, [.unspecified, .retryPolicyNotSet, .unspecified])
        try await checkCalendars()
        try await continueAsNew()
        try await timeOut()
    }

    /// - Parameter ends: the retry state of each run. Without one, the run completes.
    private func followCron(_ policy: Temporal.RetryPolicy?, _ ends: [Temporal.RetryState]) async throws {
        var run = DrilledRun("cron-\(ends.count)", client)
        (run.request.cronSchedule, run.request.retryPolicy) = ("7 * * * *", policy)
        let hourly: (Int64) -> Int64 = { time in nextMinute(after: time, [7], period: 60) { _ in true } }
        try await run.signalWithStart()
        try await run.checkStart(due: hourly)
        let first = run.request
        var (attempt, result) = (Int32(1), [UInt8]())
        for state in ends {
            try await run.signalWithStart()
            if attempt == 1 { try await run.upsert() }
            let signal = try await run.signal()
            let failure = state == .unspecified ? [] : failure(state == .nonRetryableFailure ? "Final" : "Finally")
            if failure.isEmpty {
                result = try await run.end(as: .completed)
            } else {
                try await run.work([.failWorkflowExecutionCommandAttributes(.init(failure: failure))])
            }
            let next = try await run.successor()
            try await run.check(
                failure.isEmpty
                    ? .workflowExecutionCompleted(
                        result: result, workflowTaskCompletedEventID: run.completedID, newExecutionRunID: next.runID)
                    : .workflowExecutionFailed(
                        failure: failure, retryState: state, workflowTaskCompletedEventID: run.completedID,
                        newExecutionRunID: next.runID))
            // A client that does not announce `follows-next-run-id` follows only this kind of event.
            let page = try await client.send(changed(run.historyRequest) { $0.historyEventFilterType = .closeEvent })
            try client.expect(
                "the close event", Temporal.events(of: page.history).map(\.attributes),
                is: [.workflowExecutionContinuedAsNew(newExecutionRunID: next.runID)])
            try await client.send(signal)
            attempt = state == .inProgress ? attempt + 1 : 1
            (next.request.memo, next.request.searchAttributes) = (first.memo, first.searchAttributes)
            let delay: Int64 = [0, 100_000, 300_000, 500_000][Int(attempt) - 1]
            try await next.checkStart(due: { delay == 0 ? hourly($0) : $0 + delay }) {
                ($0.continuedExecutionRunID, $0.attempt) = (run.runID, attempt)
                ($0.continuedFailure, $0.lastCompletionResult) = (failure, result)
                if state == .inProgress { $0.initiator = .retry }
            }
            run = next
        }
        try await run.cancel()
        let status: RunState = policy == nil ? .completed : .failed
        let value = try await run.end(as: status)
        run.note(
            policy == nil
                ? .workflowExecutionCompleted(result: value, workflowTaskCompletedEventID: run.completedID)
                : .workflowExecutionFailed(
                    failure: value, retryState: .cancelRequested, workflowTaskCompletedEventID: run.completedID))
        try await run.checkAll(status)
    }

    /// The first time that is one of these minutes within its period, on a day that matches.
    private func nextMinute(
        after time: Int64, _ minutes: [Int64], period: Int64 = 1_440, _ matches: (CivilDate) -> Bool
    ) -> Int64 {
        let now = time / 60_000
        for start in stride(from: now - now % period, to: now + 800 * period, by: Int(period))
        where matches(CivilDate(dayNumber: start / 1_440)) {
            if let minute = minutes.first(where: { start + $0 > now }) { return (start + minute) * 60_000 }
        }
        return 0
    }

    private func checkCalendars() async throws {
        let (day, month, weekday) = (draw.number(1...28), draw.number(1...12), draw.number(0...6))
        let cases: [(String, [Int64], (CivilDate) -> Bool)] = [
            ("5 3 \(day) \(month) *", [185], { $0.day == day && $0.month == month }),
            ("10-50/20 2 * * \(weekday)", [130, 150, 170], { $0.weekday == weekday }),
            ("0 1,23 \(day) * \(weekday)", [60, 1_380], { $0.day == day || $0.weekday == weekday }),
            ("59 23 * MAR FRI", [1_439], { $0.month == 3 && $0.weekday == 5 }),
            ("@weekly", [0], { $0.weekday == 0 }), ("@monthly", [0], { $0.day == 1 }),
            ("CRON_TZ=\(CalendarModel.Zone.east.rawValue) 0 9 * * *", [210], { _ in true }),
        ]
        for (index, (text, minutes, matches)) in cases.enumerated() {
            let run = try await started("calendar-\(index)") { $0.cronSchedule = text }
            try await run.checkStart(due: { nextMinute(after: $0, minutes, matches) })
        }
        try await started("interval") { $0.cronSchedule = "@every 1h2m3s" }.checkStart(due: { $0 + 3_723_000 })
    }

    /// The first command sets every option. The second sets none, and keeps only the type, the queue and the timeouts.
    private func continueAsNew() async throws {
        var run = try await started("continued")
        var due = try await run.checkStart()
        let other = DrilledRun("other", client).request
        let full = Temporal.ContinueAsNewWorkflowExecutionCommandAttributes(
            workflowType: other.workflowType, taskQueue: other.taskQueue, input: other.input,
            workflowRunTimeout: other.workflowRunTimeout, workflowTaskTimeout: other.workflowTaskTimeout,
            backoffStartInterval: draw.span(50_000...60_000), retryPolicy: policy, header: other.header,
            memo: other.memo,
            searchAttributes: other.searchAttributes, cronSchedule: "@daily")
        for asked in [full, .init()] {
            try await run.work([.continueAsNewWorkflowExecutionCommandAttributes(asked)])
            let next = try await run.successor()
            next.request = changed(next.request) {
                ($0.workflowType, $0.taskQueue) = (other.workflowType, other.taskQueue)
                ($0.workflowRunTimeout, $0.workflowTaskTimeout) = (other.workflowRunTimeout, other.workflowTaskTimeout)
                ($0.input, $0.header, $0.retryPolicy) = (asked.input, asked.header, asked.retryPolicy)
                ($0.memo, $0.searchAttributes, $0.cronSchedule) = (
                    asked.memo, asked.searchAttributes, asked.cronSchedule
                )
            }
            run.note(
                .workflowExecutionContinuedAsNew(
                    newExecutionRunID: next.runID, workflowType: other.workflowType, taskQueue: other.taskQueue,
                    input: asked.input, workflowRunTimeout: other.workflowRunTimeout,
                    workflowTaskTimeout: other.workflowTaskTimeout,
                    workflowTaskCompletedEventID: run.completedID, backoffStartInterval: asked.backoffStartInterval,
                    header: asked.header, memo: asked.memo?.encoded() ?? [],
                    searchAttributes: asked.searchAttributes?.encoded() ?? []))
            try await run.checkAll(.continuedAsNew)
            let backoff: Int64 = asked.backoffStartInterval?.milliseconds ?? 0
            due = try await next.checkStart(due: { max($0 + backoff, min($0, due) + 1_000) }) {
                ($0.continuedExecutionRunID, $0.initiator) = (run.runID, .workflow)
            }
            try await next.signalWithStart()
            run = next
        }
        try await run.terminate()
        try await run.checkAll(.terminated)
    }

    /// A run's timeout is retried, unless the chain would end before the next attempt.
    private func timeOut() async throws {
        for seconds: Int64 in [99, 150] {
            let run = try await started("timeout-\(seconds)") {
                ($0.workflowRunTimeout, $0.workflowTaskTimeout) = (.init(milliseconds: 50), .init(milliseconds: 50))
                ($0.retryPolicy, $0.workflowExecutionTimeout) = (policy, .init(seconds: seconds))
            }
            let next = seconds > 100 ? try await run.successor().runID : ""
            run.note(
                .workflowExecutionTimedOut(retryState: next.isEmpty ? .timeout : .inProgress, newExecutionRunID: next))
            try await run.checkAll(.timedOut)
        }
    }
}
