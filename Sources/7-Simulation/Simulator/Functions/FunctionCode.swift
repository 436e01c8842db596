import RaftoralAuditor
import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The code of every durable function of a plan. It goes through the stages in its input, whatever their outcomes.
struct FunctionCode {
    enum Stage: String, CaseIterable {
        /// Steps. `empty` takes no time, and `stream` emits values.
        case empty, retried, stream
        /// Steps with one attempt. After it, `payment` fails and `pausing` pauses.
        case payment, pausing
        case sleep, child

        var attemptCount: Int32 { self == .payment || self == .pausing ? 1 : 10 }
    }

    static let namespace = "app"
    static let queue = Temporal.TaskQueue(name: "app", kind: .normal)
    static let lease = Nanoseconds.seconds(10)
    /// `sdk_name` and `lang_used_flags` of `temporal.api.sdk.v1.WorkflowTaskCompletedMetadata`.
    static let metadata = field(3, Array("raftoral-simulator".utf8)) + field(2, [3])
    static let header = field(1, field(1, Array("\(SDKName.formatHeaderPrefix)3".utf8)) + field(2, []))
    static let workerKey = "app/raftoral-3"

    private static let leaseDuration = Temporal.Duration(milliseconds: Int64(lease / 1_000_000))
    /// A child outlasts most disasters of its parent.
    private static let childStages = "retried 20000"

    private let events: [Temporal.HistoryEvent]

    init(_ events: [Temporal.HistoryEvent]) { self.events = events }

    private static func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] {
        [number << 3 | 2, UInt8(bytes.count)] + bytes
    }

    /// - Parameter stages: each with its milliseconds, as in `payment 2000 sleep 300`.
    static func start(_ id: String, stages: String) -> Temporal.StartWorkflowExecutionRequest {
        var request = Temporal.StartWorkflowExecutionRequest(
            namespace: namespace, workflowID: id, workflowType: .init(name: "function"), taskQueue: queue,
            input: Temporal.payloads(text: stages), workflowTaskTimeout: leaseDuration, requestID: id)
        request.header = header
        return request
    }

    /// Reads what `step` has put into the name of an activity.
    static func body(of task: Temporal.PollActivityTaskQueueResponse) -> (stage: Stage, milliseconds: UInt64) {
        stages(in: task.activityType?.name ?? "").first ?? (.empty, 0)
    }

    private static func stages(in text: String) -> [(stage: Stage, milliseconds: UInt64)] {
        let words = text.split(separator: " ")
        return zip(words, words.dropFirst()).compactMap { name, time in
            Stage(rawValue: String(name)).map { ($0, $0 == .empty ? 0 : UInt64(time) ?? 0) }
        }
    }

    /// Nil while a stage is open.
    func nextCommand(of run: Temporal.WorkflowExecution, isEager: Bool) -> Temporal.Command.Attributes? {
        let count = events.count(where: \.beginsStep)
        guard case .workflowExecutionStartedEventAttributes(let start) = events.first?.attributes,
            count == events.count(where: { $0.endedEventID != nil })
        else { return nil }
        guard let (stage, milliseconds) = Self.stages(in: Temporal.text(of: start.input)).dropFirst(count).first else {
            return .completeWorkflowExecutionCommandAttributes(.init())
        }
        let id = "\(stage)#\(count + 1)"
        switch stage {
        case .sleep:
            return .startTimerCommandAttributes(
                .init(timerID: id, startToFireTimeout: .init(milliseconds: Int64(max(1, milliseconds)))))
        case .child:
            var child = Temporal.StartChildWorkflowExecutionCommandAttributes(
                workflowID: "\(run.workflowID)-\(count)-\(run.runID)", workflowType: start.workflowType,
                taskQueue: Self.queue, input: Temporal.payloads(text: Self.childStages),
                workflowTaskTimeout: Self.leaseDuration, parentClosePolicy: .requestCancel)
            child.control = id
            child.header = Self.header
            return .startChildWorkflowExecutionCommandAttributes(child)
        case .empty, .retried, .stream, .payment, .pausing:
            return Self.step(stage, id: id, milliseconds: milliseconds, isEager: isEager)
        }
    }

    private static func step(_ stage: Stage, id: String, milliseconds: UInt64, isEager: Bool)
        -> Temporal.Command.Attributes
    {
        var policy = Temporal.RetryPolicy(initialInterval: .init(seconds: 1), maximumAttempts: stage.attemptCount)
        policy.nonRetryableErrorTypes =
            (stage == .pausing ? [OnMaxAttempts.pause.errorType] : []) + [SDKName.ownTimeoutEntry]
        let ticket = Temporal.Payload(metadata: ["encoding": Array(SDKName.ticketEncoding.utf8)])
        return .scheduleActivityTaskCommandAttributes(
            .init(
                activityID: id, activityType: .init(name: "\(stage) \(milliseconds)"), taskQueue: queue,
                input: Temporal.Payloads(payloads: [ticket]).encoded(), startToCloseTimeout: .init(seconds: 600),
                heartbeatTimeout: leaseDuration, retryPolicy: policy, requestEagerExecution: isEager))
    }
}
