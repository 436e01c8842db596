import RaftoralBase
import RaftoralCoreMessages

// Workflows that outlast the limits of one run.
extension WorkflowContext {
    // Replays depend on these two, so no release may change them. They keep a run below its limits of signals and updates, too.
    private static let suggestedCheckpointCount: UInt32 = 2_000
    private static let suggestedByteCount = 4 << 20

    /// True once the run has 2,000 checkpoints or has received 4 MiB of values. A replay gets the same answers.
    public var shouldContinueAsNew: Bool {
        guard let execution = ownExecution else { return false }
        return execution.calls.count >= Self.suggestedCheckpointCount
            || execution.deliveredByteCount >= Self.suggestedByteCount
    }

    /// As `TypedWorkflowContext.continueAsNew(_:)`, for workflows that are functions.
    @concurrent
    public func continueAsNew(input: some Encodable & Sendable) async throws -> Never {
        try await continueAsNew(workflowType, version: version, input)
    }

    fileprivate func continueAsNew(_ type: String, version: UInt32, _ input: some Sendable, key: String = "")
        async throws -> Never
    {
        let execution = try enter(.step("continue as new"))
        let payload = try stored(input, as: "the next run's input")
        await execution.continueAsNew(NextRun(type: type, version: version, input: payload, runKey: key))
        throw CancellationError()
    }
}

extension TypedWorkflowContext {
    /// Ends this run, and starts the workflow again with `input` and an empty history.
    ///
    /// The next run gets the signals and updates that this one has not received. Handles and parents follow it.
    /// Open steps and activities of other tasks end first. Then those tasks are cancelled, with the children that they await.
    /// While a saga is open, the call stalls the run.
    @concurrent
    public func continueAsNew(_ input: W.Input) async throws -> Never {
        try await continueAsNew(W.workflowType, version: version, input, key: W.runKey.text(for: input))
    }

    /// As `continueAsNew(_:)`, with another type or version of the workflow.
    @concurrent
    public func continueAsNew<Next: Workflow>(as workflow: Next.Type, _ input: Next.Input) async throws -> Never
    where Next.Output == W.Output {
        try await continueAsNew(Next.workflowType, version: Next.version, input, key: Next.runKey.text(for: input))
    }
}
