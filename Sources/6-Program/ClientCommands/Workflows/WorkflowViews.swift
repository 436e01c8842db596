import FoundationEssentials
import RaftoralBase
import RaftoralMessages
import RaftoralModel

// What the workflow commands print as JSON. Values of workflows stand there twice: as text, and with the suffix JSON as they are.

struct ResultView: Encodable {
    var workflowID: String
    var runID: String?
    var runUUID: String?
    var status: String
    var result: String?
    var resultJSON: EmbeddedJSON?
    var failure: String?

    init(_ answer: GetWorkflowResultResponse, workflow: String, run: RunNames?) {
        workflowID = workflow
        runID = run?.id.description
        runUUID = run?.uuid
        status = "\(answer.status)"
        result = answer.result.map(payloadText)
        resultJSON = EmbeddedJSON(answer.result)
        failure = answer.failure.isEmpty ? nil : answer.failure
    }
}

struct ListView: Encodable {
    var workflows: [SummaryView]
    var nextPage: String
}

struct SummaryView: Encodable {
    var workflowID: String
    var runID: String
    var runUUID: String
    var taskQueue: String?
    var type: String
    var title: String?
    var version: UInt32
    var status: String
    var ownerNodeID: UInt64
    /// The key of the Swift worker that owns the run.
    var ownerWorker: String?
    var epoch: UInt64
    var startedMilliseconds: Int64
    var endedMilliseconds: Int64
    var checkpointCount: UInt32
    var stalled: String
    var wait: WaitView?
    var failure: String?

    init(_ summary: WorkflowSummary, _ wait: RunWait?, _ failure: RunFailure?) {
        self.failure = failure?.summary
        self.wait = wait.map(WaitView.init)
        workflowID = summary.workflowID
        runID = summary.runID.description
        runUUID = summary.runUUID
        taskQueue = summary.taskQueue.isEmpty ? nil : summary.taskQueue
        type = summary.type
        title = summary.runTitle.isEmpty ? nil : summary.runTitle
        version = summary.version
        status = "\(summary.status)"
        ownerNodeID = summary.ownerNodeID.isNode ? summary.ownerNodeID.rawValue : 0
        ownerWorker = summary.ownerNodeID.isWorker ? summary.ownerNodeID.ownerName : nil
        epoch = summary.epoch.rawValue
        startedMilliseconds = summary.startedMilliseconds
        endedMilliseconds = summary.endedMilliseconds
        checkpointCount = summary.checkpointCount
        stalled = summary.stalled
    }
}

struct WorkflowView: Encodable {
    struct Checkpoint: Encodable {
        var position: UInt32
        var kind: String
        var key: String
        var value: String?
        var valueJSON: EmbeddedJSON?
        var failure: String
        var epoch: UInt64
        var attempt: UInt32
        var logIndex: UInt64
        var isPending: Bool
        var idempotencyKey: String?
        var id: String?
        var marks: String?
        var durationMilliseconds: Int64?
        var retryMilliseconds: Int64?
    }

    var summary: SummaryView
    var input: String?
    var inputJSON: EmbeddedJSON?
    var arguments: [String]
    var argumentsJSON: [EmbeddedJSON?]
    var nextIdempotencyKey: String?
    var result: String?
    var resultJSON: EmbeddedJSON?
    var failure: String
    var traceparent: String?
    var tracestate: String?
    var cancelLogIndex: UInt64
    var cancelReason: String
    var checkpoints: [Checkpoint]
    var openSteps: [Checkpoint]?
    var namesCalls: Bool?
    var followsContract: Bool?
    var storesAttempts: Bool?
    var scheduledMilliseconds: Int64?
    /// `RunObjects` in Base64, for replays. Only a call and a run that has made one need it.
    var objects: String?
    var isRepaired: Bool?
    var pendingActivities: [PendingActivityView]
    var calls: [CallView]
    var timeline: [TimelineEntryView]?
    var memo, searchAttributes: [String: ActivityView.Value]

    init(
        _ answer: DescribeWorkflowResponse, _ summary: SummaryView, _ activities: [PendingActivityView],
        _ calls: [CallView]
    ) {
        self.summary = summary
        pendingActivities = activities
        self.calls = calls
        memo = answer.memo.mapValues { ActivityView.Value(payload: $0) }
        searchAttributes = answer.searchAttributes.mapValues { ActivityView.Value(payload: $0) }
        input = answer.input.map(payloadText)
        inputJSON = EmbeddedJSON(answer.input)
        arguments = answer.arguments.map(payloadText)
        argumentsJSON = answer.arguments.map { EmbeddedJSON($0) }
        nextIdempotencyKey = answer.nextIdempotencyKey.isEmpty ? nil : answer.nextIdempotencyKey
        result = answer.result.map(payloadText)
        resultJSON = EmbeddedJSON(answer.result)
        failure = answer.failure
        traceparent = answer.trace?.traceparent
        tracestate = answer.trace?.tracestate
        cancelLogIndex = answer.cancelLogIndex.rawValue
        cancelReason = answer.cancelReason
        checkpoints = answer.checkpoints.map(Checkpoint.init)
        openSteps = answer.openSteps.isEmpty ? nil : answer.openSteps.map(Checkpoint.init)
        namesCalls = answer.namesCalls ? true : nil
        followsContract = answer.followsContract ? true : nil
        storesAttempts = answer.storesAttempts ? true : nil
        scheduledMilliseconds = answer.scheduledMilliseconds == 0 ? nil : answer.scheduledMilliseconds
        objects = answer.objects.flatMap {
            $0 == RunObjects(keys: $0.keys, origin: $0.origin) ? nil : Data($0.encoded()).base64EncodedString()
        }
        isRepaired = answer.isRepaired ? true : nil
    }
}

extension WorkflowView.Checkpoint {
    fileprivate init(_ call: CheckpointSummary) {
        self.init(
            position: call.position, kind: call.kind, key: call.key, value: call.value.map(payloadText),
            valueJSON: EmbeddedJSON(call.value), failure: call.failure, epoch: call.epoch.rawValue,
            attempt: call.attempt,
            logIndex: call.logIndex.rawValue, isPending: call.isPending,
            idempotencyKey: call.idempotencyKey.isEmpty ? nil : call.idempotencyKey,
            id: call.id.isEmpty ? nil : call.id,
            marks: call.marks.isEmpty ? nil : call.marks,
            durationMilliseconds: call.durationMilliseconds == 0 ? nil : call.durationMilliseconds,
            retryMilliseconds: call.retryMilliseconds == 0 ? nil : call.retryMilliseconds)
    }
}

extension DescribeWorkflowResponse {
    /// The input of a run without arguments is empty.
    var arguments: [Payload] {
        guard let input, !input.data.isEmpty || !furtherArguments.isEmpty else { return [] }
        return [input] + furtherArguments + (objects?.arguments ?? [])
    }
}

extension WorkflowSummary {
    /// Only Swift workflows have an owner, a version and epochs.
    var isSwift: Bool { ownerNodeID != .none }
    var title: String { !runTitle.isEmpty ? runTitle : isSwift ? "\(type) v\(version)" : type }
}

func payloadText(_ payload: Payload) -> String {
    switch payload.encoding {
    case Payload.jsonEncoding: String(decoding: payload.data, as: UTF8.self)
    // A replay of the description needs it.
    case SDKName.referenceEncoding: "\(payload.encoding) \(String(decoding: payload.data, as: UTF8.self))"
    default: "\(payload.data.count) bytes of \(payload.encoding)"
    }
}
