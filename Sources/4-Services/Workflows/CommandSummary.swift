import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

/// What `raftoral archive log` shows of a command. It has no payload, and does not say whether the engine accepted the command.
package struct CommandSummary {
    /// Such as `delete-namespace`.
    package private(set) var name: String
    /// Empty if the command names none.
    package private(set) var namespace = ""
    package private(set) var target = ""
    /// Whether it deletes, terminates, resets or cancels something, begins a batch job, or changes a retention.
    package private(set) var isDestructive = false
    private let group: GroupID

    /// Nil unless the payload of the entry is a command.
    package init?(_ payload: ArraySlice<UInt8>, of group: GroupID) {
        self.group = group
        guard let command = payload.withUnsafeBytes({ try? Command(decoding: $0) }) else { return nil }
        guard case .execution(let input) = command else {
            name = Self.caseName(of: command)
            describe(command)
            return
        }
        guard let inner = try? ExecutionCommand(stored: input.command) else { return nil }
        name = Self.caseName(of: inner)
        namespace = input.namespace.isEmpty ? defaultNamespace : input.namespace
        describe(inner)
    }

    private mutating func describe(_ command: Command) {
        switch command {
        case .start(let start):
            (namespace, target) = (start.namespace.isEmpty ? defaultNamespace : start.namespace, start.workflowID)
            if start.options?.idConflict == .terminateExisting { (name, isDestructive) = (Self.replacingStart, true) }
        case .end(let end):
            concerns(end.run.index)
            isDestructive = end.status == .cancelled || end.status == .terminated
        case .checkpoint(let command): concerns(command.run.index)
        case .ownerChange(let command): concerns(command.run.index)
        case .timerStart(let command): concerns(command.run.index)
        case .timerFire(let command): concerns(command.run.index)
        case .stall(let command): concerns(command.run.index)
        case .updateVerdict(let command): concerns(command.run.index)
        case .emittedBatch(let command): concerns(command.run.index)
        case .signalWait(let command): concerns(command.run.index)
        case .delegation(let command): concerns(command.run.index)
        case .variablePut(let request): target = request.key
        case .variableCompareAndSwap(let request): target = request.key
        case .variableDelete(let request): destroys(request.key)
        case .settings, .execution: break
        }
    }

    /// The switch has no default, so that the author of a new command decides whether it is destructive.
    private mutating func describe(_ command: ExecutionCommand) {
        switch command {
        case .cancel(let command): destroys(command.request.workflowExecution?.workflowID)
        case .terminate(let command): destroys(command.request.workflowExecution?.workflowID)
        case .reset(let command): destroys(command.request.workflowExecution?.workflowID)
        case .delete(let command): destroys(command.execution?.workflowID)
        case .resetActivity(let command): destroys(command.request.activityID)
        case .cancelStandaloneActivity(let command): destroys(command.request.activityID)
        case .terminateStandaloneActivity(let command): destroys(command.request.activityID)
        case .deleteStandaloneActivity(let command): destroys(command.request.activityID)
        case .cancelStandaloneOperation(let command): destroys(command.request.operationID)
        case .terminateStandaloneOperation(let command): destroys(command.request.operationID)
        case .deleteStandaloneOperation(let command): destroys(command.request.operationID)
        case .discardRun(let command): destroys(command.execution.workflowID)
        case .beginImport, .updateImport, .setGate, .decideObjects: concerns(namespace)
        case .importRun(let command): concerns(command.execution.workflowID)
        case .markRun(let command): concerns(command.execution.workflowID)
        case .holdRun(let command): concerns(command.execution.workflowID)
        case .releaseRun(let command): concerns(command.execution.workflowID)
        case .deleteNamespace: destroys(namespace)
        case .changeRegistry(let command):
            switch command.step {
            case .adopt(let record)?: (namespace, target) = (record.name, record.name)
            case .doomStub(let stub)?: (namespace, target, isDestructive) = (stub.name, stub.name, true)
            default: namespace = ""
            }
        case .deleteSchedule(let command): destroys(command.scheduleID)
        case .deleteEndpoint(let command): (namespace, target, isDestructive) = ("", command.id, true)
        case .startBatch(let command): destroys(command.request.jobID)
        case .updateNamespace(let command):
            (target, isDestructive) = (
                namespace,
                command.deprecates || command.retentionMilliseconds != 0 || command.coldStorage?.isOn == false
            )
        case .searchAttributes(let command):
            if !command.removed.isEmpty { destroys(command.removed.joined(separator: ",")) }
        case .deployment(let command): if let action = command.action { describe(action) }
        case .start(let command): describe(command.request)
        case .signal(let command): concerns(command.request.workflowExecution?.workflowID)
        case .update(let command): concerns(command.request.workflowExecution?.workflowID)
        case .settleWaits, .closeGroup, .doubtAttempts, .endDoubting: break
        case .releaseRestored, .resumeAttempts, .endResuming: break
        case .decideAttempt(let command): concerns(command.activityID)
        case .answerStep(let command): concerns(command.execution?.workflowID)
        case .dismissFailure(let command): concerns(command.execution?.workflowID)
        case .judgeFailure(let command): concerns(command.execution?.workflowID)
        case .forgetUpdate(let command): concerns(command.workflowID)
        case .runOptions(let command): concerns(command.request.workflowExecution?.workflowID)
        case .resetStickyQueue(let command): concerns(command.execution?.workflowID)
        case .pause(let command): concerns(command.request.workflowID)
        case .unpause(let command): concerns(command.request.workflowID)
        case .pauseActivity(let command): concerns(command.request.activityID)
        case .unpauseActivity(let command): concerns(command.request.activityID)
        case .activityOptions(let command): concerns(command.request.activityID)
        case .startStandaloneActivity(let command): concerns(command.request.activityID)
        case .startStandaloneOperation(let command): concerns(command.request.operationID)
        case .createSchedule(let command): concerns(command.scheduleID)
        case .updateSchedule(let command): concerns(command.scheduleID)
        case .patchSchedule(let command): concerns(command.scheduleID)
        case .importSchedule(let command): concerns(command.scheduleID)
        case .advanceSchedule(let command): concerns(command.scheduleID)
        case .changeDeclaration(let command): concerns(command.declaration.name)
        case .configureQueue(let command): concerns(command.request.taskQueue)
        case .receiveMessage(let command): concerns(command.remote.receiverID)
        case .answerMessages(let command): concerns(command.run)
        case .forgetAnswers: concerns(LogIndex?.none)
        case .endBatch(let command): concerns(command.jobID)
        case .split(let command): (namespace, target) = ("", "group \(command.plan)")
        case .endSplit(let command): (namespace, target) = ("", "group \(command.plan)")
        case .limitNamespace, .allot, .expireRuns, .dropStrays, .copySettings: concerns(namespace)
        case .registerNamespace(let command):
            concerns(command.record.name)
            namespace = target
        case .startWorkflowTask(let command): concerns(command.run)
        case .startActivity(let command): concerns(command.run)
        case .advance(let command): concerns(command.run)
        case .completeWorkflowTask(let command): concerns(command.token.run)
        case .moveRun(let command): concerns(command.run)
        case .grantKey(let command): concerns(command.run)
        case .deleteObject(let command): destroys(command.objectID)
        case .correctObject(let command): destroys(command.objectID)
        case .finishStep(let command): concerns(command.token.run)
        case .failWorkflowTask(let command): concerns(command.token.run)
        case .endActivity(let command): concerns(command.target.token?.run)
        case .heartbeat(let command): concerns(command.target.token?.run)
        case .returnWorkflowTask, .returnActivity, .reclaimTask, .adoptFunctions, .resetPiece, .raiseLevel,
            .announceQuery, .park, .timeZone, .putEndpoint, .endNexusAttempt, .completeOperation,
            .resendCallbacks,
            .admit, .admitStep, .endCount, .batchStep, .reportTrouble, .announceCode, .registerWorker, .leadWorkers,
            .endWorker,
            .forgetWorker:
            concerns(LogIndex?.none)
        }
    }

    private static let replacingStart = "terminate-and-start"

    private mutating func describe(_ start: Temporal.StartWorkflowExecutionRequest) {
        target = start.workflowID
        if start.workflowIDConflictPolicy == .terminateExisting || start.workflowIDReusePolicy == .terminateIfRunning {
            (name, isDestructive) = (Self.replacingStart, true)
        }
    }

    private mutating func describe(_ action: ExecutionCommand.Deployment.Action) {
        name += "-" + Self.caseName(of: action)
        switch action {
        case .delete, .deleteVersion: destroys(action.deploymentName)
        default: concerns(action.deploymentName)
        }
    }

    private mutating func destroys(_ id: String?) { (target, isDestructive) = (id ?? "", true) }

    private mutating func concerns(_ id: String?) { target = id ?? "" }

    /// The cluster's own commands leave the namespace empty, whichever one the run is in.
    private mutating func concerns(_ run: LogIndex?) {
        if namespace == defaultNamespace { namespace = "" }
        guard let run else { return }
        // A run id names the group in which the run began. Only in group 1 does the entry tell that.
        target = group == .firstWorkflows ? "run \(RunID(group: group, index: run))" : "the run of entry \(run)"
    }

    private static func caseName(of value: Any) -> String {
        let label = Mirror(reflecting: value).children.first?.label ?? ""
        return label.reduce(into: "") { $0 += $1.isUppercase ? "-" + $1.lowercased() : String($1) }
    }
}
