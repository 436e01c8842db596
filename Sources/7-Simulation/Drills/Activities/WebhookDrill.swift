import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Predicts what webhooks carry, which responses end their retries, and which ones an operator's call sends again.
struct WebhookDrill {
    private let client: Exercise
    private let bench: ActivityBench
    private let server: NexusReceiver

    init(_ client: Exercise) {
        self.client = client
        bench = ActivityBench(client)
        server = NexusReceiver(client, name: "webhook-receiver")
    }

    func play() async throws {
        var start = client.startRequest("unlisted")
        start.completionCallbacks = [.init(nexus: .init(url: "https://\(server.host)/unlisted"))]
        try await client.expectRefusal(of: start, with: .invalidArgument)
        try await reportEnds()
        try await reportUpdates()
        try await resend()
        try await retry()
    }

    private func callback(_ name: String, at other: NexusReceiver? = nil) -> Temporal.Callback {
        .init(nexus: .init(url: "\((other ?? server).origin)/\(name)?id=7", header: ["ticket": name]))
    }

    private func expect(
        _ name: String, _ state: String, type: String = "application/json", body: String = "\"message\""
    ) async throws {
        let request = try await server.expect(
            "/" + name, ["ticket": name, "nexus-operation-state": state, "content-type": type])
        let fits = state == "succeeded" ? request.body == body : request.body.contains(body)
        try client.require(fits && request.query.hasSuffix("id=7"), "webhook \(name) is \(request)")
    }

    /// Waits until no attempt is under way.
    private func settled(_ id: String) async throws -> [Temporal.CallbackInfo] {
        var found: [Temporal.CallbackInfo] = []
        try await client.wait(for: "the attempts of \(id)") {
            found = try await client.describe(id)?.callbacks ?? []
            return found.allSatisfy { $0.state != .scheduled }
        }
        return found
    }

    private func reportEnds() async throws {
        var start = client.startRequest("overdue")
        start.workflowRunTimeout = .init(milliseconds: 100)
        start.completionCallbacks = [callback("overdue")]
        try await client.send(start)
        let result = Temporal.Payloads(payloads: [bench.json("1"), bench.json("2")]).encoded()
        let ends: [(Temporal.Command.Attributes, state: String, body: String)] = [
            (.completeWorkflowExecutionCommandAttributes(.init(result: result)), "succeeded", "1"),
            (
                .failWorkflowExecutionCommandAttributes(.init(failure: bench.failure(message: "declined"))), "failed",
                "declined"
            ),
            (.cancelWorkflowExecutionCommandAttributes(.init()), "canceled", "message"),
        ]
        for (command, state, body) in ends {
            try await bench.start(state, callbacks: [callback(state)])
            if client.pick(true, false) {
                try await bench.decide(state, [.continueAsNewWorkflowExecutionCommandAttributes(.init())])
            }
            try await bench.decide(state, [command])
            try await expect(state, state, body: body)
        }
        var activity = ActivityForecast("job", type: "work", number: 1).start(in: client.namespace)
        activity.completionCallbacks = [callback("job")]
        try await client.send(activity)
        try await client.complete(bench.worker.activityTask(from: "queue-1"), with: "bytes")
        try await expect("job", "succeeded", type: "application/octet-stream", body: "bytes")
        try await expect("overdue", "failed")
    }

    /// Each update calls back alone. One that is open at the end of its run fails.
    private func reportUpdates() async throws {
        try await bench.start("updated", callbacks: [callback("updated")])
        try await bench.decide("updated", [])
        let outcomes: [(String, Temporal.Outcome.Value?)] = [
            ("open", nil), ("done", .success(Temporal.payloads(text: "new"))),
            ("broken", .failure(bench.failure(message: "declined"))),
        ]
        for (id, outcome) in outcomes {
            let request = Temporal.Request(
                meta: .init(updateID: id), input: Temporal.Input(name: "set").encoded(), requestID: id,
                completionCallbacks: [callback(id)])
            let update = Temporal.UpdateWorkflowExecutionRequest(
                namespace: client.namespace, workflowExecution: .init(workflowID: "updated"),
                waitPolicy: .init(lifecycleStage: .accepted), request: request)
            client.spawn { try await client.send(update) }
            let task = try await bench.worker.workflowTask(from: "updated")
            var bodies = [
                (
                    "Acceptance",
                    Temporal.Acceptance(acceptedRequestMessageID: "\(id)/request", acceptedRequest: request.encoded())
                        .encoded()
                )
            ]
            if let outcome {
                bodies.append(
                    (
                        "Response",
                        Temporal.Response(meta: request.meta, outcome: Temporal.Outcome(value: outcome).encoded())
                            .encoded()
                    ))
            }
            let messages = bodies.map { type, body in
                Temporal.Message(
                    id: "\(id)/\(type)", protocolInstanceID: id,
                    body: .init(typeUrl: "type.googleapis.com/temporal.api.update.v1.\(type)", value: body))
            }
            try await bench.worker.complete(task) { $0.messages = messages }
        }
        try await expect("done", "succeeded", type: "application/octet-stream", body: "new")
        try await expect("broken", "failed", body: "declined")
        let found = try await settled("updated")
        try client.expect(
            "the callbacks of updates", found.map(\.state), is: [.standby, .standby, .succeeded, .succeeded])
        try client.expect(
            "the trigger", found.last?.trigger?.variant,
            is: .updateWorkflowExecutionCompleted(.init(updateID: "broken")))
        try await bench.decide("updated", [.continueAsNewWorkflowExecutionCommandAttributes(.init())], wakes: true)
        try await expect("open", "failed")
        try client.expect(
            "the callbacks of the next run", await settled("updated").map(\.callback), is: [callback("updated")])
        try await client.terminate("updated")
        try await expect("updated", "failed")
    }

    private func retry() async throws {
        var cases: [(response: OutsideResponse, state: Temporal.CallbackState, seconds: Int64)] = [
            (.init(status: 204), .succeeded, 0),
            (.init(status: 503, fields: [("nexus-request-retryable", "false")]), .failed, 0),
            (.init(status: 400, fields: [("nexus-request-retryable", "true")]), .backingOff, 1),
            (.init(status: 429, fields: [("retry-after", "90")]), .backingOff, 90),
            (.init(status: 503, fields: [("retry-after", "9000")]), .backingOff, 3_600),
        ]
        for status in [400, 409, 501] { cases.append((.init(status: status), .failed, 0)) }
        for status in [300, 401, 403, 404, 408, 500] { cases.append((.init(status: status), .backingOff, 1)) }
        cases.shuffle(using: &client.random)
        for index in cases.indices { server.responses["/\(index)"] = [cases[index].response] }
        try await bench.start("retried", callbacks: cases.indices.map { callback("\($0)") })
        let begin = try await client.describe("retried")?.workflowExecutionInfo?.startTime
        try await client.terminate("retried")
        let found = try await settled("retried")
        try client.expect("the callbacks", found.count, is: cases.count)
        for (index, (response, state, seconds)) in cases.enumerated() {
            let (end, failure) = (found[index].lastAttemptCompleteTime ?? .init(), found[index].lastAttemptFailure)
            let predicted = Temporal.CallbackInfo(
                callback: callback("\(index)"), trigger: .init(variant: .workflowClosed(.init())),
                registrationTime: begin, state: state, attempt: 1,
                lastAttemptCompleteTime: end, lastAttemptFailure: failure,
                nextAttemptScheduleTime: seconds == 0 ? nil : bench.time(end, plus: seconds), requestID: "start-retried"
            )
            try client.expect("the callback after \(response)", found[index], is: predicted)
            try client.expect("the success of \(response)", failure.isEmpty, is: state == .succeeded)
        }
        try await client.sleep(milliseconds: 1_000)
        for index in cases.indices { try await server.expect("/\(index)", number: cases[index].seconds == 1 ? 2 : 1) }
        let states: [Temporal.CallbackState] = cases.map { $0.seconds == 1 ? .succeeded : $0.state }
        try client.expect("the retried callbacks", await settled("retried").map(\.state), is: states)
    }

    /// Two runs have a callback to each of two servers, which refuse all of them.
    private func resend() async throws {
        let other = NexusReceiver(client, name: "other-receiver")
        var runID = ""
        for id in ["a", "b"] {
            for receiver in [server, other] {
                receiver.responses["/" + id] = Array(repeating: .init(status: 400), count: 9)
            }
            runID = try await bench.start(
                id, callbacks: [callback(id), callback(id, at: other), callback("delivered")])
            try await client.terminate(id)
            _ = try await settled(id)
        }
        // The callbacks that each call changes: 0 and 1 are those of the first run.
        let calls: [(ResendCallbacksRequest, [Int])] = [
            (.init(origin: other.origin), [1, 3]), (.init(workflowID: "a"), [0, 1]),
            (.init(run: runID, origin: server.origin), [2]),
            (.init(origin: server.origin, dismisses: true), [0, 2]), (.init(workflowID: "b", dismisses: true), [3]),
            (.init(workflowID: "b"), [2, 3]), (.init(dismisses: true), [1, 2, 3]),
        ]
        var counts = [1, 1, 1, 1]
        for (var request, changed) in calls {
            request.namespace = client.namespace
            var count: UInt64 = 0
            try await client.wait(for: "the last page of a resend") {
                let page = try await client.send(request)
                count += page.count
                request.pageToken = page.nextPageToken
                return page.nextPageToken.isEmpty
            }
            try client.expect("the count of \(request)", count, is: UInt64(changed.count))
            for index in changed where !request.dismisses { counts[index] += 1 }
            var found: [Int] = []
            for id in ["a", "b"] {
                try client.expect(
                    "the attempts since the last resend", await settled(id).map(\.attempt), is: [1, 1, 1])
                for receiver in [server, other] { found.append(receiver.requests["/" + id]?.count ?? 0) }
            }
            try client.expect("the requests after \(request)", found, is: counts)
        }
        try await server.expect("/delivered", number: 2)
        try await client.expectRefusal(
            of: ResendCallbacksRequest(namespace: client.namespace, workflowID: "a", run: runID), with: .notFound)
    }
}
