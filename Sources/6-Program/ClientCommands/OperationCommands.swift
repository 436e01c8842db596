import FoundationEssentials
import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral operation …`, by the calls of Temporal's API.
package struct OperationCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "operation", summary: "Manage standalone Nexus operations.",
        subcommands: [Describe.self, List.self, Cancel.self, Terminate.self, Delete.self])

    struct Target: ArgumentGroup {
        @Argument(help: "The operation's id.") var id: String
        @Option("--run --run-id", help: "The run's id. Default: the newest run.") var runID: String = ""
        @Include var scope: NamespaceOption
    }

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show an operation, and why it waits.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let answer = try await client.call(
                Temporal.DescribeNexusOperationExecutionRequest(
                    namespace: target.scope.name, operationID: target.id, runID: target.runID, includeOutcome: true))
            let open = answer.outcome == nil ? [answer.runID] : []
            let view = OperationView(answer, await client.waits(ofRuns: open, in: target.scope.namespace))
            guard options.output == .table else { return Console.json(view) }
            for line in view.lines { Console.show(line) }
        }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(
            name: "list", summary: "List operations: the open ones first, newest first.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option("--query -q", help: "A filter, such as \"Endpoint = 'payments'\".") var query: String = ""
        @Option(help: "The maximum number of operations, up to 1000.") var limit: Int32 = 100

        func validate() throws {
            guard (1...1_000).contains(limit) else { throw UsageError("--limit must be from 1 to 1000.") }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let page = try await client.call(
                Temporal.ListNexusOperationExecutionsRequest(namespace: scope.name, pageSize: limit, query: query))
            await client.warnOfUnknownNames(in: query, of: .operations, scope.name)
            let open = page.operations.filter { $0.closeTime == nil }.map(\.runID)
            let waits = await client.waits(ofRuns: open, in: scope.namespace)
            let views = page.operations.map { OperationView($0, waits) }
            client.list("operations", views, ["ID", "ENDPOINT", "OPERATION", "STATUS", "AGE", "WAITS FOR"]) {
                [
                    $0.operationID, $0.endpoint, "\($0.service)/\($0.operation)", $0.status,
                    age($0.startedMilliseconds, waits.nowMilliseconds), waits[$0.runID].map(waits.text) ?? "",
                ]
            }
        }
    }

    struct Cancel: ClientCommand {
        static let info = CommandInfo(
            name: "cancel", summary: "Ask the handler of an operation to cancel it.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option(help: "The reason, which is stored with the operation.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.RequestCancelNexusOperationExecutionRequest(
                namespace: target.scope.name, operationID: target.id, runID: target.runID, requestID: UUID().uuidString,
                reason: reason)
            try await client.write(request)
            client.report(["operationID": target.id], "operation \(target.id) is asked to end")
        }
    }

    struct Terminate: ClientCommand {
        static let info = CommandInfo(
            name: "terminate", summary: "End an operation at once. Its handler continues.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option(help: "The reason, which is stored with the operation.") var reason: String = ""

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.TerminateNexusOperationExecutionRequest(
                namespace: target.scope.name, operationID: target.id, runID: target.runID, identity: "raftoral",
                requestID: UUID().uuidString, reason: reason)
            try await client.write(request)
            client.report(["operationID": target.id], "operation \(target.id) is terminated")
        }
    }

    struct Delete: ClientCommand {
        static let info = CommandInfo(
            name: "delete", summary: "Terminate an operation unless it has ended, and remove it.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.DeleteNexusOperationExecutionRequest(
                namespace: target.scope.name, operationID: target.id, runID: target.runID)
            try await client.write(request)
            client.report(["operationID": target.id], "operation \(target.id) is deleted")
        }
    }
}

/// An operation as commands print it. A list has no attempt and no outcome.
private struct OperationView: Encodable {
    var operationID, runID, endpoint, service, operation, status: String
    var startedMilliseconds: Int64
    var wait: WaitView?
    var attempt: Int32?
    var result: ActivityView.Value?
    var failure: String?

    init(_ info: Temporal.NexusOperationExecutionListInfo, _ waits: Waits) {
        (operationID, runID, status) = (info.operationID, info.runID, "\(info.status)")
        (endpoint, service, operation) = (info.endpoint, info.service, info.operation)
        (startedMilliseconds, wait) = (info.scheduleTime?.milliseconds ?? 0, waits[info.runID].map(WaitView.init))
    }

    init(_ answer: Temporal.DescribeNexusOperationExecutionResponse, _ waits: Waits) {
        let info = answer.info ?? .init()
        self.init(
            .init(
                operationID: info.operationID, runID: info.runID, endpoint: info.endpoint, service: info.service,
                operation: info.operation, scheduleTime: info.scheduleTime, status: info.status), waits)
        attempt = info.attempt
        switch answer.outcome {
        case .result(let bytes):
            result = .init(payload: .init((try? Temporal.Payload(decoding: bytes)) ?? .init()))
        case .failure(let bytes): failure = (try? Temporal.Failure(decoding: bytes))?.message ?? ""
        case nil: break
        }
    }

    var lines: [String] {
        let outcome = [result.map { "result \(payloadText($0.payload))" }, failure.map { "failure \($0)" }]
        return [
            "\(operationID), run \(runID): \(service)/\(operation) at \(endpoint)",
            "status \(status), attempt \(attempt ?? 0)",
        ] + (wait?.lines ?? []) + outcome.compactMap { $0 }
    }
}
