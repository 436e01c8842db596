import RaftoralEngineMessages
import RaftoralTemporalMessages

extension Temporal.VersioningOverride {
    /// Also reads the fields of older clients. Nil: it overrides nothing.
    init?(_ encoded: [UInt8]) {
        guard !encoded.isEmpty, let asked = try? Self(decoding: encoded) else { return nil }
        self = asked
        guard asked.override == nil else { return }
        switch behavior {
        case .autoUpgrade: self.override = .autoUpgrade(true)
        case .pinned:
            let named = WorkerVersion(deployment: deployment?.seriesName ?? "", build: deployment?.buildID ?? "")
            let version = pinnedVersion.isEmpty ? named : WorkerVersion(pinnedVersion)
            self.override = .pinned(.init(behavior: .pinned, version: version.message))
        default: return nil
        }
    }

    mutating func fillOlderFields() {
        if isAutoUpgrade { behavior = .autoUpgrade }
        if isPinned { (behavior, pinnedVersion) = (.pinned, target.text) }
    }

    var isPinned: Bool { if case .pinned? = self.override { true } else { false } }
    var isAutoUpgrade: Bool { if case .autoUpgrade? = self.override { true } else { false } }

    /// The version that it names, if any.
    var target: WorkerVersion {
        switch self.override {
        case .pinned(let pinned): WorkerVersion(pinned.version)
        case .oneTime(let once): WorkerVersion(once.targetDeploymentVersion)
        case .autoUpgrade, nil: .unversioned
        }
    }
}

extension Validation {
    /// - Parameter encoded: `temporal.api.workflow.v1.VersioningOverride`
    static func versioningOverride(_ encoded: [UInt8]) -> String? {
        guard !encoded.isEmpty else { return nil }
        switch Temporal.VersioningOverride(encoded)?.override {
        case .pinned(let pinned):
            guard pinned.behavior == .pinned else {
                return "must specify pinned override behavior if override is pinned."
            }
            return pinned.version.flatMap { version($0) }
        case .oneTime(let once): return version(once.targetDeploymentVersion)
        case .autoUpgrade(true): return nil
        case .autoUpgrade, nil: return "a versioning override needs one of pinned, auto_upgrade and one_time"
        }
    }

    package static func options(_ options: Temporal.WorkflowExecutionOptions?, _ mask: Temporal.FieldMask?) -> String? {
        guard let mask else { return "UpdateMask is required" }
        guard let options else { return "WorkflowExecutionOptions is required" }
        if let unknown = mask.paths.first(where: { RunOption($0) == nil }) {
            return "error parsing UpdateMask: invalid path \"\(unknown)\": use versioning_override or priority"
        }
        return versioningOverride(options.versioningOverride) ?? priority(options.priority)
    }

    package static func operations(afterReset operations: [Temporal.PostResetOperation], _ limits: RunLimits) -> String?
    {
        operations.lazy.compactMap { operation -> String? in
            switch operation.variant {
            case .signalWorkflow(let asked): signal(asked.request, limits)
            case .updateWorkflowOptions(let asked): options(asked.workflowExecutionOptions, asked.updateMask)
            case nil: "an operation after a reset needs signal_workflow or update_workflow_options"
            }
        }.first
    }
}

/// What a path of an update mask names.
private enum RunOption {
    case versioning, priority, priorityKey, fairnessKey, fairnessWeight

    /// Clients write paths with underscores or in camel case.
    init?(_ path: String) {
        switch path.lowercased().filter({ $0 != "_" }) {
        case "versioningoverride", "versioningoverride.behavior", "versioningoverride.deployment": self = .versioning
        case "priority": self = .priority
        case "priority.prioritykey": self = .priorityKey
        case "priority.fairnesskey": self = .fairnessKey
        case "priority.fairnessweight": self = .fairnessWeight
        default: return nil
        }
    }
}

extension Namespace {
    /// Refuses an override that would leave the run without workers.
    /// - Parameter pin: that the run has. An override without a version keeps it.
    func checked(_ encoded: [UInt8], on queue: String, pin: WorkerVersion) throws(ExecutionRejection)
        -> Temporal.VersioningOverride?
    {
        if let problem = Validation.versioningOverride(encoded) { throw .invalid(problem) }
        guard var asked = Temporal.VersioningOverride(encoded) else { return nil }
        if asked.isAutoUpgrade { return asked }
        if asked.target.isUnversioned {
            guard !pin.isUnversioned else {
                throw .precondition("the workflow is not pinned, so a pinned override has to name its version")
            }
            asked.override = .pinned(.init(behavior: .pinned, version: pin.message))
        }
        guard has(queue, .workflow, in: asked.target) else {
            throw .precondition(
                "Pinned version '\(asked.target.label)' is not present in task queue '\(queue)' of type 'Workflow': "
                    + "start a worker of this version for the queue first")
        }
        return asked
    }
}

extension ExecutionState {
    /// Returns the event that tells of the change. Nil: nothing has changed.
    fileprivate mutating func take(
        _ options: Temporal.WorkflowExecutionOptions?, _ mask: Temporal.FieldMask?, identity: String,
        in namespace: Namespace
    ) throws(ExecutionRejection) -> EventAttributes? {
        let (oldOverride, old) = (versioning?.forced, (try? Temporal.Priority(decoding: request.priority)) ?? .init())
        let asked = (try? Temporal.Priority(decoding: options?.priority ?? [])) ?? .init()
        var (newOverride, new) = (oldOverride, old)
        for option in (mask?.paths ?? []).compactMap(RunOption.init) {
            switch option {
            case .versioning:
                newOverride = try namespace.checked(
                    options?.versioningOverride ?? [], on: request.taskQueue.name, pin: versioning?.pin ?? .unversioned)
            case .priority: new = asked
            case .priorityKey: new.priorityKey = asked.priorityKey
            case .fairnessKey: new.fairnessKey = asked.fairnessKey
            case .fairnessWeight: new.fairnessWeight = asked.fairnessWeight
            }
        }
        guard newOverride != oldOverride || new != old else { return nil }
        var event = Temporal.WorkflowExecutionOptionsUpdatedEventAttributes(identity: identity)
        // As with Temporal's server, the event also has an override that stays.
        if newOverride != nil || oldOverride != nil { force(newOverride, &event) }
        if new != old { (request.priority, event.priority) = (new.encoded(), new.encoded()) }
        return .workflowExecutionOptionsUpdatedEventAttributes(event)
    }

    private mutating func force(
        _ forced: Temporal.VersioningOverride?, _ event: inout Temporal.WorkflowExecutionOptionsUpdatedEventAttributes
    ) {
        var new = versioning ?? RunVersioning()
        new.forced = forced
        versioning = new
        (event.versioningOverride, event.unsetVersioningOverride) = (forced?.encoded() ?? [], forced == nil)
    }

    /// The new run of a reset has the options that the run had last, and then those of the reset. Returns the events for that, and
    /// for the signals of the reset.
    mutating func takeOptions(
        of base: ExecutionState, _ reset: Temporal.ResetWorkflowExecutionRequest, in namespace: Namespace
    ) throws(ExecutionRejection) -> [(event: EventAttributes, links: [[UInt8]])] {
        var events: [(event: EventAttributes, links: [[UInt8]])] = []
        if base.versioning?.forced != versioning?.forced {
            var event = Temporal.WorkflowExecutionOptionsUpdatedEventAttributes()
            force(base.versioning?.forced, &event)
            events.append((.workflowExecutionOptionsUpdatedEventAttributes(event), []))
        }
        for operation in reset.postResetOperations {
            switch operation.variant {
            case .signalWorkflow(let asked):
                var signal = asked.request
                signal.identity = reset.identity
                events.append((.workflowExecutionSignaledEventAttributes(signal.attributes), asked.links))
            case .updateWorkflowOptions(let asked):
                let event = try take(
                    asked.workflowExecutionOptions, asked.updateMask, identity: reset.identity, in: namespace)
                if let event { events.append((event, [])) }
            case nil: continue
            }
        }
        return events
    }
}

extension Temporal.PostResetOperation.SignalWorkflow {
    fileprivate var request: Temporal.SignalWorkflowExecutionRequest {
        .init(signalName: signalName, input: input, header: header)
    }
}

extension VersionPart {
    /// The waiting tasks follow at once. No workflow task is scheduled for it.
    func changeOptions(
        _ request: Temporal.UpdateWorkflowExecutionOptionsRequest, in namespace: Namespace, _ change: inout Change
    ) throws(ExecutionRejection) -> ExecutionResult {
        if run.workflowTask.isProtected { throw .closing }
        let event = try run.state.take(
            request.workflowExecutionOptions, request.updateMask, identity: request.identity, in: namespace)
        if let event, run.isRunning {
            run.didChangeRequest()
            if run.workflowTask.phase == .queued { change.effects.append(.workflowTaskQueued(run.id.index)) }
            if run.waitsForLimit { change.effects.append(.admissionChanged(run.id.index)) }
            run.swift.requeueSteps()
            run.activities.requeue(&change)
            run.record(event, needsWorker: false, &change)
        }
        return .runOptions(
            .init(
                versioningOverride: run.state.versioning?.forced?.encoded() ?? [], priority: run.state.request.priority)
        )
    }
}

extension ExecutionCommand.RunOptions: RulesLevelCommand {
    var runTarget: Target { Target(request.workflowExecution, orNewestOf: firstRunID) }
    var traits: CommandTraits { .isJobStep }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        var run = try engine.find(request.workflowExecution, orNewestOf: firstRunID)
        // A failed run takes a version, because the run of its repair inherits that.
        let isForRepair =
            engine.rules.decidesAboutEndedRuns && run.state.isUnresolved && run.state.status != .terminated
            && run.state.versioning != nil
            && request.updateMask?.paths.allSatisfy { RunOption($0) == .versioning } == true
        if !isForRepair { run = try engine.running(request.workflowExecution, orNewestOf: firstRunID) }
        return try engine.update(run, &change) { run, change throws(ExecutionRejection) in
            try run.version.changeOptions(request, in: engine.scope, &change)
        }
    }
}
