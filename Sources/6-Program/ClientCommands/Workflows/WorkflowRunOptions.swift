import RaftoralArguments
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The options that `workflow start` and schedules share. A flag that is not given leaves its field as it is.
struct WorkflowRunOptions: ArgumentGroup {
    @Option(help: .duration("The time limit for all runs together."), transform: TimeSpan.precise)
    var executionTimeout: TimeSpan?
    @Option(help: .duration("The time limit for one run."), transform: TimeSpan.precise) var runTimeout: TimeSpan?
    @Option(help: .duration("The time limit for one workflow task."), transform: TimeSpan.precise)
    var taskTimeout: TimeSpan?
    @Option(help: "NAME=VALUE, with JSON or a plain string. May be repeated.", transform: NamedValue.argument)
    var memo: [NamedValue] = []
    @Option(help: "NAME=VALUE, with JSON or a plain string. May be repeated.", transform: NamedValue.argument)
    var searchAttribute: [NamedValue] = []
    @Include var retry: RetryOptions
    @Option(help: "A failure type that is not retried. May be repeated.") var nonRetryable: [String] = []
    @Include var order: PriorityOptions
    @Option(help: "A one-line description for the web UI.") var summary: String?
    @Option(help: "A longer description for the web UI.") var details: String?
    @Option(help: "Run only on this worker version: DEPLOYMENT.BUILD.", transform: WorkflowRunOptions.version)
    var pinnedVersion: Temporal.WorkerDeploymentVersion?

    /// The name of a deployment contains neither separator.
    private static func version(_ text: String) throws -> Temporal.WorkerDeploymentVersion {
        let parts = text.split(maxSplits: 1) { $0 == "." || $0 == ":" }
        guard parts.count == 2 else { throw UsageError("write DEPLOYMENT.BUILD, such as shop.v2") }
        return .init(buildID: String(parts[1]), deploymentName: String(parts[0]))
    }

    var isGiven: Bool {
        var request = Temporal.StartWorkflowExecutionRequest()
        apply(to: &request)
        return !request.encoded().isEmpty || order.isGiven || summary != nil || details != nil
    }

    func apply(to request: inout Temporal.StartWorkflowExecutionRequest) {
        if let executionTimeout { request.workflowExecutionTimeout = executionTimeout.duration }
        if let runTimeout { request.workflowRunTimeout = runTimeout.duration }
        if let taskTimeout { request.workflowTaskTimeout = taskTimeout.duration }
        request.priority = order.applied(to: request.priority)
        request.retryPolicy = retry.applied(to: request.retryPolicy)
        if !nonRetryable.isEmpty {
            request.retryPolicy = request.retryPolicy ?? Temporal.RetryPolicy()
            request.retryPolicy?.nonRetryableErrorTypes = nonRetryable
        }
        if let pinnedVersion {
            let pin = Temporal.VersioningOverride.PinnedOverride(behavior: .pinned, version: pinnedVersion)
            request.versioningOverride = Temporal.VersioningOverride(override: .pinned(pin)).encoded()
        }
        for entry in memo {
            request.memo = request.memo ?? Temporal.Memo()
            request.memo?.fields[entry.name] = entry.payload.encoded()
        }
        for entry in searchAttribute {
            request.searchAttributes = request.searchAttributes ?? Temporal.SearchAttributes()
            request.searchAttributes?.indexedFields[entry.name] = entry.payload
        }
        request.userMetadata = userMetadata(replacing: NumberedFields(request.userMetadata[...]))
    }

    /// Encodes `temporal.api.sdk.v1.UserMetadata`, which has no generated type because nodes never read it.
    private func userMetadata(replacing old: NumberedFields) -> [UInt8] {
        let fields: [(number: UInt64, text: String?)] = [(1, summary), (2, details)]
        var bytes: [UInt8] = []
        for (number, text) in fields where text != "" {
            let payload = text.map { Temporal.Payload.plain(text: $0).encoded() } ?? Array(old.bytes(number))
            if !payload.isEmpty { bytes.appendField(number, payload) }
        }
        return bytes
    }
}
