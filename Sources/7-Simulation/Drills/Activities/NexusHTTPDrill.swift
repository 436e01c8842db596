import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The server behind an endpoint with a URL gives each kind of response.
struct NexusHTTPDrill {
    private let client: Exercise
    private let bench: ActivityBench
    private let server: NexusReceiver

    init(_ client: Exercise) {
        self.client = client
        bench = ActivityBench(client)
        server = NexusReceiver(client, name: "nexus-handler")
    }

    func play() async throws {
        let unlisted = Temporal.EndpointSpec(
            name: "unlisted", target: .init(variant: .external(.init(url: "https://\(server.host)"))))
        try await client.expectRefusal(of: Temporal.CreateNexusEndpointRequest(spec: unlisted), with: .invalidArgument)
        let handler = try await DrilledEndpoint(bench, target: .external(.init(url: server.origin + "/api")))
        try await answerAtOnce(handler)
        try await answerLater(handler)
        try await handler.delete()
    }

    private func start(at handler: DrilledEndpoint, _ responses: OutsideResponse...) async throws -> (
        DrilledOperation, NexusReceiver.Request
    ) {
        let operation = try await DrilledOperation(at: handler) {
            $0.input = bench.json("[1]").encoded()
            server.responses["/api/bank/\($0.operation)"] = responses
        }
        let fields = [
            "nexus-request-id": operation.requestID, "ticket": operation.id, "content-type": "application/json",
            "operation-timeout": "500000ms",
        ]
        let request = try await server.expect("/api/bank/\(operation.id)", number: responses.count, fields)
        try client.expect("the input", request.body, is: "[1]")
        try client.require(request.query.contains("callback=http"), "a start has the query \(request.query)")
        return (operation, request)
    }

    private func answerAtOnce(_ handler: DrilledEndpoint) async throws {
        let result = OutsideResponse(
            status: 200, fields: [("content-type", "application/json")], body: Array("42".utf8))
        try await start(at: handler, .init(status: client.pick(302, 429, 503)), result).0.expectEnd(
            .completed, bench.json("42").encoded())
        for status: Temporal.NexusOperationExecutionStatus in [.failed, .canceled] {
            let response = OutsideResponse(
                status: 424, fields: [("nexus-operation-state", "\(status)")], body: Array(#"{"message":"no"}"#.utf8))
            try client.expect(
                "the message", await start(at: handler, response).0.expectEnd(status).failure?.message, is: "no")
        }
        for (status, type) in [(401, "UNAUTHENTICATED"), (403, "UNAUTHORIZED"), (404, "NOT_FOUND")] {
            let failure = try await start(at: handler, .init(status: status)).0.expectEnd(.failed).failure
            try client.expect(
                "the error for \(status)", failure?.failureInfo, is: .nexusHandlerFailureInfo(.init(type: type)))
        }
    }

    private func answerLater(_ handler: DrilledEndpoint) async throws {
        let link = bench.link()
        let response = OutsideResponse(
            status: 201, fields: [("nexus-link", "<\(link.nexus.url)>; type=\"\(link.nexus.type)\"")],
            body: Array(#"{"token":"job","state":"running"}"#.utf8))
        let (operation, request) = try await start(at: handler, response)
        try await operation.expectStart(token: "job", links: [link.encoded])
        let path = "/api/bank/\(operation.id)/cancel"
        server.responses[path] = [.init(status: 404), .init(status: 202)]
        try await operation.cancel()
        try await server.expect(path, number: 2, ["nexus-operation-token": "job", "ticket": operation.id])
        try await client.wait(for: "the cancellation") {
            try await operation.pending().cancellationInfo?.state == .succeeded
        }
        if !operation.isStandalone { _ = try await bench.news(of: operation.id) }
        // Nodes serve no HTTP in plans, so a workflow's callback shows that the token is valid.
        let header = ["temporal-callback-token": request.header["nexus-callback-temporal-callback-token"] ?? ""]
        try await bench.start("handler", callbacks: [.init(nexus: .init(url: "temporal://system", header: header))])
        try await client.terminate("handler")
        try await operation.expectEnd(.failed)
    }
}
