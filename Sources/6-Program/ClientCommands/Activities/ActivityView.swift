import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A standalone activity as commands print it. A list has no attempt, no payloads and no failures.
struct ActivityView: Encodable {
    var activityID, runID, type, taskQueue, status: String
    var startedMilliseconds, endedMilliseconds: Int64
    var wait: WaitView?
    var attempt: Int32?
    var worker, lastFailure, failure: String?
    var input: [Value]?
    var result: Value?

    /// A payload: as it is if it is JSON, and else in words.
    struct Value: Encodable {
        let payload: Payload

        func encode(to encoder: any Encoder) throws {
            if let json = EmbeddedJSON(payload) { return try json.encode(to: encoder) }
            try payloadText(payload).encode(to: encoder)
        }

        static func list(_ encoded: [UInt8]) -> [Value] {
            ((try? Temporal.Payloads(decoding: encoded))?.payloads ?? []).map { Value(payload: Payload($0)) }
        }
    }

    init(_ info: Temporal.ActivityExecutionListInfo, _ waits: Waits) {
        (activityID, runID, type) = (info.activityID, info.runID, info.activityType?.name ?? "")
        (taskQueue, status, wait) = (info.taskQueue, "\(info.status)", waits[info.runID].map(WaitView.init))
        (startedMilliseconds, endedMilliseconds) = (
            info.scheduleTime?.milliseconds ?? 0, info.closeTime?.milliseconds ?? 0
        )
    }

    fileprivate init(_ answer: Temporal.DescribeActivityExecutionResponse, _ waits: Waits) {
        func message(_ failure: [UInt8]) -> String { (try? Temporal.Failure(decoding: failure))?.message ?? "" }
        let info = answer.info ?? .init()
        self.init(
            .init(
                activityID: info.activityID, runID: info.runID, activityType: info.activityType,
                scheduleTime: info.scheduleTime, closeTime: info.closeTime, status: info.status,
                taskQueue: info.taskQueue),
            waits)
        (attempt, input) = (info.attempt, Value.list(answer.input))
        if !info.lastWorkerIdentity.isEmpty { worker = info.lastWorkerIdentity }
        switch answer.outcome?.value {
        case .result(let payloads): result = Value.list(payloads).first
        case .failure(let bytes): failure = message(bytes)
        case nil: if !info.lastFailure.isEmpty { lastFailure = message(info.lastFailure) }
        }
    }

    var lines: [String] {
        let optional: [String?] = [
            lastFailure.map { "last failure \($0)" },
            "input " + (input ?? []).map { payloadText($0.payload) }.joined(separator: ", "),
            result.map { "result \(payloadText($0.payload))" }, failure.map { "failure \($0)" },
        ]
        let attempt = "attempt \(attempt ?? 0)" + (worker.map { ", worker \($0)" } ?? "")
        return ["\(activityID), run \(runID): \(type) on \(taskQueue)", "status \(status), \(attempt)"]
            + (wait?.lines ?? []) + optional.compactMap { $0 }
    }
}

extension ClusterClient {
    func activity(_ id: String, run: String, in scope: NamespaceOption) async throws(ClientFailure) -> ActivityView {
        let answer = try await call(
            Temporal.DescribeActivityExecutionRequest(
                namespace: scope.name, activityID: id, runID: run, includeInput: true, includeOutcome: true,
                includeLastFailure: true))
        return ActivityView(
            answer, await waits(ofRuns: answer.outcome == nil ? [answer.runID] : [], in: scope.namespace))
    }

    /// Waits as long as it takes, or as --timeout says.
    func printResult(ofActivity id: String, run: String, in scope: NamespaceOption) async throws(ClientFailure) {
        let deadline = options.givenTimeout.map { environment.clock.now + .seconds($0) } ?? .max
        // A later run of the id must not take the place of this one between two polls.
        let runID = run.isEmpty ? try await activity(id, run: "", in: scope).runID : run
        let poll = Temporal.PollActivityExecutionRequest(namespace: scope.name, activityID: id, runID: runID)
        while try await call(poll).outcome == nil {
            guard environment.clock.now < deadline else {
                throw ClientFailure("\(id) has not ended within \(options.timeout) s. It continues.", .unavailable)
            }
        }
        let view = try await activity(id, run: runID, in: scope)
        if options.output == .json {
            Console.json(view)
        } else if let result = view.result {
            Console.data(Array(payloadText(result.payload).utf8))
        }
        if let failure = view.failure {
            throw ClientFailure(lines: ["\(id): \(view.status)\(failure.isEmpty ? "" : ": \(failure)")"])
        }
    }
}
