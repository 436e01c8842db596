import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralWorkflows

struct DeploymentCalls {
    /// Worker deployments on a page of their list.
    static let pageCountMax = 100

    let workflows: Workflows

    func register(on router: Router) {
        router.serve(create)
        router.serve(describe)
        router.serve(list)
        router.serve(delete)
        router.serve(setCurrent)
        router.serve(setRamping)
        router.serve(setManager)
        router.serve(createVersion)
        router.serve(importQueue)
        router.serve(workflows.addVersionQueue)
        router.serve(describeVersion)
        router.serve(deleteVersion)
        router.serve(updateMetadata)
        router.serve(updateRunOptions)
    }

    /// - Parameter response: gets the routing before the command, and the conflict token after it.
    private func execute(
        _ action: ExecutionCommand.Deployment.Action, in namespace: String, for call: any ServiceCall,
        response: ((DeploymentRouting, [UInt8]) -> any WireMessage)? = nil
    ) {
        workflows.makeCommand(action, in: namespace, for: call) { command in
            guard let response else { return workflows.changeSettings(command, in: namespace, for: call) }
            workflows.changeSettings(command, in: namespace, for: call) { result in
                guard case .routed(let before, let token) = result else { return nil }
                return response(before, token)
            }
        }
    }

    private func description(_ record: DeploymentRecord, _ survey: VersionSurvey) -> DeploymentDescription {
        DeploymentDescription(record: record, survey: survey, nowMilliseconds: workflows.group.milliseconds)
    }

    /// As `read`, with the runs of all shards.
    private func survey(
        _ name: String, in namespace: String, for call: any ServiceCall,
        _ body: @escaping (DeploymentRecord?, VersionSurvey) -> Void
    ) {
        workflows.read(namespace, for: call) { home in
            let record = home.deployments?[name]
            workflows.survey(record == nil ? [] : [name], in: home, for: call) { body(record, $0) }
        }
    }

    /// - Parameter body: gets nil if there is no such deployment.
    private func read(
        _ name: String, in namespace: String, for call: any ServiceCall, _ body: @escaping (DeploymentRecord?) -> Void
    ) {
        workflows.read(namespace, for: call) { body($0.deployments?[name]) }
    }

    // MARK: - Deployments

    func create(_ call: any ServiceCall, _ request: Temporal.CreateWorkerDeploymentRequest) {
        guard call.accept(unless: Validation.deployment(request.deploymentName)) else { return }
        execute(.create(request), in: request.namespaceName, for: call) { _, token in
            Temporal.CreateWorkerDeploymentResponse(conflictToken: token)
        }
    }

    func describe(_ call: any ServiceCall, _ request: Temporal.DescribeWorkerDeploymentRequest) {
        guard call.accept(unless: Validation.deployment(request.deploymentName)) else { return }
        survey(request.deploymentName, in: request.namespaceName, for: call) { record, survey in
            guard let record else { return ExecutionRejection.noDeployment(request.deploymentName).fail(call) }
            call.respond(
                Temporal.DescribeWorkerDeploymentResponse(
                    conflictToken: record.routing.conflictToken, workerDeploymentInfo: description(record, survey).info)
            )
        }
    }

    /// The token of a page is the last name of the page before it.
    func list(_ call: any ServiceCall, _ request: Temporal.ListWorkerDeploymentsRequest) {
        workflows.read(request.namespaceName, for: call) { namespace in
            let rest = (namespace.deployments?.all ?? []).drop {
                !request.nextPageToken.lexicographicallyPrecedes($0.name.utf8)
            }
            let page = rest.prefix(
                request.pageSize > 0 ? min(Int(request.pageSize), Self.pageCountMax) : Self.pageCountMax)
            let last = page.count < rest.count ? page.last?.name ?? "" : ""
            workflows.survey(page.map(\.name), in: namespace, for: call) { survey in
                call.respond(
                    Temporal.ListWorkerDeploymentsResponse(
                        nextPageToken: Array(last.utf8), workerDeployments: page.map { description($0, survey).listed })
                )
            }
        }
    }

    func delete(_ call: any ServiceCall, _ request: Temporal.DeleteWorkerDeploymentRequest) {
        guard call.accept(unless: Validation.deployment(request.deploymentName)) else { return }
        execute(.delete(request), in: request.namespaceName, for: call)
    }

    func setManager(_ call: any ServiceCall, _ request: Temporal.SetWorkerDeploymentManagerRequest) {
        let problem =
            Validation.deployment(request.deploymentName) ?? (request.identity.isEmpty ? "Identity is required" : nil)
        guard call.accept(unless: problem) else { return }
        execute(.setManager(request), in: request.namespaceName, for: call) { before, token in
            Temporal.SetWorkerDeploymentManagerResponse(conflictToken: token, previousManagerIdentity: before.manager)
        }
    }

    // MARK: - Routing

    func setCurrent(_ call: any ServiceCall, _ asked: Temporal.SetWorkerDeploymentCurrentVersionRequest) {
        var request = asked
        let (name, namespace) = (asked.deploymentName, asked.namespaceName)
        guard let build = call.build(asked.buildID, or: asked.version, of: name) else { return }
        request.buildID = build
        requireQueues(in: build, of: name, namespace, isSkipped: asked.ignoreMissingTaskQueues, for: call) {
            [request] in
            execute(.setCurrent(request), in: namespace, for: call) { before, token in
                let previous = WorkerVersion(deployment: name, build: before.currentBuildID)
                return Temporal.SetWorkerDeploymentCurrentVersionResponse(
                    conflictToken: token, previousVersion: previous.legacyText,
                    previousDeploymentVersion: previous.message)
            }
        }
    }

    func setRamping(_ call: any ServiceCall, _ asked: Temporal.SetWorkerDeploymentRampingVersionRequest) {
        var request = asked
        let (name, namespace) = (asked.deploymentName, asked.namespaceName)
        guard (0...100).contains(asked.percentage) else {
            return call.fail(.invalidArgument, "Percentage must be between 0 and 100 (inclusive)")
        }
        guard let build = call.build(asked.buildID, or: asked.version, of: name) else { return }
        request.buildID = build
        requireQueues(in: build, of: name, namespace, isSkipped: asked.ignoreMissingTaskQueues, isRamp: true, for: call)
        {
            [request] in
            execute(.setRamping(request), in: namespace, for: call) { before, token in
                let previous = before.isRamping ? WorkerVersion(deployment: name, build: before.rampingBuildID) : nil
                return Temporal.SetWorkerDeploymentRampingVersionResponse(
                    conflictToken: token, previousVersion: previous?.legacyText ?? "",
                    previousDeploymentVersion: previous?.message, previousPercentage: before.percentage)
            }
        }
    }

    /// Refuses a version that lacks a busy queue of the current one: the tasks of that queue would find no worker.
    private func requireQueues(
        in build: String, of name: String, _ namespace: String, isSkipped: Bool, isRamp: Bool = false,
        for call: any ServiceCall, then body: @escaping () -> Void
    ) {
        read(name, in: namespace, for: call) { record in
            guard !isSkipped, let record, !(isRamp && record.isActive(build)),
                let new = record.place(of: build), let old = record.place(of: record.routing.currentBuildID),
                let space = workflows.engine.namespaces[namespace]
            else { return body() }
            let version = WorkerVersion(deployment: name, build: record.versions[new].buildID)
            // A queue that has moved to another deployment is no longer the concern of this one.
            let missing = record.versions[old].queues.filter {
                !space.has($0.name, $0.type, in: version)
                    && space.routing(of: $0.name, $0.type)?.current == record.current
            }
            workflows.describe(missing, of: record.versions[old], record, for: call) { queues in
                let busy = queues.first { $0.stats?.approximateBacklogCount != 0 || $0.stats?.tasksAddRate != 0 }
                guard let busy else { return body() }
                call.fail(
                    .failedPrecondition,
                    "proposed \(isRamp ? "ramping" : "current") version '\(version.label)' is missing active task queues from "
                        + "the current version, such as '\(busy.name)': start its workers for them, or ignore missing task queues"
                )
            }
        }
    }

    // MARK: - Versions

    func createVersion(_ call: any ServiceCall, _ request: Temporal.CreateWorkerDeploymentVersionRequest) {
        guard call.accept(unless: Validation.version(request.deploymentVersion)) else { return }
        execute(.createVersion(request), in: request.namespaceName, for: call)
    }

    func importQueue(_ call: any ServiceCall, _ request: ImportVersionQueueRequest) {
        let queue = VersionQueue(name: request.taskQueue, type: .init(rawValue: request.taskQueueType))
        guard (1...Validation.nameByteCountMax).contains(queue.name.utf8.count),
            [.workflow, .activity, .nexus].contains(queue.type)
        else { return call.fail(.invalidArgument, "the task queue lacks a type or a name, or its name is too long") }
        let named = Temporal.WorkerDeploymentVersion(buildID: request.buildID, deploymentName: request.deploymentName)
        guard let version = call.version(named, or: "") else { return }
        execute(.join(JoinVersion(version: version.text, queue: queue)), in: request.namespaceName, for: call)
    }

    func describeVersion(_ call: any ServiceCall, _ request: Temporal.DescribeWorkerDeploymentVersionRequest) {
        guard let named = call.version(request.deploymentVersion, or: request.version) else { return }
        survey(named.deployment, in: request.namespaceName, for: call) { record, survey in
            guard let record, let version = record.place(of: named.build).map({ record.versions[$0] }) else {
                return ExecutionRejection.noVersion(named).fail(call)
            }
            let info = description(record, survey).info(of: version)
            func respond(_ queues: [Temporal.DescribeWorkerDeploymentVersionResponse.VersionTaskQueue]) {
                call.respond(
                    Temporal.DescribeWorkerDeploymentVersionResponse(
                        workerDeploymentVersionInfo: info, versionTaskQueues: queues))
            }
            guard request.reportTaskQueueStats else {
                return respond(version.queues.map { .init(name: $0.name, type: $0.type) })
            }
            workflows.describe(version.queues, of: version, record, for: call, completion: respond)
        }
    }

    func deleteVersion(_ call: any ServiceCall, _ asked: Temporal.DeleteWorkerDeploymentVersionRequest) {
        guard let named = call.version(asked.deploymentVersion, or: asked.version) else { return }
        survey(named.deployment, in: asked.namespaceName, for: call) { record, survey in
            if record?.isActive(named.build) == true,
                workflows.refusesDeletion(ofActive: named, in: asked.namespaceName, call)
            {
                return
            }
            // The entry refuses an active version, with a better reason.
            if let record, !record.isActive(named.build), let place = record.place(of: named.build) {
                guard survey.allowsDeletion(of: named, skipsDrainage: asked.skipDrainage, for: call) else { return }
                guard !workflows.mayHaveWorkers(record.versions[place], of: record), !survey.polled.contains(named)
                else {
                    return call.fail(
                        .failedPrecondition,
                        "version '\(named.label)' cannot be deleted since it has active pollers, or the leader is too new to know: "
                            + "stop its workers, and try again after 5 minutes")
                }
            }
            var request = asked
            request.deploymentVersion = named.message
            execute(.deleteVersion(request), in: asked.namespaceName, for: call)
        }
    }

    func updateMetadata(_ call: any ServiceCall, _ asked: Temporal.UpdateWorkerDeploymentVersionMetadataRequest) {
        guard let named = call.version(asked.deploymentVersion, or: asked.version) else { return }
        var request = asked
        request.deploymentVersion = named.message
        execute(.setMetadata(request), in: asked.namespaceName, for: call) { _, _ in
            let record = workflows.engine.namespaces[asked.namespaceName]?.deployments?[named.deployment]
            let entries = record?.versions.first { $0.buildID.isExactly(named.build) }?.metadata
            return Temporal.UpdateWorkerDeploymentVersionMetadataResponse(metadata: .init(entries: entries ?? [:]))
        }
    }

    // MARK: - Runs

    func updateRunOptions(_ call: any ServiceCall, _ request: Temporal.UpdateWorkflowExecutionOptionsRequest) {
        guard call.accept(request.workflowExecution),
            call.accept(unless: Validation.options(request.workflowExecutionOptions, request.updateMask))
        else { return }
        workflows.execute(.runOptions(request: request), in: request.namespaceName, for: call) { result in
            guard case .runOptions(let options) = result else { return nil }
            return Temporal.UpdateWorkflowExecutionOptionsResponse(workflowExecutionOptions: options)
        }
    }
}

// Older clients name a version by one text. Nil: the call has failed.
extension ServiceCall {
    fileprivate func version(_ named: Temporal.WorkerDeploymentVersion?, or text: String) -> WorkerVersion? {
        let named = named ?? WorkerVersion(text).message
        return accept(unless: Validation.version(named)) ? WorkerVersion(named) : nil
    }

    /// Empty: workers without a version.
    fileprivate func build(_ build: String, or text: String, of deployment: String) -> String? {
        if !build.isEmpty {
            return accept(unless: Validation.version(deployment: deployment, build: build)) ? build : nil
        }
        guard accept(unless: Validation.deployment(deployment)) else { return nil }
        if text.isEmpty || text == WorkerVersion.unversionedText { return "" }
        guard let named = version(nil, or: text) else { return nil }
        let problem = "version '\(text)' is not one of the worker deployment '\(deployment)'"
        return accept(unless: named.deployment.isExactly(deployment) ? nil : problem) ? named.build : nil
    }
}
