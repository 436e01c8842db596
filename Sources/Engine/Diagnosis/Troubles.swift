import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

// What a run remembers of code that fails. Further attempts leave no events, so the history could not tell.
extension Execution {
    /// - Parameter new: the failure, without a count and a time.
    func note(_ new: Trouble, of task: PendingWorkflowTask, _ change: borrowing Change) {
        guard change.rules.recordsTroubles else { return }
        let old = state.trouble
        // Workers report only their first failures, and let the next attempts time out.
        var trouble = new.isTimeout && task.attempt > 1 ? old ?? Trouble() : new.bounded
        trouble.count = min(old?.count ?? task.attempt - 1, .max - 1) + 1
        trouble.sinceMilliseconds = old?.sinceMilliseconds ?? change.now
        if let build = old?.buildID, !build.isEmpty { trouble.buildID = build }
        state.trouble = trouble
    }

    func apply(_ report: ExecutionCommand.ReportTrouble, _ change: borrowing Change) -> ExecutionResult {
        guard change.rules.recordsTroubles, isRunning, let function, function.epoch == report.epoch else {
            return .done
        }
        guard var trouble = report.trouble?.bounded else {
            endTrouble(at: report.position)
            return .done
        }
        // The step may have succeeded before its report arrived.
        guard !function.hasRecord(at: report.position) else { return .done }
        trouble.position = report.position
        trouble.sinceMilliseconds = state.trouble?.sinceMilliseconds ?? change.now
        state.trouble = trouble
        return .done
    }

    func endTrouble(at position: UInt32) { if state.trouble?.position == position { state.trouble = nil } }
}

extension Trouble {
    /// The message of a failure, where it explains why a run waits.
    static let messageByteCountMax = 300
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

    /// One failure may pass by itself.
    var persists: Bool { count >= 2 }
}

extension Temporal.Failure {
    var typeName: String {
        switch failureInfo {
        case .applicationFailureInfo(let info): info.type
        case .timeoutFailureInfo(let info): info.timeoutType == .heartbeat ? "heartbeat timeout" : Wait.timeout
        default: ""
        }
    }

    /// Its author expects it, as when an activity polls by failing.
    var isBenign: Bool { if case .applicationFailureInfo(let info) = failureInfo { info.category == 1 } else { false } }
}

extension String {
    /// It ends before a U+0000, which no message can carry.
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

    /// As lists have them. Workers and later runs get only those of the request.
    package var listedAttributes: Temporal.SearchAttributes? {
        guard let versioning else { return attributesWithProblems }
        var attributes = attributesWithProblems ?? .init()
        versioning.add(to: &attributes)
        return attributes
    }

    private var attributesWithProblems: Temporal.SearchAttributes? {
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
        case .nonDeterministicError: "NonDeterministicError"
        case .workflowWorkerUnhandledFailure: "WorkflowWorkerUnhandledFailure"
        case .grpcMessageTooLarge: "GrpcMessageTooLarge"
        case .featureDisabled: "FeatureDisabled"
        default: refusalName ?? "Unspecified"
        }
    }
}
