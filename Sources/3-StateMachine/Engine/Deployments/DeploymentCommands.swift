import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

// What polls and operators do to worker deployments.
extension ExecutionMachine {
    /// A change of the routing always has room: it may be the way back from a bad version.
    fileprivate func requireRoom(for new: DeploymentRecord?, replacing old: DeploymentRecord?)
        throws(ExecutionRejection)
    {
        guard let new else { return }
        if let old, old.routing.revision != new.routing.revision, old.versions.count == new.versions.count { return }
        if old == nil, scope.deployments?.count ?? 0 >= Deployments.countMax {
            throw .precondition(
                "namespace '\(scope.name)' has \(Deployments.countMax) worker deployments, which is all that it may have: delete one"
            )
        }
        let byteCount = new.encoded().count
        let added = byteCount - (old?.encoded().count ?? 0)
        let total = namespaces.held.reduce(added) { $0 + ($1.deployments?.byteCount ?? 0) }
        guard added > 0, byteCount > Deployments.recordByteCountMax || total > Deployments.byteCountMax else { return }
        throw .precondition(
            "worker deployment '\(new.name)' cannot grow: it may have \(Deployments.recordByteCountMax) bytes, and all of a "
                + "cluster \(Deployments.byteCountMax). Delete old versions or their metadata")
    }
}

/// One deployment while a command changes it. A refusal discards it.
private struct DeploymentEdit {
    let name: String
    /// Nil: there is no such deployment.
    var record: DeploymentRecord?
    let index: LogIndex
    let now: Int64
    let namespace: Namespace.Number
    let runCounts: [VersionUse: Int]
    let unpolledBuilds: [String]
    let rules: Rules

    private func existing() throws(ExecutionRejection) -> DeploymentRecord {
        guard let record else { throw .noDeployment(name) }
        return record
    }

    private func existingOrNew(by identity: String) -> DeploymentRecord {
        record
            ?? DeploymentRecord(
                namespace: namespace, name: name, createdMilliseconds: now, modifier: identity,
                routing: DeploymentRouting(changedIndex: index))
    }

    private func pinnedCount(_ build: String) -> Int {
        runCounts[VersionUse(.init(deployment: name, build: build), isPinned: true)] ?? 0
    }

    /// Returns the index of the version, and adds the version if it is new.
    private func add(_ build: String, to record: inout DeploymentRecord) throws(ExecutionRejection) -> Int {
        if let place = record.place(of: build) { return place }
        if record.versions.count >= Deployments.versionCountMax {
            let unused = record.versions.map(\.buildID).firstIndex { build in
                !record.isActive(build) && pinnedCount(build) == 0 && unpolledBuilds.contains { $0.isExactly(build) }
            }
            guard let unused else {
                throw .precondition(
                    "worker deployment '\(name)' has \(Deployments.versionCountMax) versions, and all are in use: delete one"
                )
            }
            record.versions.remove(at: unused)
        }
        record.versions.append(
            VersionRecord(
                buildID: build, createdMilliseconds: now, drainageMilliseconds: pinnedCount(build) > 0 ? now : 0))
        return record.versions.count - 1
    }

    // MARK: - Creating and deleting

    mutating func apply(_ join: JoinVersion) throws(ExecutionRejection) {
        var new = existingOrNew(by: join.identity)
        let version = WorkerVersion(join.version)
        let place = try add(version.build, to: &new)
        let queues = new.versions[place].queues
        guard !queues.contains(where: { $0.type == join.queue.type && $0.name.isExactly(join.queue.name) }) else {
            return
        }
        guard queues.count < Deployments.queueCountMax else {
            throw .precondition(
                "version '\(version.label)' has \(Deployments.queueCountMax) task queues, which is all that it may have: "
                    + "poll '\(join.queue.name)' with another deployment")
        }
        new.versions[place].queues.append(join.queue)
        record = new
    }

    mutating func apply(_ request: Temporal.CreateWorkerDeploymentRequest) throws(ExecutionRejection) {
        if let record {
            if request.requestID.repeats(record.requestID) { return }
            throw .exists("Worker Deployment with name \"\(name)\" already exists")
        }
        record = existingOrNew(by: request.identity)
        record?.requestID = request.requestID
    }

    mutating func apply(_ request: Temporal.CreateWorkerDeploymentVersionRequest) throws(ExecutionRejection) {
        var new = try existing()
        let version = WorkerVersion(request.deploymentVersion)
        if let place = new.place(of: version.build) {
            if request.requestID.repeats(new.versions[place].requestID) { return }
            throw .exists("Worker Deployment Version \"\(version.label)\" already exists")
        }
        let place = try add(version.build, to: &new)
        (new.versions[place].requestID, new.versions[place].modifier) = (request.requestID, request.identity)
        record = new
    }

    mutating func delete() throws(ExecutionRejection) {
        guard record?.versions.isEmpty ?? true else {
            throw .precondition("deployment has versions, can't be deleted: delete the versions of '\(name)' first")
        }
        record = nil
    }

    mutating func apply(_ request: Temporal.DeleteWorkerDeploymentVersionRequest) throws(ExecutionRejection) {
        let version = WorkerVersion(request.deploymentVersion)
        guard var new = record, let place = new.place(of: version.build) else { return }
        try new.requireManager(request.identity)
        guard !new.isActive(version.build) else {
            throw .precondition(
                "version '\(version.label)' cannot be deleted since it is current or ramping: route its tasks to another one first"
            )
        }
        guard request.skipDrainage || pinnedCount(version.build) == 0 else {
            let others = rules.countsBusyVersions ? ", or have tasks that it executes" : ""
            throw .precondition(
                "version '\(version.label)' cannot be deleted since it is draining: \(pinnedCount(version.build)) open "
                    + "workflows are pinned to it\(others). Wait for them, or move them")
        }
        new.versions.remove(at: place)
        if !request.identity.isEmpty { new.modifier = request.identity }
        record = new
    }

    mutating func apply(_ request: Temporal.UpdateWorkerDeploymentVersionMetadataRequest) throws(ExecutionRejection) {
        var new = try existing()
        let version = WorkerVersion(request.deploymentVersion)
        guard let place = new.place(of: version.build) else { throw .noVersion(version) }
        new.versions[place].metadata.merge(request.upsertEntries) { $1 }
        for key in request.removeEntries { new.versions[place].metadata[key] = nil }
        new.versions[place].modifier = request.identity
        record = new
    }

    // MARK: - Routing

    /// Checks a change of the routing, and returns the record that has the version.
    private func prepared(for build: String, mayCreate: Bool, _ token: [UInt8], _ identity: String)
        throws(ExecutionRejection) -> DeploymentRecord
    {
        var new = mayCreate ? existingOrNew(by: identity) : try existing()
        try new.requireToken(token)
        try new.requireManager(identity)
        guard !build.isEmpty, new.place(of: build) == nil else { return new }
        guard mayCreate else { throw .noVersion(.init(deployment: name, build: build)) }
        _ = try add(build, to: &new)
        return new
    }

    mutating func apply(_ request: Temporal.SetWorkerDeploymentCurrentVersionRequest) throws(ExecutionRejection) {
        let build = request.buildID
        // The repetition of a call has a stale token.
        if record?.routing.currentBuildID.isExactly(build) == true { return }
        var new = try prepared(for: build, mayCreate: request.allowNoPollers, request.conflictToken, request.identity)
        let old = new.routing
        (new.routing.currentBuildID, new.routing.currentMilliseconds) = (build, now)
        if old.isRamping, old.rampingBuildID.isExactly(build) { new.routing.setRamp(nil, 0, at: now) }
        if let place = new.place(of: build) { new.versions[place].lastCurrentMilliseconds = now }
        finish(new, changing: [old.currentBuildID, build], by: request.identity)
    }

    mutating func apply(_ request: Temporal.SetWorkerDeploymentRampingVersionRequest) throws(ExecutionRejection) {
        let (build, percentage) = (request.buildID, request.percentage)
        let isRamping = !build.isEmpty || percentage > 0
        if let old = record?.routing, old.isRamping == isRamping, old.rampingBuildID.isExactly(build),
            old.percentage == percentage
        {
            return
        }
        var new = try prepared(for: build, mayCreate: request.allowNoPollers, request.conflictToken, request.identity)
        let old = new.routing
        if isRamping, build.isExactly(old.currentBuildID) {
            throw .precondition("requested ramping version \(new.current.legacyText) is already current")
        }
        new.routing.setRamp(isRamping ? build : nil, percentage, at: now)
        finish(new, changing: [old.rampingBuildID, build], by: request.identity)
    }

    /// - Parameter builds: of the versions whose share of the tasks has changed.
    private mutating func finish(_ changed: DeploymentRecord, changing builds: [String], by identity: String) {
        var new = changed
        (new.routing.changedIndex, new.modifier) = (index, identity)
        new.routing.revision += 1
        for build in builds {
            guard let place = new.place(of: build) else { continue }
            var version = new.versions[place]
            version.routedMilliseconds = now
            if new.isActive(build) {
                version.drainageMilliseconds = 0
                if version.firstActiveMilliseconds == 0 { version.firstActiveMilliseconds = now }
            } else {
                (version.deactivatedMilliseconds, version.drainageMilliseconds) = (now, now)
            }
            new.versions[place] = version
        }
        record = new
    }

    mutating func apply(_ request: Temporal.SetWorkerDeploymentManagerRequest) throws(ExecutionRejection) {
        var new = try existing()
        guard !request.manager.isExactly(new.routing.manager) else { return }
        try new.requireToken(request.conflictToken)
        (new.routing.manager, new.routing.changedIndex, new.modifier) = (request.manager, index, request.identity)
        record = new
    }
}

extension DeploymentRouting {
    /// - Parameter build: nil ends the ramp.
    fileprivate mutating func setRamp(_ build: String?, _ share: Float, at milliseconds: Int64) {
        if isRamping != (build != nil) || !rampingBuildID.isExactly(build ?? "") { rampingMilliseconds = milliseconds }
        (isRamping, rampingBuildID) = (build != nil, build ?? "")
        (percentage, percentageMilliseconds) = (share, milliseconds)
    }
}

extension DeploymentRecord {
    fileprivate func requireToken(_ token: [UInt8]) throws(ExecutionRejection) {
        guard !token.isEmpty, token != routing.conflictToken else { return }
        throw .precondition("conflict token mismatch: worker deployment '\(name)' has changed. Describe it again")
    }

    fileprivate func requireManager(_ identity: String) throws(ExecutionRejection) {
        guard !routing.manager.isEmpty, !routing.manager.isExactly(identity) else { return }
        throw .precondition(
            "ManagerIdentity '\(routing.manager)' is set and does not match user identity '\(identity)'; to proceed, set your "
                + "own identity as the ManagerIdentity, remove the ManagerIdentity, or wait for the other client to do so"
        )
    }
}

extension Temporal.SetWorkerDeploymentManagerRequest {
    fileprivate var manager: String {
        switch self.newManagerIdentity {
        case .managerIdentity(let name): name
        case .self_(let isCaller): isCaller ? identity : ""
        case nil: ""
        }
    }
}

extension ExecutionCommand.Deployment.Action {
    package var deploymentName: String {
        switch self {
        case .join(let join): WorkerVersion(join.version).deployment
        case .create(let request): request.deploymentName
        case .delete(let request): request.deploymentName
        case .setCurrent(let request): request.deploymentName
        case .setRamping(let request): request.deploymentName
        case .setManager(let request): request.deploymentName
        case .createVersion(let request): request.deploymentVersion?.deploymentName ?? ""
        case .deleteVersion(let request): request.deploymentVersion?.deploymentName ?? ""
        case .setMetadata(let request): request.deploymentVersion?.deploymentName ?? ""
        }
    }
}

extension ExecutionRejection {
    package static func noDeployment(_ name: String) -> Self {
        .notFound("no Worker Deployment found with name '\(name)'; does your Worker Deployment have pollers?")
    }

    package static func noVersion(_ version: WorkerVersion) -> Self {
        .notFound(
            "build ID '\(version.build)' not found in Worker Deployment '\(version.deployment)': start a worker of this version"
        )
    }
}

extension ExecutionCommand.Deployment: RulesLevelCommand, RunlessCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard let action = self.action else { throw .invalid("the command changes nothing of a deployment") }
        let name = action.deploymentName
        let old = engine.scope.deployments?[name]
        var edit = DeploymentEdit(
            name: name, record: old, index: change.index, now: change.now, namespace: engine.scope.number,
            runCounts: engine.scope.deployments?.runCounts ?? [:], unpolledBuilds: self.unpolledBuildIDs,
            rules: engine.rules)
        switch action {
        case .join(let join): try edit.apply(join)
        case .create(let request): try edit.apply(request)
        case .delete: try edit.delete()
        case .setCurrent(let request): try edit.apply(request)
        case .setRamping(let request): try edit.apply(request)
        case .setManager(let request): try edit.apply(request)
        case .createVersion(let request): try edit.apply(request)
        case .deleteVersion(let request): try edit.apply(request)
        case .setMetadata(let request): try edit.apply(request)
        }
        if edit.record != old {
            try engine.requireRoom(for: edit.record, replacing: old)
            engine.keep(edit.record, as: name, in: engine.scope, &change)
            engine.didChangeSettings(of: engine.scope, change)
        }
        return .routed(before: old?.routing ?? .init(), conflictToken: edit.record?.routing.conflictToken ?? [])
    }
}
