import FoundationEssentials
import RaftoralAccess
import RaftoralBase
import RaftoralMessages
import RaftoralModel
import RaftoralReactor
import RaftoralRuntime

/// What a run of a Swift workflow has recorded, to replay it with other code: as the cluster describes it, or from a file that
/// `raftoral workflow describe ID --output json` has written.
public struct WorkflowHistory: Sendable {
    private let description: DescribeWorkflowResponse

    public var workflowID: String { description.summary.workflowID }
    public var runID: RunID { description.summary.runID }
    public var type: String { description.summary.type }
    public var version: UInt32 { description.summary.version }

    public init(_ description: DescribeWorkflowResponse) { self.description = description }

    /// Reads what `raftoral workflow describe ID --output json` prints.
    public init(json: [UInt8]) throws(WorkflowCallError) {
        do {
            let text = try SavedText(decoding: json).text
            description = try JSONDecoder().decode(Recorded.self, from: Data(text.utf8)).description
        } catch { throw .unreadable("the history: \(JSON.explain(error))") }
    }

    /// Executes the code against the history, without calling the bodies of steps. Nil: it takes the same way. Otherwise: where
    /// it does not.
    public func divergence(
        on loop: EventLoop, workflows register: (inout WorkflowRegistry) throws -> Void
    ) async throws -> String? {
        var registry = WorkflowRegistry()
        try register(&registry)
        let workflows = registry
        let outcome = try await loop.hop { () -> Result<String?, WorkflowCallError> in
            do throws(WorkflowCallError) {
                return .success(try await divergence(from: workflows, executor: loop, clock: loop.clock))
            } catch { return .failure(error) }
        }
        return try outcome.get()
    }

    /// To be called on the loop.
    package func divergence(
        from registry: WorkflowRegistry, executor: any LoopExecutor, clock: any Environment.Clock
    ) async throws(WorkflowCallError) -> String? {
        let records = try description.checkpoints.map { checkpoint throws(WorkflowCallError) in
            guard let record = HistoryEvent(checkpoint) else {
                throw .unreadable("a record of the unknown kind \"\(checkpoint.kind)\"")
            }
            return record
        }
        let start = Command.Start(
            workflowID: workflowID, type: type, version: version, input: description.input ?? Payload(data: []),
            trace: description.trace)
        let replay = RunReplay(
            start, as: runID, uuid: description.summary.runUUID, records: records, status: description.summary.status,
            cancelIndex: description.cancelLogIndex, cancelReason: description.cancelReason, with: registry,
            on: executor, clock)
        let outcome = await executor.outcome { completion in
            replay.start(completion)
            return { replay.cancel() }
        }
        guard case .diverges(let reason) = outcome else { return nil }
        return reason
    }
}

extension HistoryEvent {
    fileprivate init?(_ checkpoint: CheckpointSummary) {
        guard let kind = HistoryEventKind.allCases.first(where: { $0.description == checkpoint.kind }) else {
            return nil
        }
        self.init(
            position: checkpoint.position, kind: kind, key: checkpoint.key, value: checkpoint.value,
            failure: checkpoint.failure, attempt: checkpoint.attempt, epoch: checkpoint.epoch,
            index: checkpoint.logIndex, timeMilliseconds: checkpoint.recordedMilliseconds, fireAtMilliseconds: 0,
            isPending: checkpoint.isPending)
    }
}

/// The part of the file that counts.
private struct Recorded: Decodable {
    struct Summary: Decodable {
        var workflowID: String
        var runID: String
        var runUUID: String?
        var type: String
        var version: UInt32
        var status: String
    }

    struct Checkpoint: Decodable {
        var position: UInt32
        var kind: String
        var key: String
        var value: String?
        var failure: String
        var attempt: UInt32
        var logIndex: UInt64
        var isPending: Bool?
    }

    var summary: Summary
    var input: String?
    var checkpoints: [Checkpoint]
    var cancelLogIndex: UInt64?
    var cancelReason: String?

    var description: DescribeWorkflowResponse {
        get throws {
            guard let run = RunID(summary.runID),
                let status = WorkflowStatus.allCases.first(where: { "\($0)" == summary.status })
            else { throw WorkflowFailure("it has no run id and status") }
            return DescribeWorkflowResponse(
                summary: WorkflowSummary(
                    workflowID: summary.workflowID, runID: run, type: summary.type, version: summary.version,
                    status: status, runUUID: summary.runUUID ?? ""),
                input: input.map { Payload(data: Array($0.utf8)) },
                checkpoints: checkpoints.map {
                    CheckpointSummary(
                        position: $0.position, key: $0.key, kind: $0.kind,
                        value: $0.value.map { Payload(data: Array($0.utf8)) }, failure: $0.failure,
                        attempt: $0.attempt, logIndex: LogIndex($0.logIndex), isPending: $0.isPending ?? false)
                },
                cancelLogIndex: LogIndex(cancelLogIndex ?? 0), cancelReason: cancelReason ?? "")
        }
    }
}
