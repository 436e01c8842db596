import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRuntime

extension WorkflowClient {
    /// Starts a durable function of Python or TypeScript, or a workflow of a Temporal SDK.
    ///
    /// ```swift
    /// let run = try await cluster.start("ship", on: "shipping", "tea", 2, returning: String.self, id: "parcel 7")
    /// ```
    ///
    /// - Parameters:
    ///   - queue: the task queue of its app.
    ///   - arguments: its arguments, in order. A `Date` is sent as ISO 8601.
    ///   - output: the type of its result. Use an optional for a function that returns nothing.
    ///   - id: made up when empty. It runs once: a repetition gets the first run, and a start with another function or other arguments
    ///     fails with `ALREADY_EXISTS`. `options.idReuse` lets it run again.
    public func start<Output: Decodable & Sendable>(
        _ function: String, on queue: String, _ arguments: any Encodable & Sendable...,
        returning output: Output.Type = Output.self, id: String = "", options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> WorkflowHandle<Output> {
        var request = try startRequest(function, on: queue, id: id, options)
        if id.isEmpty { request.workflowID = request.requestID }
        let values: [Payload]
        do {
            values = try arguments.map { try JSON.encode($0) }
        } catch { throw .unreadable("the input of \(function): \(error)") }
        request.input = try await stored(json: values, "the input of \(function)", mayBeForeign: true).flatMap(\.list)
        let runsOnce = !id.isEmpty && options.idReuse == nil && !options.terminatesRunning
        if runsOnce {
            request.workflowIDReusePolicy = .rejectDuplicate
            request.header = request.header.setting(header: SDKName.seedHeader)
        }
        do throws(WorkflowCallError) { _ = try await send(request, kind: .write) } catch {
            guard error.isUsedID, runsOnce, let start = try await firstStart(of: id, as: function),
                start.run.taskQueue.isExactly(queue), let first = try await plainValues(in: start.input),
                (arguments as [any Encodable]).isSame(values, as: first)
            else { throw error }
        }
        return workflow(request.workflowID, returning: output)
    }

    /// A start through Temporal's API, without its input.
    func startRequest(_ type: String, on queue: String, id: String, _ options: StartOptions) throws(WorkflowCallError)
        -> Temporal.StartWorkflowExecutionRequest
    {
        let chosen = try RunOptions.make(options, for: self) ?? RunOptions()
        try requireNoNUL([type, queue, id, chosen.fairnessKey] + chosen.memo.keys + chosen.searchAttributes.keys)
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: namespaceName, workflowID: id, workflowType: .init(name: type),
            taskQueue: .init(name: queue, kind: .normal), identity: "raftoral",
            requestID: UUID().uuidString.lowercased())
        do throws(CommandRejection) { try request.set(chosen, runsIDsOnce: true) } catch {
            throw .invalid(error.description)
        }
        return request
    }

    func requireNoNUL(_ texts: [String]) throws(WorkflowCallError) {
        if texts.contains(where: \.hasNUL) { throw .invalid("a text of the request has a NUL character in it") }
    }
}
