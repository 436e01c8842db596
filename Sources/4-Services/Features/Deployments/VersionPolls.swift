import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import RaftoralWorkflows

// Only the leader runs this code, because only it knows the workers of a version.
extension Workflows {
    /// The first poll of a version on a queue adds both to their deployment, and waits for that entry.
    /// - Parameter options: `temporal.api.deployment.v1.WorkerDeploymentOptions`
    func join(
        _ poller: Poller, _ type: Temporal.TaskQueueType, _ options: [UInt8], in namespace: String,
        then poll: @escaping () -> Void
    ) {
        let (call, version) = (poller.call, poller.version)
        guard options.isEmpty || call.accept(unless: Validation.version(options: options)) else { return }
        guard !version.isUnversioned else { return accept(unversioned: call, poller.capabilities) ? poll() : () }
        guard !poller.isSticky, dispatcher.isLeading,
            engine.namespaces[namespace]?.has(poller.key.name, type, in: version) != true
        else { return poll() }
        let join = JoinVersion(
            version: version.text, queue: VersionQueue(name: poller.key.name, type: type), identity: poller.identity)
        let proceed = { [self] in if !endsPoll(call, of: poller.workerKey, in: namespace) { poll() } }
        guard let shard = engine.namespaces[namespace], !shard.isHome, let router else {
            return add(join, in: namespace, for: call, then: proceed)
        }
        let request = AddVersionQueueRequest(shardNamespace: shard.name, join: join.encoded())
        router.call(request, at: .namespace(shard.name), timeout: patience(of: call)) { [self] result in
            if case .failure(let status) = result { return call.fail(status.ofPoll) }
            let sync = SyncShardRequest(shardNamespace: shard.name, revision: (try? result.get())?.revision ?? 0)
            router.call(sync, at: .shard(shard.name, hash: shard.range.first), timeout: patience(of: call)) {
                if case .failure(let status) = $0 { call.fail(status.ofPoll) } else { proceed() }
            }
        }
    }

    /// The home's part of a first poll at another shard.
    func addVersionQueue(_ call: any ServiceCall, _ request: AddVersionQueueRequest) {
        guard let join = try? JoinVersion(decoding: request.join),
            Validation.version(WorkerVersion(join.version).message) == nil
        else { return call.fail(.invalidArgument, "the request names no version") }
        read(request.shardNamespace, for: call) { [self] home in
            guard home.isHome else { return call.failAsMoved() }
            let respond = { call.respond(AddVersionQueueResponse(revision: home.record.settingsRevision)) }
            guard !home.has(join.queue.name, join.queue.type, in: WorkerVersion(join.version)) else { return respond() }
            add(join, in: home.name, for: call, then: respond)
        }
    }

    private func add(
        _ join: JoinVersion, in namespace: String, for call: any ServiceCall, then body: @escaping () -> Void
    ) {
        let version = WorkerVersion(join.version)
        makeCommand(.join(join), in: namespace, for: call) { [self] command in
            dispatcher.propose(command, in: namespace) { [self] result in
                // Workers end at FAILED_PRECONDITION, but room comes back when an old version is unused or deleted.
                if case .success(.refused(.precondition(let reason))) = result,
                    engine.namespaces[namespace]?.deployments?[version.deployment]?.place(of: version.build) == nil
                {
                    return dispatcher.knowsPollers
                        ? call.fail(.resourceExhausted, reason)
                        : call.fail(
                            .unavailable, "\(reason). Or wait until the new leader knows which versions are unused")
                }
                if call.succeeded(result) != nil { body() }
            }
        }
    }

    /// A worker that asks for versioning must not get the tasks of workers without a version. Returns false if the call has failed.
    private func accept(unversioned call: any ServiceCall, _ capabilities: [UInt8]) -> Bool {
        guard !capabilities.isEmpty,
            (try? Temporal.WorkerVersionCapabilities(decoding: capabilities))?.useVersioning == true
        else { return true }
        call.fail(
            .unimplemented,
            "Raftoral has no versioning by build ids: give the worker a deployment version, as docs/temporal/deployments.md says"
        )
        return false
    }

    /// The command names the versions that a new one may replace, if the deployment is full.
    func makeCommand(
        _ action: ExecutionCommand.Deployment.Action, in name: String, for call: any ServiceCall,
        _ body: @escaping (ExecutionCommand) -> Void
    ) {
        guard let home = engine.namespaces[name], let record = home.deployments?[action.deploymentName],
            record.versions.count >= Deployments.versionCountMax
        else { return body(.deployment(action: action)) }
        survey([record.name], in: home, for: call) { [self] survey in
            let unused = record.versions.filter {
                let version = WorkerVersion(deployment: record.name, build: $0.buildID)
                return !mayHaveWorkers($0, of: record) && !survey.polled.contains(version)
                    && !survey.mayHavePinnedRuns(version)
            }
            body(.deployment(action: action, unpolledBuildIDs: unused.map(\.buildID)))
        }
    }

    /// A new leader does not know the workers before they have polled again.
    func mayHaveWorkers(_ version: VersionRecord, of deployment: DeploymentRecord) -> Bool {
        version.queues.contains {
            let workers = queue(TaskQueueKey($0, version, deployment), $0.type)
            return !dispatcher.knowsPollers
                || workers?.isPolled(within: TaskDispatcher.pollerMemory, now: dispatcher.now) == true
        }
    }
}

extension TaskQueueKey {

    fileprivate init(_ queue: VersionQueue, _ version: VersionRecord, _ deployment: DeploymentRecord) {
        self = TaskQueueKey(deployment.namespace, name: queue.name, type: queue.type)
            .of(WorkerVersion(deployment: deployment.name, build: version.buildID))
    }
}

extension Temporal.TaskQueueVersioningInfo {
    init(_ routing: QueueRouting?) {
        let routing = routing ?? QueueRouting()
        self.init(
            currentVersion: routing.current.legacyText,
            updateTime: .at(routing.changedMilliseconds) ?? .never,
            currentDeploymentVersion: routing.current.message, rampingDeploymentVersion: routing.ramping?.message,
            rampingVersion: routing.ramping?.legacyText ?? "", rampingVersionPercentage: routing.percentage)
    }
}

extension GRPCStatus {
    /// The deadline of a call to another group is not that of the worker's poll.
    fileprivate var ofPoll: GRPCStatus { code == .deadlineExceeded ? GRPCStatus(.unavailable, message) : self }
}

extension Validation {
    fileprivate static func version(options: [UInt8]) -> String? {
        guard let options = try? Temporal.WorkerDeploymentOptions(decoding: options),
            options.workerVersioningMode == .versioned
        else { return nil }
        return version(deployment: options.deploymentName, build: options.buildID)
    }
}
