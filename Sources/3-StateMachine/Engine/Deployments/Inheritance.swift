import RaftoralEngineMessages
import RaftoralTemporalMessages

// The version on which a new run begins: children, continue-as-new, retries, cron runs and resets.
extension VersionPart {
    /// The versioning of a child or a successor, which inherits a version only on a queue of that version.
    /// - Parameter withOneTime: whether it inherits a one-time override, too.
    func inheritedVersioning(
        forRunOn queue: String, _ asked: Temporal.ContinueAsNewVersioningBehavior = .unspecified,
        withOneTime: Bool = false
    ) -> RunVersioning? {
        guard let own = run.state.versioning else { return nil }
        let override = own.forced.flatMap { $0.isPinned || withOneTime && !$0.isAutoUpgrade ? $0 : nil }
        let version = override?.target ?? WorkerVersion(own.version)
        guard !version.isUnversioned,
            queue.isExactly(run.request.taskQueue.name)
                || run.namespace?.has(queue, .workflow, in: version) == true
        else { return nil }
        let isPinned = override != nil || own.behavior == .pinned && own.forced?.isAutoUpgrade != true
        return RunVersioning(
            behavior: isPinned && asked == .unspecified ? .pinned : .autoUpgrade, version: version.text,
            forced: override, isInherited: true, initialBehavior: asked)
    }

    /// - Parameter asked: by the command that continues the run as new.
    func inheritedVersioning(
        forSuccessorOn queue: String, _ initiator: Temporal.ContinueAsNewInitiator,
        _ asked: Temporal.ContinueAsNewVersioningBehavior = .unspecified
    ) -> RunVersioning? {
        guard let own = run.state.versioning, var next = inheritedVersioning(forRunOn: queue, asked) else { return nil }
        guard initiator == .workflow || initiator == .retry && own.isInherited else {
            return next.forced.map { RunVersioning(forced: $0) }
        }
        if initiator == .retry { next.initialBehavior = own.initialBehavior }
        // A workflow that continues as new whenever its target has changed would otherwise do so without end.
        if next.behavior == .pinned {
            next.declinedTarget = initiator == .retry ? own.declinedTarget : own.notifiedTarget ?? own.declinedTarget
        }
        return next
    }

    func begin(with versioning: RunVersioning?) { run.state.versioning = versioning }

    func replay(_ past: PastEvent) {
        var new = run.state.versioning ?? RunVersioning()
        switch past.attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            new.forced = Temporal.VersioningOverride(start.versioningOverride)
            let pin = WorkerVersion(try? Temporal.WorkerDeploymentVersion(decoding: start.inheritedPinnedVersion))
            let info = try? Temporal.InheritedAutoUpgradeInfo(decoding: start.inheritedAutoUpgradeInfo)
            new.version = (pin.isUnversioned ? WorkerVersion(info?.sourceDeploymentVersion) : pin).text
            new.isInherited = !new.version.isEmpty
            new.behavior = !new.isInherited ? .unspecified : pin.isUnversioned ? .autoUpgrade : .pinned
            new.initialBehavior = info?.continueAsNewInitialVersioningBehavior ?? .unspecified
        case .workflowTaskCompletedEventAttributes(let end)
        where run.state.versioningBox != nil || !end.deploymentVersion.isEmpty || !end.workerDeploymentName.isEmpty:
            let worker = WorkerVersion(try? Temporal.WorkerDeploymentVersion(decoding: end.deploymentVersion))
            new.didComplete(on: worker, as: end.versioningBehavior)
            new.unversionedDeployment = worker.isUnversioned ? end.workerDeploymentName : ""
            if past.isImport { new.taskVersion = new.version }
        case .workflowExecutionOptionsUpdatedEventAttributes(let options):
            new.forced = options.unsetVersioningOverride ? nil : .init(options.versioningOverride) ?? new.forced
        default: return
        }
        if run.state.versioningBox != nil || new != RunVersioning() { run.state.versioning = new }
    }

    func pass(toReset next: ResetRun, _: borrowing Change) throws(ExecutionRejection) {
        next.events += try next.state.takeOptions(of: run.state, next.command.request, in: next.namespace)
    }

    func pass(toSuccessor next: Successor, _: borrowing Change) {
        let queue = next.state.request.taskQueue.name
        next.state.versioning = inheritedVersioning(forSuccessorOn: queue, next.initiator, next.versioningBehavior)
    }

    func obstacle(to _: Move) -> Move.Obstacle? { nil }
}

extension RunStarts {
    /// The versioning of the run that the command begins. Refuses an override that no worker could obey.
    func versioning(for start: ExecutionCommand.Start) throws(ExecutionRejection) -> RunVersioning? {
        guard start.parent != nil || !start.request.versioningOverride.isEmpty, engine.rules.hasDeployments else {
            return nil
        }
        let queue = start.request.taskQueue.name
        let parent = start.parent.flatMap {
            engine.scope.owns(id: $0.execution.workflowID) ? engine.cache[$0.run] : nil
        }
        let inherited =
            start.inherited
            ?? parent?.version.inheritedVersioning(forRunOn: queue, withOneTime: engine.rules.inheritsOneTimeOverrides)
        guard let override = try engine.scope.checked(start.request.versioningOverride, on: queue, pin: .unversioned)
        else {
            // A call that starts the next one would keep its build forever.
            return engine.objects.isCall(start.request) ? nil : inherited
        }
        return RunVersioning(forced: override)
    }
}

extension RunVersioning {
    /// Adds the versioning of a new run to its first event.
    func record(in event: inout Temporal.WorkflowExecutionStartedEventAttributes) {
        event.versioningOverride = forced?.encoded() ?? []
        guard isInherited else { return }
        let source = WorkerVersion(version).message
        if behavior == .pinned {
            event.inheritedPinnedVersion = source?.encoded() ?? []
        } else {
            event.inheritedAutoUpgradeInfo = Temporal.InheritedAutoUpgradeInfo(
                sourceDeploymentVersion: source, continueAsNewInitialVersioningBehavior: initialBehavior
            ).encoded()
        }
    }
}
