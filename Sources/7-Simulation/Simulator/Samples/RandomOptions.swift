import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Draws the options of samples. No two fields get the same value, so a server that mixes them up is found out.
/// With any random options, a sample ends or becomes idle within seconds, without any further call.
package final class RandomOptions {
    /// No rate or version of the plan applies to the activities on this queue.
    static let queue = "samples"

    private var random: SeededRandom

    package init(seed: UInt64) { random = SeededRandom(seed: seed) }

    package func chance(_ percent: Int) -> Bool { random.chance(perMille: 10 * percent) }
    package func number(_ range: ClosedRange<Int>) -> Int { random.draw(range) }
    func one<Value>(of values: [Value]) -> Value { values[number(0...values.count - 1)] }
    package func word() -> String { String(random.next() >> 40, radix: 36) }
    package func payloads() -> [UInt8] { Temporal.payloads(text: word()) }
    func type() -> Temporal.WorkflowType { .init(name: Predictions.samplePrefix + one(of: ["", "A", "B"])) }

    package func span(_ milliseconds: ClosedRange<Int>, percent: Int = 100) -> Temporal.Duration? {
        chance(percent) ? .init(milliseconds: Int64(number(milliseconds))) : nil
    }

    private func json(_ text: String, type: String? = nil) -> Temporal.Payload {
        var payload = Temporal.Payload(metadata: ["encoding": Array("json/plain".utf8)], data: Array(text.utf8))
        payload.metadata["type"] = type.map { Array($0.utf8) }
        return payload
    }

    /// A header has the encoding of a memo.
    package func header() -> [UInt8] { Temporal.Memo(fields: ["trace": json("\"\(word())\"").encoded()]).encoded() }
    /// User metadata with only a summary have the encoding of one payload in a list.
    package func userMetadata() -> [UInt8] { payloads() }
    package func links() -> [[UInt8]] {
        [Temporal.Link(variant: .workflow(.init(namespace: "other", workflowID: word(), runID: word()))).encoded()]
    }
    func priority() -> [UInt8] {
        Temporal.Priority(priorityKey: one(of: [0, 0, 1, 2]), fairnessKey: chance(20) ? word() : "").encoded()
    }

    package func memo(removes: Bool = false) -> Temporal.Memo {
        var memo = Temporal.Memo()
        for _ in 0..<2 {
            memo.fields[one(of: ["x", "y", "z"])] = json(removes && chance(30) ? "null" : "\"\(word())\"").encoded()
        }
        return memo
    }

    package func attributes(removes: Bool = false) -> Temporal.SearchAttributes {
        let all = [
            ("Color", "Keyword", "\"\(one(of: ["red", "redder", "Red", "blue"]))\""),
            ("Amount", "Int", "\(number(-3...12))"),
            ("Ratio", "Double", "\(number(-2...11)).5"), ("Urgent", "Bool", "\(chance(50))"),
        ]
        var attributes = Temporal.SearchAttributes()
        for (name, type, value) in all.shuffled(using: &random).prefix(3) {
            attributes.indexedFields[name] = json(removes && chance(30) ? "null" : value, type: type)
        }
        return attributes
    }

    func policy(mayBeEndless: Bool) -> Temporal.RetryPolicy {
        let attempts: Int32 = one(of: [mayBeEndless ? 0 : 3, 1, 2, 3, 4])
        let first = span(attempts == 0 ? 300...500 : 20...400, percent: 88)
        let shortest = Int(first?.milliseconds ?? 1_000)
        return .init(
            initialInterval: first, backoffCoefficient: one(of: [0, 1, 1.5, first == nil ? 1 : 3]),
            maximumInterval: span(shortest...3 * shortest, percent: 50), maximumAttempts: attempts,
            nonRetryableErrorTypes: [
                "Declined", "TemporalTimeout:StartToClose", "TemporalTimeout:Heartbeat", "Invalid",
            ].filter { _ in chance(35) })
    }

    func failure() -> [UInt8] {
        let application = Temporal.ApplicationFailureInfo(
            type: one(of: ["", "Declined", "DeclinedToday", "Invalid", "invalid"]), nonRetryable: chance(8),
            details: payloads(),
            nextRetryDelay: span(100...900, percent: 20))
        let rare: [Temporal.Failure.FailureInfo?] = [
            nil, .canceledFailureInfo([]), .serverFailureInfo(.init(nonRetryable: chance(50))),
        ]
        return Temporal.Failure(
            message: word(), stackTrace: word(), cause: Temporal.Failure(message: word()).encoded(),
            failureInfo: chance(90) ? .applicationFailureInfo(application) : one(of: rare)
        ).encoded()
    }

    /// Only its orders end such a run, and no other run follows it.
    package func start(_ id: String, tag: String, orders: String) -> Temporal.StartWorkflowExecutionRequest {
        .init(
            namespace: defaultNamespace, workflowID: id, workflowType: type(),
            taskQueue: .init(name: WorkflowCode.queue),
            input: Temporal.payloads(text: "\(tag) \(orders)"), workflowTaskTimeout: span(2_500...4_000, percent: 90),
            identity: word(),
            requestID: tag, memo: chance(80) ? memo() : nil, searchAttributes: chance(80) ? attributes() : nil,
            header: header(),
            userMetadata: userMetadata(), priority: priority(), links: links())
    }

    /// A start with timeouts, retries or a cron schedule.
    func chain(_ id: String, tag: String) -> Temporal.StartWorkflowExecutionRequest {
        let ending = one(of: ["fail", "fail", "fail", "idle", "idle", "continue", "continue", "complete"])
        var start = start(id, tag: tag, orders: (chance(30) ? "sample notes," : "") + ending)
        if chance(20) { start.cronSchedule = "@every \(number(1...2))s" }
        start.workflowExecutionTimeout = span(800...4_500, percent: start.cronSchedule.isEmpty ? 40 : 100)
        let isBounded = start.workflowExecutionTimeout != nil
        start.workflowRunTimeout = span(400...2_000, percent: ending == "idle" && !isBounded ? 100 : 50)
        if chance(70) { start.retryPolicy = policy(mayBeEndless: isBounded) }
        return start
    }

    func activity(id: String) -> Temporal.ScheduleActivityTaskCommandAttributes {
        let isPolled = chance(90)
        let whole = span(300...4_000, percent: 40)
        return .init(
            activityID: id, activityType: .init(name: Predictions.samplePrefix),
            taskQueue: .init(name: isPolled ? Self.queue : Predictions.unpolledQueue), header: header(),
            input: payloads(),
            scheduleToCloseTimeout: whole,
            scheduleToStartTimeout: span(300...2_500, percent: !isPolled && whole == nil ? 100 : 30),
            startToCloseTimeout: span(500...2_500, percent: whole == nil ? 100 : 70),
            heartbeatTimeout: span(300...1_500, percent: 50),
            retryPolicy: chance(93)
                ? policy(mayBeEndless: whole != nil) : whole == nil ? .init(maximumAttempts: 2) : nil,
            requestEagerExecution: isPolled && chance(25), priority: chance(40) ? priority() : nil)
    }
}
