import FoundationEssentials
import RaftoralBase
import RaftoralCoreMessages
import RaftoralCredentials
import RaftoralModel
import RaftoralReactor
import RaftoralRuntime

/// What a run of a Swift workflow has recorded, to replay it with other code: as the cluster describes it, or from a file that
/// `raftoral workflow describe ID --output json` has written.
public struct WorkflowHistory: Sendable {
    let description: DescribeWorkflowResponse
    /// The times of its waits, by position. The description lacks the timeouts of messages, and when a past wait began.
    var timers: [UInt32: RecordedTimer] = [:]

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
        return try await verdict(of: registry, on: loop).divergence
    }

    struct Verdict: Sendable {
        var divergence: String?
        /// The open waits to which the code gives another length. They are right only if `timers` has what they need.
        var changedWaits: [String] = []
    }

    func verdict(of registry: WorkflowRegistry, on loop: EventLoop) async throws -> Verdict {
        let outcome = try await loop.hop { () -> Result<Verdict, WorkflowCallError> in
            do throws(WorkflowCallError) {
                return .success(try await verdict(of: registry, executor: loop, clock: loop.clock))
            } catch { return .failure(error) }
        }
        return try outcome.get()
    }

    /// To be called on the loop.
    package func divergence(
        from registry: WorkflowRegistry, executor: any LoopExecutor, clock: any Environment.Clock
    ) async throws(WorkflowCallError) -> String? {
        try await verdict(of: registry, executor: executor, clock: clock).divergence
    }

    private func verdict(
        of registry: WorkflowRegistry, executor: any LoopExecutor, clock: any Environment.Clock
    ) async throws(WorkflowCallError) -> Verdict {
        let replay = RunReplay(try makeRun(), status: description.summary.status, with: registry, on: executor, clock)
        let outcome = await executor.outcome { completion in
            replay.start(completion)
            return { replay.cancel() }
        }
        guard case .diverges(let reason) = outcome else { return Verdict(changedWaits: replay.changedWaits) }
        return Verdict(divergence: reason)
    }

    /// The run as its owner sees it.
    private func makeRun() throws(WorkflowCallError) -> WorkflowRun {
        let start = Command.Start(
            workflowID: workflowID, type: type, version: version, input: description.input ?? Payload(data: []),
            trace: description.trace)
        let run = WorkflowRun(start, ApplyContext(group: runID.group, index: runID.index, timeMilliseconds: 0))
        run.uuid = description.summary.runUUID
        run.scheduledMilliseconds = description.scheduledMilliseconds
        run.namesCalls = description.namesCalls
        run.followsContract = description.followsContract
        run.storesAttempts = description.storesAttempts
        run.objects = description.objects ?? RunObjects()
        run.cancelIndex = description.cancelLogIndex
        run.cancelReason = description.cancelReason
        // No body runs, so it does not matter which keys the repair has kept.
        if description.isRepaired { run.keyOrigins = [.init(name: run.uuid, end: 0)] }
        for checkpoint in description.checkpoints {
            guard var record = HistoryEvent(checkpoint) else {
                throw .unreadable("a record of the unknown kind \"\(checkpoint.kind)\"")
            }
            if record.kind == .timer || record.kind.isMessage {
                let timer = timers[record.position]
                record.begunMilliseconds = timer?.begunMilliseconds
                record.fireAtMilliseconds =
                    timer?.endMilliseconds ?? (record.kind.isMessage ? 0 : record.fireAtMilliseconds)
            }
            run.insert(record)
        }
        for step in description.openSteps.compactMap(HistoryEvent.init) {
            run.openSteps[step.position] = OpenStep(name: step.key, call: step.call, index: step.index)
        }
        return run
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
            index: checkpoint.logIndex, timeMilliseconds: checkpoint.recordedMilliseconds,
            fireAtMilliseconds: checkpoint.recordedMilliseconds &+ checkpoint.durationMilliseconds,
            isPending: checkpoint.isPending)
        call = CallMarks(text: checkpoint.marks, id: checkpoint.id) ?? CallMarks()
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
        var id: String?
        var marks: String?
        var durationMilliseconds: Int64?

        var summary: CheckpointSummary {
            CheckpointSummary(
                position: position, key: key, kind: kind, value: value.map { Payload(printed: $0) },
                failure: failure, attempt: attempt, logIndex: LogIndex(logIndex), isPending: isPending ?? false,
                id: id ?? "", marks: marks ?? "", durationMilliseconds: durationMilliseconds ?? 0)
        }
    }

    var summary: Summary
    var input: String?
    var checkpoints: [Checkpoint]
    var cancelLogIndex: UInt64?
    var cancelReason: String?
    var namesCalls: Bool?
    var followsContract: Bool?
    var storesAttempts: Bool?
    var scheduledMilliseconds: Int64?
    var objects: Data?
    var openSteps: [Checkpoint]?
    var isRepaired: Bool?

    var description: DescribeWorkflowResponse {
        get throws {
            guard let run = RunID(summary.runID),
                let status = WorkflowStatus.allCases.first(where: { "\($0)" == summary.status })
            else { throw WorkflowFailure("it has no run id and status") }
            return DescribeWorkflowResponse(
                summary: WorkflowSummary(
                    workflowID: summary.workflowID, runID: run, type: summary.type, version: summary.version,
                    status: status, runUUID: summary.runUUID ?? ""),
                input: input.map { Payload(printed: $0) },
                checkpoints: checkpoints.map(\.summary),
                cancelLogIndex: LogIndex(cancelLogIndex ?? 0), cancelReason: cancelReason ?? "",
                namesCalls: namesCalls ?? false, openSteps: openSteps?.map(\.summary) ?? [],
                isRepaired: isRepaired ?? false, followsContract: followsContract ?? false,
                objects: try objects.map { try RunObjects(decoding: Array($0)) },
                storesAttempts: storesAttempts ?? false, scheduledMilliseconds: scheduledMilliseconds ?? 0)
        }
    }
}

extension Payload {
    /// As the command line prints it: JSON, which a reference follows after its encoding.
    fileprivate init(printed text: String) {
        let prefix = (SDKName.referenceEncoding + " ").utf8
        guard text.utf8.starts(with: prefix) else { self = Payload(data: Array(text.utf8)); return }
        self.init(encoding: SDKName.referenceEncoding, data: Array(text.utf8.dropFirst(prefix.count)))
    }
}
