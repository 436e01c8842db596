import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralSimulator
import RaftoralTemporalMessages
import RaftoralTransport

/// The tools that the drills of runs share.
protocol RunDrilling { var client: Exercise { get } }

extension RunDrilling {
    typealias RunRequest = Temporal.StartWorkflowExecutionRequest
    typealias RunState = Temporal.WorkflowExecutionStatus
    typealias RunCommand = Temporal.Command.Attributes

    var namespace: String { client.namespace }
    var draw: RandomOptions { RandomOptions(seed: client.random.next()) }
    /// The identity in the events that no caller has caused.
    var server: String { "history-service" }

    func started(_ id: String, _ amend: (inout RunRequest) -> Void = { _ in }) async throws -> DrilledRun {
        let run = DrilledRun(id, client)
        amend(&run.request)
        try await run.start()
        return run
    }

    func changed<Value>(_ value: Value, _ change: (inout Value) -> Void) -> Value {
        var copy = value
        change(&copy)
        return copy
    }

    func failure(_ type: String = "Passing") -> [UInt8] {
        Temporal.Failure(message: draw.word(), failureInfo: .applicationFailureInfo(.init(type: type))).encoded()
    }

    func json(_ text: String, type: String? = nil) -> Temporal.Payload {
        var payload = Temporal.Payload(metadata: ["encoding": Array("json/plain".utf8)], data: Array(text.utf8))
        payload.metadata["type"] = type.map { Array($0.utf8) }
        return payload
    }

    func timer(_ id: String, milliseconds: Int64) -> RunCommand {
        .startTimerCommandAttributes(.init(timerID: id, startToFireTimeout: .init(milliseconds: milliseconds)))
    }

    /// Sends a call that waits for a worker. The returned function awaits its answer, which is nil after the predicted refusal.
    func begin<Request: MethodRequest>(_ request: Request, refusal: GRPCCode? = nil)
        -> () async throws -> Request.Answer?
    {
        var result: Result<Request.Answer, GRPCStatus>?
        client.spawn { result = try await client.call(request, isPoll: true) { $0.code == refusal } }
        return {
            try await client.wait(for: "the answer to \(Request.methodPath)") { result != nil }
            let answer = try? result?.get()
            try client.expect("the success of \(Request.methodPath)", answer != nil, is: refusal == nil)
            return answer
        }
    }
}
