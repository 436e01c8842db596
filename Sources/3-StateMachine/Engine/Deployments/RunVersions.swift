import RaftoralEngineMessages
import RaftoralTemporalMessages

extension ExecutionState {
    /// Nil: the run has met no versioned worker, and has had no override.
    package internal(set) var versioning: RunVersioning? {
        get { if case .versioning(let versioning)? = versioningBox { versioning } else { nil } }
        set { versioningBox = newValue.map { .versioning($0) } }
    }

    /// The search attributes that lists show. Workers and later runs get only those of the request.
    package var listedAttributes: Temporal.SearchAttributes? {
        guard let versioning else { return attributesWithProblems }
        var attributes = attributesWithProblems ?? .init()
        versioning.add(to: &attributes)
        return attributes
    }
}

extension RunVersioning {
    /// Versions that a run lists in `TemporalUsedWorkerDeploymentVersions`. The oldest is dropped first.
    private static var usedVersionCountMax: Int { 20 }

    /// The version that gets all its workflow tasks; unversioned if it follows its target.
    var pin: WorkerVersion { forced.map(\.target) ?? WorkerVersion(behavior == .pinned ? version : "") }

    /// A worker has completed a workflow task.
    mutating func didComplete(on worker: WorkerVersion, as behavior: Temporal.VersioningBehavior) {
        (version, self.behavior) = (worker.text, worker.isUnversioned ? .unspecified : behavior)
        (hasCompletedTask, isMoving, nextVersion) = (true, false, "")
        if case .oneTime? = forced?.override, forced?.target == worker { forced = nil }
        guard !worker.isUnversioned, !usedVersions.contains(where: { $0.isExactly(worker.text) }) else { return }
        usedVersions = Array((usedVersions + [worker.text]).suffix(Self.usedVersionCountMax))
    }

    private var shown: WorkerVersion { pin.isUnversioned ? WorkerVersion(version) : pin }

    package var deploymentName: String { shown.isUnversioned ? unversionedDeployment : shown.deployment }

    /// Adds what lists show of it.
    func add(to attributes: inout Temporal.SearchAttributes) {
        func show(_ name: String, _ text: String) {
            if !text.isEmpty { attributes.indexedFields[name] = .init(text: text, type: "Keyword") }
        }
        show("TemporalWorkerDeployment", deploymentName)
        show("TemporalWorkerDeploymentVersion", shown.label)
        show(
            "TemporalWorkflowVersioningBehavior",
            !pin.isUnversioned ? "Pinned" : forced != nil || behavior == .autoUpgrade ? "AutoUpgrade" : "")
        guard !usedVersions.isEmpty else { return }
        attributes.indexedFields["TemporalUsedWorkerDeploymentVersions"] = .init(
            keywords: usedVersions.map { WorkerVersion($0).label })
    }

    /// The values of the search attribute `BuildIds`.
    var buildIDs: [String] {
        pin.isUnversioned ? usedVersions.map { "versioned:\(WorkerVersion($0).build)" } : ["pinned:\(pin.label)"]
    }

    /// The version to which the run is on its way: a worker there has its task, has failed at it, or is about to get it.
    private func transition(with task: PendingWorkflowTask?) -> WorkerVersion? {
        if let task, task.isStarted || task.attempt > 1, pin.isUnversioned, !taskVersion.isExactly(version) {
            return WorkerVersion(taskVersion)
        }
        return isMoving ? WorkerVersion(nextVersion) : nil
    }

    package func info(with task: PendingWorkflowTask?) -> Temporal.WorkflowExecutionVersioningInfo? {
        let next = transition(with: task)
        guard !version.isEmpty || self.forced != nil || next != nil else { return nil }
        var forced = self.forced
        forced?.fillOlderFields()
        return .init(
            behavior: behavior, version: version, deploymentVersion: WorkerVersion(version).message,
            versioningOverride: forced,
            versionTransition: next.map { .init(version: $0.legacyText, deploymentVersion: $0.message) },
            continueAsNewInitialVersioningBehavior: hasCompletedTask ? .unspecified : initialBehavior)
    }
}

extension Execution { package var version: VersionPart { VersionPart(run: self) } }

/// Decides which version gets the tasks of a run. The leader matches by the same rules, but the routing may change before its
/// entry is applied.
/// - State: `versioning`, `versioningBox`, `versionMemory`.
package struct VersionPart: RunPart {
    package let run: Execution

    struct Memory {
        /// The version under which the engine counts the run.
        var counted = VersionUse.unversioned
    }

    package var current: RunVersioning? { run.state.versioning }
    var counted: VersionUse { run.versionMemory.counted }

    func didFetch() { run.versionMemory.counted = versionUse }

    /// False for nearly all runs of a namespace without worker deployments.
    var mayBeVersioned: Bool { run.state.versioningBox != nil || run.namespace?.deployments != nil }

    package var route: TaskRoute {
        var route = TaskRoute(hash: run.workflowHash)
        guard let versioning = run.state.versioning else { return route }
        route.pin = versioning.pin
        if versioning.initialBehavior == .useRampingVersion, !versioning.hasCompletedTask {
            route.bucket = TaskRoute.rampingBucket
        }
        return route
    }

    /// The version that gets all workflow tasks of the run, and of its repair. Nil: they follow the deployment.
    package var pinLabel: String? { current.flatMap { $0.pin.isUnversioned ? nil : $0.pin.label } }

    private var queueName: String { run.request.taskQueue.name }

    /// The version whose workers get its workflow tasks and queries.
    package var ofNextTask: WorkerVersion {
        mayBeVersioned ? run.namespace?.version(for: route, on: queueName, .workflow) ?? .unversioned : .unversioned
    }

    /// While the run moves to another version, its activities are in no queue.
    package var isMoving: Bool { run.state.versioningBox != nil && run.state.versioning?.isMoving == true }

    /// A run counts as pinned to the worker that has its workflow task, which may yet pin it.
    var versionUse: VersionUse {
        guard let versioning = run.state.versioning, run.isRunning else { return .unversioned }
        guard versioning.pin.isUnversioned else { return VersionUse(versioning.pin, isPinned: true) }
        return VersionUse(
            WorkerVersion(run.workflowTask.isStarted ? versioning.taskVersion : versioning.version),
            isPinned: run.workflowTask.isStarted)
    }

    /// The versions whose workers execute a task of the run, or that its unstarted children inherit, in order. It counts as pinned to them, too.
    func busyVersions(besides own: VersionUse) -> [VersionUse] {
        var busy: [VersionUse] = []
        func add(_ version: WorkerVersion) {
            let use = VersionUse(version, isPinned: true)
            if !version.isUnversioned, use != own, !busy.contains(use) { busy.append(use) }
        }
        // An override may have pinned the run to another version meanwhile.
        if run.workflowTask.isStarted { add(ofLastTask) }
        for activity in run.activities.open where activity.isStarted { add(WorkerVersion(activity.version)) }
        if !run.activities.lingering.isEmpty {
            let eventIDs = Set(run.activities.lingering.map(\.token.scheduledEventID))
            for activity in run.activities.abandoned where eventIDs.contains(activity.scheduledEventID) {
                add(WorkerVersion(activity.version))
            }
        }
        for remote in run.outbox.remote { if let inherited = remote.versioning { add(inherited.pin) } }
        if !run.isRunning, let pin = current?.pin {
            for message in run.state.undeliveredMessages { if case .startChild = message.content { add(pin) } }
        }
        return busy.ordered()
    }

    /// The state has them, because a run from before protocol level 8 is counted only with its next change.
    var countedBusyVersions: [VersionUse] {
        run.state.versioning?.busyVersions.map { VersionUse(WorkerVersion($0), isPinned: true) } ?? []
    }

    // MARK: - Workflow tasks

    /// The version of the worker that has the workflow task, or had the last one.
    var ofLastTask: WorkerVersion {
        run.state.versioningBox == nil ? .unversioned : WorkerVersion(current?.taskVersion ?? "")
    }

    /// A pinned run learns whether new runs would go to another version, so that it can continue as new there.
    func didHandOut(to worker: WorkerVersion) {
        guard !worker.isUnversioned || run.state.versioningBox != nil else { return }
        var versioning = run.state.versioning ?? RunVersioning()
        (versioning.taskVersion, versioning.isTargetChanged) = (worker.text, false)
        if versioning.forced != nil {
            (versioning.notifiedTarget, versioning.declinedTarget) = (nil, nil)
        } else if versioning.behavior == .pinned {
            let target = run.namespace?.routing(of: queueName, .workflow)?.target(of: route.bucket) ?? .unversioned
            if target == versioning.pin {
                (versioning.notifiedTarget, versioning.declinedTarget) = (nil, nil)
            } else if versioning.declinedTarget.map({ WorkerVersion($0) }) != target {
                versioning.isTargetChanged = true
                (versioning.notifiedTarget, versioning.declinedTarget) = (target.text, nil)
            }
        }
        run.state.versioning = versioning
    }

    /// Takes the behavior that the worker reports, and adds it to the event.
    func recordVersion(
        of request: Temporal.RespondWorkflowTaskCompletedRequest,
        in event: inout Temporal.WorkflowTaskCompletedEventAttributes,
        _ change: inout Change
    ) {
        var named = ""
        if !request.deploymentOptions.isEmpty, change.rules.fillsAllFields, ofLastTask.isUnversioned {
            named = (try? Temporal.WorkerDeploymentOptions(decoding: request.deploymentOptions))?.deploymentName ?? ""
        }
        guard run.state.versioningBox != nil || !named.isEmpty else { return }
        var versioning = run.state.versioning ?? RunVersioning()
        versioning.unversionedDeployment = named
        let (worker, before, wasMoving) = (ofLastTask, route, versioning.isMoving)
        versioning.didComplete(
            on: worker, as: change.injectedBugs.contains(.forgetsPins) ? .autoUpgrade : request.versioningBehavior)
        run.state.versioning = versioning
        (event.versioningBehavior, event.workerDeploymentName) = (
            versioning.behavior, worker.isUnversioned ? named : worker.deployment
        )
        event.deploymentVersion = worker.message?.encoded() ?? []
        if wasMoving || route != before { run.activities.requeue(&change) }
    }

    // MARK: - Activities

    func didHandOutActivity(to worker: WorkerVersion) {
        // The machine counts only runs that have one.
        if !worker.isUnversioned, run.state.versioningBox == nil { run.state.versioning = RunVersioning() }
    }

    func takes(_ activity: PendingActivity, on worker: WorkerVersion) -> Bool {
        guard mayBeVersioned, let namespace = run.namespace else { return worker.isUnversioned }
        return !isMoving
            && worker == namespace.version(for: route, on: activity.attributes.taskQueue.name, .activity)
    }

    /// An activity must not run newer code than the workflow that gets its result. So the workflow moves to its target first.
    func mustMove(before worker: WorkerVersion) -> Bool {
        guard mayBeVersioned, !run.isSwiftWorkflow, run.workflowTask.previousStartedEventID > 0 else { return false }
        let versioning = run.state.versioning ?? RunVersioning()
        return versioning.pin.isUnversioned && worker != WorkerVersion(versioning.version) && worker == ofNextTask
    }

    /// The next workflow task that completes ends the move.
    func move(to worker: WorkerVersion, _ change: inout Change) {
        var versioning = run.state.versioning ?? RunVersioning()
        (versioning.isMoving, versioning.nextVersion) = (true, worker.text)
        run.state.versioning = versioning
        for activity in run.activities.open { run.activities.withdraw(activity) }
        _ = run.workflowTask.leaveStickyQueue(&change)
        run.workflowTask.schedule(&change)
    }

    // MARK: - Counts

    /// Brings the counts up to a run that has changed. They make the drainage of a version exact.
    func didChange(in engine: ExecutionMachine, _ change: inout Change) {
        if run.state.versioningBox != nil { recount(in: engine, &change) }
    }

    /// The run continues in another group, so no version has drained.
    func didDrop(in engine: ExecutionMachine) {
        guard let namespace = run.namespace, let deployments = namespace.deployments else { return }
        for use in storedVersionUses where deployments.runCounts[use] != nil {
            deployments.runCounts.add(-1, to: use)
            engine.deploymentChanges.counts[namespace.number, default: []].insert(use)
        }
    }

    /// An import replaces the state of the run. The next count has to find what the last one has added.
    func passCounts(to next: inout ExecutionState) {
        guard let current else { return }
        if next.versioningBox == nil { next.versioning = RunVersioning() }
        next.versioning?.busyVersions = current.busyVersions
    }

    private func recount(in engine: ExecutionMachine, _ change: inout Change) {
        let (own, wereBusy) = (versionUse, countedBusyVersions)
        let busy = engine.rules.countsBusyVersions ? busyVersions(besides: own) : []
        guard run.versionMemory.counted != own || wereBusy != busy, let namespace = run.namespace else { return }
        let (old, new) = ([run.versionMemory.counted] + wereBusy, [own] + busy)
        run.versionMemory.counted = own
        if wereBusy != busy { run.state.versioning?.busyVersions = busy.map(\.version.text) }
        let (ended, begun) = (old.filter { !new.contains($0) }, new.filter { !old.contains($0) })
        for (use, step) in ended.map({ ($0, -1) }) + begun.map({ ($0, 1) }) where !use.version.isUnversioned {
            let deployments = namespace.madeDeployments
            let before = deployments.runCounts[use] ?? 0
            let after = max(0, before + step)
            deployments.runCounts[use] = after == 0 ? nil : after
            engine.deploymentChanges.counts[namespace.number, default: []].insert(use)
            guard use.isPinned, before == 0 || after == 0, var record = deployments[use.version.deployment],
                !record.isActive(use.version.build), let place = record.place(of: use.version.build)
            else { continue }
            record.versions[place].drainageMilliseconds = namespace.drainageTime(of: record.versions[place], change)
            engine.keep(record, as: record.name, in: namespace, &change)
        }
    }

    /// Where `version_counts` has this run.
    package var storedVersionUses: [VersionUse] {
        (versionUse.version.isUnversioned ? [] : [versionUse]) + countedBusyVersions
    }
}
