import RaftoralBase
import RaftoralClusterClient
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRuntime
import RaftoralTransport

extension WorkflowClient {
    /// Sends a signal to the running workflow of an id. If there is none, it starts one that has the signal, in the same commit.
    ///
    /// ```swift
    /// let cart = try await cluster.start(Cart.self, customer, id: "cart of Ada", sending: Cart.add, item, signalID: click.id)
    /// ```
    ///
    /// - Parameters:
    ///   - input: counts only if the workflow starts, as do `options`.
    ///   - id: must not be empty. After its workflow has ended, the call fails with `ALREADY_EXISTS`, unless `options.idReuse`
    ///     lets the id run again.
    ///   - signalID: makes a repetition harmless, as the id of `send` does.
    public func start<W: Workflow, Value>(
        _ workflow: W.Type, _ input: W.Input, id: String, sending signal: WorkflowSignal<Value>, _ value: Value,
        signalID: String = "", options: StartOptions = StartOptions()
    ) async throws(WorkflowCallError) -> StartedWorkflow<W> {
        try requireExact(input, for: W.self, "the input")
        try requireExact(value, for: W.self, "the signal")
        try requireNoNUL([signal.name, signalID])
        var start = try startRequest(
            W.workflowType, on: SwiftStart.taskQueue, id: id, options.keyed(for: W.self, input))
        start.input = try await stored(input, "the input").list
        start.header = start.header.setting(header: SwiftStart.versionHeader, to: "\(W.version)")
        if !signalID.isEmpty {
            start.requestID = signalID
            start.header = start.header.setting(header: SDKName.chosenIDHeader)
        }
        let request = start.with(signal: signal.name, input: try await stored(value, "the signal's value").list)
        do throws(WorkflowCallError) {
            _ = try await send(request, kind: .write)
        } catch {
            guard error.isUsedID, try await firstPayload(of: .signal, signal.name, value, id: signalID, to: id) != nil
            else { throw error }
        }
        return self.workflow(workflow, id: id)
    }
}
