import RaftoralBase
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralAuditor
@testable import RaftoralSimulator

/// The tests change the records of a plan that passes, as a wrong server would have, and the auditor must object.
final class PredictionTests: XCTestCase {
    private var recorded = Auditor()
    private var runs: [Run] = []

    private func examination(_ count: Int, _ kind: SampleKind) throws -> Examination {
        let steps = (1...count).map { "\($0) \(50 * $0) sample \(kind)" }
        var options = SimulationOptions(seed: 1)
        let plan = try Plan("nodes 1 shards 1 archive false\n" + steps.joined(separator: "\n"))
        options.plan = plan
        return Examination(plan, options)
    }

    private func record(_ count: Int, _ kind: SampleKind) throws {
        let examination = try examination(count, kind)
        XCTAssertNil(examination.run().violation)
        recorded = examination.outside.auditor
        var histories: [String: Run] = [:]
        for call in recorded.traffic.all(Temporal.GetWorkflowExecutionHistoryRequest.self) {
            guard let run = call.request.execution, let page = call.response else { continue }
            histories[run.runID] = Run(
                workflowID: run.workflowID, runID: run.runID, events: Temporal.events(of: page.history))
        }
        runs = Array(histories.values)
        XCTAssertEqual(brokenRules(), [])
    }

    private func brokenRules(
        event change: (inout Temporal.HistoryEvent) -> Void = { _ in },
        call: (String, Traffic.Record) -> Void = { _, _ in }
    ) -> Set<Rule> {
        let auditor = Auditor()
        auditor.calm = recorded.calm
        for (tag, decision) in recorded.decisions { auditor.note(decision, tag: tag) }
        for (path, records) in recorded.traffic.records {
            for record in records {
                let copy = auditor.traffic.begin(path, record.request, at: record.sentAt)
                if let result = record.result { copy.end(result, at: record.answeredAt) }
                call(path, copy)
            }
        }
        let changed = runs.map { run in
            var events = run.events
            for place in events.indices { change(&events[place]) }
            return Run(workflowID: run.workflowID, runID: run.runID, events: events)
        }
        Predictions(auditor, Evidence(changed)).check()
        return Set(auditor.findings.map(\.rule))
    }

    private func assertBreaks(_ rule: Rule, line: UInt = #line, _ change: (inout Temporal.HistoryEvent) -> Void) {
        XCTAssert(brokenRules(event: change).contains(rule), line: line)
    }

    private func assertBreaks(_ rule: Rule, moving type: Temporal.EventType, seconds: Int64, line: UInt = #line) {
        assertBreaks(rule, line: line) { if $0.eventType == type { $0.eventTime?.seconds += seconds } }
    }

    private func assertBreaks<Request: MethodRequest>(
        _ rule: Rule, _: Request.Type, line: UInt = #line, _ change: (inout Request, inout Request.Answer) -> Void
    ) {
        let rules = brokenRules(call: { path, record in
            guard path == Request.methodPath, var request = try? Request(decoding: record.request),
                var response = record.response.flatMap({ try? Request.Answer(decoding: $0) })
            else { return }
            change(&request, &response)
            record.request = request.encoded()
            record.result = .success(response.encoded())
        })
        XCTAssert(rules.contains(rule), line: line)
    }

    func testWrongAttemptsAreFound() throws {
        try record(12, .attempts)
        assertBreaks(.timesAreKept, moving: .activityTaskTimedOut, seconds: -1)
        assertBreaks(.nothingIsLate, moving: .activityTaskTimedOut, seconds: 2)
        assertBreaks(.nothingIsLate, moving: .timerFired, seconds: 2)
        let changes: [(inout Temporal.RetryPolicy) -> Void] = [
            { $0.nonRetryableErrorTypes += ["", "invalid", "DeclinedToday"] }, { $0.maximumAttempts += 1 },
            { $0.initialInterval?.nanos += 1_000_000 },
        ]
        for change in changes {
            assertBreaks(.retriesFollowPolicy) {
                guard case .activityTaskScheduledEventAttributes(var activity) = $0.attributes,
                    var policy = activity.retryPolicy
                else { return }
                change(&policy)
                activity.retryPolicy = policy
                $0.attributes = .activityTaskScheduledEventAttributes(activity)
            }
        }
        assertBreaks(.fieldsAreKept, Temporal.PollActivityTaskQueueRequest.self) { $1.heartbeatDetails = [] }
        assertBreaks(.readsAreExact, Temporal.RecordActivityTaskHeartbeatRequest.self) { $1.cancelRequested.toggle() }
        assertBreaks(.readsAreExact, Temporal.DescribeWorkflowExecutionRequest.self) { $1.pendingActivities = [] }
        let rules = brokenRules(call: { path, record in
            if path.hasSuffix("History") { record.answeredAt += .seconds(2) }
        })
        XCTAssertEqual(rules, [.nothingIsLate])
    }

    func testWrongChainsAreFound() throws {
        try record(16, .chain)
        assertBreaks(.timesAreKept, moving: .workflowExecutionTimedOut, seconds: -1)
        assertBreaks(.fieldsAreKept, Temporal.StartWorkflowExecutionRequest.self) { start, _ in
            start.workflowRunTimeout = nil
        }
        assertBreaks(.fieldsAreKept, Temporal.PollWorkflowTaskQueueRequest.self) { $1.previousStartedEventID += 1 }
        for rule in [Rule.successorsInherit, .retriesFollowPolicy] {
            assertBreaks(rule) {
                guard case .workflowExecutionStartedEventAttributes(var start) = $0.attributes, start.attempt > 1 else {
                    return
                }
                if rule == .successorsInherit { start.header = [] } else { start.firstWorkflowTaskBackoff = nil }
                $0.attributes = .workflowExecutionStartedEventAttributes(start)
            }
        }
    }

    func testWrongChildrenAreFound() throws {
        try record(5, .family)
        assertBreaks(.readsAreExact, Temporal.DescribeWorkflowExecutionRequest.self) { $1.pendingChildren = [] }
        assertBreaks(.fieldsAreKept) {
            if $0.eventType == .startChildWorkflowExecutionInitiated { $0.userMetadata = [] }
        }
        assertBreaks(.resultsAreTrue) {
            guard case .workflowExecutionStartedEventAttributes(var start) = $0.attributes else { return }
            start.workflowType?.name = "other"
            $0.attributes = .workflowExecutionStartedEventAttributes(start)
        }
    }

    func testAResetThatReappliesTooMuchIsFound() throws {
        try record(5, .rewind)
        assertBreaks(.resetsFollowOptions, Temporal.ResetWorkflowExecutionRequest.self) { reset, _ in
            reset.resetReapplyType = .none
        }
    }

    func testClientsNoticeWrongResponses() throws {
        func assertBreaks<Request: MethodRequest>(
            _ rule: Rule, _ kind: SampleKind, _: Request.Type, line: UInt = #line,
            _ change: @escaping (inout Request.Answer) -> Void
        ) throws {
            let examination = try examination(4, kind)
            examination.outside.auditor.traffic.distortion = { path, bytes in
                guard path == Request.methodPath, var response = try? Request.Answer(decoding: bytes) else {
                    return bytes
                }
                change(&response)
                return response.encoded()
            }
            XCTAssertEqual(examination.run().violation?.invariant, rule.description, line: line)
        }
        try assertBreaks(.idsFollowPolicy, .reuse, Temporal.StartWorkflowExecutionRequest.self) { $0.started.toggle() }
        try assertBreaks(.listsFollowFilter, .reuse, Temporal.ListWorkflowExecutionsRequest.self) {
            $0.nextPageToken = []
        }
        try assertBreaks(.listsFollowFilter, .calendar, Temporal.CountWorkflowExecutionsRequest.self) { $0.count += 1 }
        try assertBreaks(.responsesFollowState, .dialogue, Temporal.QueryWorkflowRequest.self) { $0.queryResult = [] }
        try assertBreaks(.responsesFollowState, .dialogue, Temporal.PollWorkflowExecutionUpdateRequest.self) {
            $0.outcome = []
        }
        try assertBreaks(.readsAreExact, .chain, Temporal.GetWorkflowExecutionHistoryReverseRequest.self) {
            $0.history += $0.history
        }
    }

    func testARunWithoutAnAttributeMatchesNeitherAComparisonNorItsNegation() {
        let run = Temporal.WorkflowExecutionInfo(taskQueue: "work")
        let red = ListCondition.comparison(name: "Color", relation: "=", .text("red"), .text("red"))
        let queue = ListCondition.comparison(name: "TaskQueue", relation: "STARTS_WITH", .text("wo"), .text("wo"))
        XCTAssertEqual(
            [red, .not(red), .or(red, queue), .and(red, .not(queue))].map { $0.matches(run) }, [nil, nil, true, false])
    }
}
