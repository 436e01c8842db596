import ArgumentParser
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The options of a new workflow. A flag that is not given leaves its field as it is.
struct WorkflowStartOptions: ParsableArguments {
    enum Reuse: String, Choice {
        case allowDuplicate = "allow-duplicate"
        case allowDuplicateFailedOnly = "allow-duplicate-failed-only"
        case rejectDuplicate = "reject-duplicate"

        var policy: Temporal.WorkflowIdReusePolicy {
            switch self {
            case .allowDuplicate: .allowDuplicate
            case .allowDuplicateFailedOnly: .allowDuplicateFailedOnly
            case .rejectDuplicate: .rejectDuplicate
            }
        }
    }

    enum Conflict: String, Choice {
        case fail
        case useExisting = "use-existing"
        case terminateExisting = "terminate-existing"

        var policy: Temporal.WorkflowIdConflictPolicy {
            switch self {
            case .fail: .fail
            case .useExisting: .useExisting
            case .terminateExisting: .terminateExisting
            }
        }
    }

    @Option(help: .duration("The time limit for all runs together."), transform: TimeSpan.precise)
    var executionTimeout: TimeSpan?
    @Option(help: .duration("The time limit for one run."), transform: TimeSpan.precise) var runTimeout: TimeSpan?
    @Option(help: .duration("The time limit for one workflow task."), transform: TimeSpan.precise)
    var taskTimeout: TimeSpan?
    @Option(help: .duration("Wait this long before the first task."), transform: TimeSpan.precise) var delay: TimeSpan?
    @Option(help: "Repeat the workflow on this cron expression.") var cron: String?
    @Option(help: "NAME=VALUE, with JSON or plain text. May be repeated.", transform: NamedValue.argument)
    var memo: [NamedValue] = []
    @Option(help: "NAME=VALUE, with JSON or plain text. May be repeated.", transform: NamedValue.argument)
    var searchAttribute: [NamedValue] = []
    @Option(help: "What to do if a workflow with this id has ended.") var idReuse: Reuse?
    @Option(help: "What to do if a workflow with this id is running.") var idConflict: Conflict?
    @OptionGroup var retry: RetryOptions
    @Option(help: "A failure type that is not retried. May be repeated.") var nonRetryable: [String] = []
    @OptionGroup var order: PriorityOptions
    @Option(help: "A one-line description for the web UI.") var summary: String?
    @Option(help: "A longer description for the web UI.") var details: String?
    @Option(help: "Run only on this worker version: DEPLOYMENT.BUILD.", transform: WorkflowStartOptions.version)
    var pinnedVersion: Temporal.WorkerDeploymentVersion?

    /// The name of a deployment contains neither separator.
    private static func version(_ text: String) throws -> Temporal.WorkerDeploymentVersion {
        let parts = text.split(maxSplits: 1) { $0 == "." || $0 == ":" }
        guard parts.count == 2 else { throw ValidationError("write DEPLOYMENT.BUILD, such as shop.v2") }
        return .init(buildID: String(parts[1]), deploymentName: String(parts[0]))
    }

    var isGiven: Bool {
        var request = Temporal.StartWorkflowExecutionRequest()
        apply(to: &request)
        return !request.encoded().isEmpty
    }

    func apply(to request: inout Temporal.StartWorkflowExecutionRequest) {
        if let executionTimeout { request.workflowExecutionTimeout = executionTimeout.duration }
        if let runTimeout { request.workflowRunTimeout = runTimeout.duration }
        if let taskTimeout { request.workflowTaskTimeout = taskTimeout.duration }
        if let delay { request.workflowStartDelay = delay.duration }
        if let cron { request.cronSchedule = cron }
        if let idReuse { request.workflowIDReusePolicy = idReuse.policy }
        if let idConflict { request.workflowIDConflictPolicy = idConflict.policy }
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

extension Temporal.StartWorkflowExecutionRequest {
    /// Repeats the start that a run's first event records. Payloads are copied as bytes, so they may be encrypted.
    init?(like event: Temporal.HistoryEvent) {
        guard case .workflowExecutionStartedEventAttributes(let start)? = event.attributes else { return nil }
        self.init(
            workflowType: start.workflowType, taskQueue: start.taskQueue, input: start.input,
            workflowExecutionTimeout: start.workflowExecutionTimeout, workflowRunTimeout: start.workflowRunTimeout,
            workflowTaskTimeout: start.workflowTaskTimeout, retryPolicy: start.retryPolicy,
            cronSchedule: start.cronSchedule, header: start.header, userMetadata: event.userMetadata,
            priority: start.priority, versioningOverride: start.versioningOverride)
        if !start.memo.isEmpty { memo = try? Temporal.Memo(decoding: start.memo) }
        // The attributes that the cluster and the SDKs set describe the old run, such as the schedule that started it.
        let all = (try? Temporal.SearchAttributes(decoding: start.searchAttributes))?.indexedFields ?? [:]
        let custom = all.filter { isCustomAttribute($0.key) }
        if !custom.isEmpty { searchAttributes = .init(indexedFields: custom) }
    }

    func with(signal: String, input signalInput: [UInt8]) -> Temporal.SignalWithStartWorkflowExecutionRequest {
        .init(
            namespace: namespace, workflowID: workflowID, workflowType: workflowType, taskQueue: taskQueue,
            input: input,
            workflowExecutionTimeout: workflowExecutionTimeout, workflowRunTimeout: workflowRunTimeout,
            workflowTaskTimeout: workflowTaskTimeout, identity: identity, requestID: requestID,
            workflowIDReusePolicy: workflowIDReusePolicy, signalName: signal, signalInput: signalInput,
            retryPolicy: retryPolicy, cronSchedule: cronSchedule, memo: memo, searchAttributes: searchAttributes,
            header: header, workflowStartDelay: workflowStartDelay, workflowIDConflictPolicy: workflowIDConflictPolicy,
            userMetadata: userMetadata, priority: priority, versioningOverride: versioningOverride)
    }
}

func isCustomAttribute(_ name: String) -> Bool {
    !name.hasPrefix("Temporal") && name != "BuildIds" && name != "BinaryChecksums"
}
