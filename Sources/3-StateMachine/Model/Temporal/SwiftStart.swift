import RaftoralBase
import RaftoralCoreMessages
import RaftoralCoreTemporalMessages

/// How a start through Temporal's API names a Swift workflow.
@usableFromInline package enum SwiftStart {
    @inlinable package static var taskQueue: String { "raftoral/functions" }
    /// The header by which such a start names a version, in a JSON string. Without it, the start gets the highest one.
    package static let versionHeader = "raftoral-version"
}

extension RunOptions {
    /// The fairness key of a Swift workflow.
    package static let fairnessKeyByteCountMax = 64

    fileprivate var priority: Temporal.Priority {
        get throws(CommandRejection) {
            guard priorityKey >= 0 else { throw .invalid("the priority key is negative: 1 is the most urgent one") }
            guard fairnessKey.utf8.count <= Self.fairnessKeyByteCountMax else {
                throw .invalid("the fairness key has more than \(Self.fairnessKeyByteCountMax) bytes")
            }
            guard fairnessWeight >= 0, fairnessWeight.isFinite else {
                throw .invalid("the fairness weight is no positive number")
            }
            return .init(priorityKey: priorityKey, fairnessKey: fairnessKey, fairnessWeight: fairnessWeight)
        }
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    /// - Parameter runsIDsOnce: the rule of this name, which clients always follow.
    package mutating func set(_ options: RunOptions, runsIDsOnce: Bool) throws(CommandRejection) {
        func limit(_ milliseconds: UInt64) -> Temporal.Duration? {
            .init(limit: Temporal.Duration(milliseconds: Int64(clamping: milliseconds)).milliseconds)
        }
        workflowExecutionTimeout = limit(options.timeoutMilliseconds)
        workflowRunTimeout = limit(options.runTimeoutMilliseconds)
        workflowStartDelay = limit(options.delayMilliseconds)
        switch options.idReuse {
        case .unspecified: workflowIDReusePolicy = runsIDsOnce ? .unspecified : .allowDuplicate
        case .allow where runsIDsOnce: workflowIDReusePolicy = .allowDuplicate
        case .allow: throw .invalid("id_reuse has the unknown value \(options.idReuse.rawValue)")
        case .unlessCompleted: workflowIDReusePolicy = .allowDuplicateFailedOnly
        case .reject: workflowIDReusePolicy = .rejectDuplicate
        case .unrecognized(let number): throw .invalid("id_reuse has the unknown value \(number)")
        }
        switch options.idConflict {
        case .fail: workflowIDConflictPolicy = runsIDsOnce ? .unspecified : .fail
        case .useExisting: workflowIDConflictPolicy = .useExisting
        case .terminateExisting: workflowIDConflictPolicy = .terminateExisting
        case .unrecognized(let number): throw .invalid("id_conflict has the unknown value \(number)")
        }
        if !options.memo.isEmpty { memo = .init(fields: options.memo.mapValues { Temporal.Payload($0).encoded() }) }
        if !options.searchAttributes.isEmpty {
            searchAttributes = .init(indexedFields: options.searchAttributes.mapValues { Temporal.Payload($0) })
        }
        priority = try options.priority.encoded()
    }

    package func with(signal: String, input signalInput: [UInt8]) -> Temporal.SignalWithStartWorkflowExecutionRequest {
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

extension Temporal.WorkflowExecutionStatus {
    /// The status in the terms of Swift workflows.
    public var workflowStatus: WorkflowStatus {
        switch self {
        case .completed, .continuedAsNew: .completed
        case .failed: .failed
        case .canceled: .cancelled
        case .terminated: .terminated
        case .timedOut: .timedOut
        default: .running
        }
    }
}
