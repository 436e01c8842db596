import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Execution { package var trouble: TroublePart { TroublePart(run: self) } }

/// Remembers why the code of a run fails. Further attempts leave no events, so the history could not tell.
/// - State: `trouble`.
package struct TroublePart: RunPart {
    package let run: Execution

    package var current: Trouble? { run.state.trouble }
    var hasStalled: Bool { run.state.trouble?.triedMilliseconds ?? 0 > 0 }
    var byteCount: Int { run.state.trouble.map { max(2 * Trouble.messageStartByteCount, $0.message.utf8.count) } ?? 0 }

    /// The start of the non-determinism error with which the workflow task fails.
    package var replayError: String? {
        run.state.trouble.flatMap { $0.causeName == Wait.nonDeterminism ? $0.message : nil }
    }

    /// The code of a function fails. A single timeout may be a lost worker.
    var keepsCancellationOut: Bool {
        run.state.isCancelRequested && run.sdk.isOfFunction
            && run.state.trouble.map { !$0.isTimeout || $0.persists } == true
    }

    func clear() { run.state.trouble = nil }
    func didClose(_: borrowing Change) { clear() }

    func didStall(_ change: borrowing Change) {
        if change.rules.recordsTroubles { run.state.trouble = Trouble(sinceMilliseconds: change.now, position: .max) }
    }

    func didLoseWorkers(_ count: UInt32, _ change: borrowing Change) {
        run.state.trouble = Trouble(
            count: Int32(clamping: count), sinceMilliseconds: change.now, failureType: Wait.lostWorkers,
            message: "\(count) workers have vanished while they executed it", position: .max)
    }

    /// - Parameter new: the failure, without a count and a time.
    func note(_ new: Trouble, of task: PendingWorkflowTask, _ change: borrowing Change) {
        guard change.rules.recordsTroubles else { return }
        let old = run.state.trouble
        // Workers report only their first failures, and let the next attempts time out.
        var trouble = new.isTimeout && task.attempt > 1 ? old ?? Trouble() : new.bounded(change.rules)
        trouble.count = min(old?.count ?? task.attempt - 1, .max - 1) + 1
        trouble.sinceMilliseconds = old?.sinceMilliseconds ?? change.now
        if let build = old?.buildID, !build.isEmpty { trouble.buildID = build }
        if !new.isTimeout, run.stall.followsFailure(change.rules) {
            trouble.triedMilliseconds = max(1, task.startedMilliseconds)
            trouble.retryCount = run.stall.trouble?.retryCount.saturatingSum(1) ?? 0
        }
        run.state.trouble = trouble
    }

    /// Something has happened to a stalled run that may let its code continue.
    func renewRetries() { run.state.trouble?.retryCount = 0 }

    func endStall() {
        renewRetries()
        run.state.trouble?.triedMilliseconds = 0
    }

    func apply(_ report: ExecutionCommand.ReportTrouble, _ change: borrowing Change) -> ExecutionResult {
        guard change.rules.recordsTroubles, run.isRunning, let function = run.function, function.epoch == report.epoch
        else {
            return .done
        }
        guard var trouble = report.trouble?.bounded(change.rules) else {
            clear(at: report.position)
            return .done
        }
        // The step may have succeeded before its report arrived.
        guard !function.hasRecord(at: report.position) else { return .done }
        trouble.position = report.position
        trouble.sinceMilliseconds = run.state.trouble?.sinceMilliseconds ?? change.now
        run.state.trouble = trouble
        return .done
    }

    func clear(at position: UInt32) { if run.state.trouble?.position == position { run.state.trouble = nil } }

    func wait(in queue: String) -> Wait? {
        if let stalled = run.state.function?.stalled, !stalled.isEmpty {
            return Wait(
                kind: .workflowTaskFails, queue: queue,
                cause: Wait.cause(ofStall: stalled),
                sinceMilliseconds: run.state.trouble?.sinceMilliseconds ?? 0,
                message: stalled.shortened(to: Trouble.messageByteCountMax))
        }
        guard
            let trouble = run.state.trouble ?? run.swift.troubleOfSteps
                ?? (run.workflowTask.isFailing ? Trouble(count: run.workflowTask.nextAttempt - 1) : nil),
            trouble.persists || run.isSwiftWorkflow || keepsCancellationOut
        else { return nil }
        if !trouble.step.isEmpty {
            // A job finds paused steps by the reason of their run.
            guard run.pausedSteps.isEmpty else { return nil }
            if trouble.isTimeout {
                return Wait(
                    kind: .stepOverdue, queue: queue, failingActivity: trouble.step,
                    cause: run.state.function.map { $0.owner.ownerName } ?? "",
                    sinceMilliseconds: trouble.sinceMilliseconds,
                    name: trouble.step, attempt: trouble.count)
            }
        }
        let named = trouble.step.isEmpty ? trouble.causeAndSubject : nil
        return Wait(
            kind: trouble.step.isEmpty ? .workflowTaskFails : .activityFails, queue: queue,
            failingActivity: named?.subject ?? trouble.step, cause: named?.cause ?? trouble.causeName,
            sinceMilliseconds: trouble.sinceMilliseconds,
            name: trouble.step, message: trouble.message, attempt: min(trouble.count, .max - 1) + 1,
            buildID: trouble.buildID)
    }

    /// A trouble describes attempts in this run and cluster, so no other run gets it.
    func replay(_: PastEvent) {}
    func pass(toReset _: ResetRun, _: borrowing Change) {}
    func pass(toSuccessor _: Successor, _: borrowing Change) {}
    func obstacle(to _: Move) -> Move.Obstacle? { nil }

    var invariants: KeyValuePairs<String, Bool> {
        ["an ended run has no trouble": run.isRunning || run.state.trouble == nil]
    }
}

extension Trouble {
    /// The message of a failure, where it explains why a run waits.
    static let messageByteCountMax = 2_000
    /// The part of it that tells its cause.
    static let messageStartByteCount = 300
    /// The type of a failure, the name of a step, and the build of a worker, where they explain why a run waits.
    static let nameByteCountMax = 100

    init(_ cause: Temporal.WorkflowTaskFailedCause, failure bytes: [UInt8], buildID: String = "") {
        let failure = Temporal.Failure(reading: bytes)
        self.init(cause: cause, failureType: failure?.typeName ?? "", message: failure?.message ?? "", buildID: buildID)
    }

    package var bounded: Trouble {
        var trouble = self
        trouble.failureType = failureType.shortened(to: Self.nameByteCountMax)
        trouble.message = message.shortened(to: Self.messageByteCountMax)
        trouble.buildID = buildID.shortened(to: Self.nameByteCountMax)
        trouble.step = step.shortened(to: Self.nameByteCountMax)
        return trouble
    }

    fileprivate func bounded(_ rules: Rules) -> Trouble {
        var trouble = bounded
        trouble.message = message.shortened(to: rules.troubleByteCountMax)
        return trouble
    }

    /// One failure may pass by itself.
    var persists: Bool { count >= 2 }
}

extension Temporal.Failure {
    package var typeName: String {
        switch failureInfo {
        case .applicationFailureInfo(let info): info.type
        case .timeoutFailureInfo(let info): info.timeoutType == .heartbeat ? "heartbeat timeout" : Wait.timeout
        default: ""
        }
    }

    /// The author of the code expects the failure, as when an activity polls by failing.
    var isBenign: Bool { if case .applicationFailureInfo(let info) = failureInfo { info.category == 1 } else { false } }
}

extension String {
    /// The result ends before a U+0000, which no message can carry.
    package func shortened(to byteCountMax: Int) -> String {
        var end = utf8.prefix(byteCountMax).prefix { $0 != 0 }.endIndex
        guard end < endIndex else { return self }
        while end.samePosition(in: unicodeScalars) == nil { end = utf8.index(before: end) }
        return String(unicodeScalars[..<end]) + "…"
    }
}

extension ExecutionState {
    /// The search attribute by which Temporal's tools find runs whose workflow task keeps failing.
    package static let reportedProblems = "TemporalReportedProblems"

    var attributesWithProblems: Temporal.SearchAttributes? {
        guard let trouble, trouble.persists, function == nil else { return request.searchAttributes }
        let (category, cause) =
            trouble.isTimeout
            ? ("WorkflowTaskTimedOut", "StartToClose") : ("WorkflowTaskFailed", trouble.cause.reportedName)
        var attributes = request.searchAttributes ?? .init()
        attributes.indexedFields[Self.reportedProblems] = .init(keywords: [
            "category=\(category)", "cause=\(category)Cause\(cause)",
        ])
        return attributes
    }
}

extension Temporal.WorkflowTaskFailedCause {
    var reportedName: String {
        switch self {
        case .nonDeterministicError, .workflowWorkerUnhandledFailure, .grpcMessageTooLarge, .featureDisabled: title
        default: refusalName ?? "Unspecified"
        }
    }
}
