import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport

/// The worker deployments of a namespace.
struct DeploymentSettings {
    var deployments: [Temporal.WorkerDeploymentInfo] = []
    /// The oldest version of a deployment comes first. Each has its `deploymentVersion` and its queues.
    var versions: [Temporal.WorkerDeploymentVersionInfo] = []

    static func read(from source: any NamespaceClient, _ context: TransferContext) async throws -> Self {
        let names = try await source.names(of: "worker deployments") { token in
            let page = try await source.call(
                Temporal.ListWorkerDeploymentsRequest(namespace: source.namespace, nextPageToken: token))
            return (page.workerDeployments.map(\.name), page.nextPageToken)
        }
        let deployments = try await context.map(names) { try await source.deployment($0) }.compactMap { $0 }
        let named = deployments.flatMap { $0.versionSummaries.reversed() }.map {
            $0.deploymentVersion ?? WorkerVersion($0.version).message
        }
        let versions = try await context.map(named) { try await source.version($0) }
        return Self(deployments: deployments, versions: versions.compactMap { $0 })
    }

    var obstacles: [String] {
        let crowded = deployments.filter { $0.versionSummaries.count > Deployments.versionCountMax }.map {
            "worker deployment '\($0.name)' has more than \(Deployments.versionCountMax) versions: delete some on the source"
        }
        return crowded + versions.compactMap { Validation.version($0.deploymentVersion) }
    }

    func apply(to target: any NamespaceClient, _ context: TransferContext) async throws {
        try await context.each(deployments, showing: "Copying worker deployments") { deployment in
            try await target.call(
                Temporal.CreateWorkerDeploymentRequest(
                    namespace: target.namespace, deploymentName: deployment.name, identity: TemporalSource.identity),
                tolerating: [.alreadyExists])
            for version in versions where version.deploymentVersion?.deploymentName == deployment.name {
                try await add(version, to: target)
            }
            guard let present = try await target.deployment(deployment.name) else { return }
            let isUnrouted = present.routingConfig?.revisionNumber == 0
            guard
                isUnrouted && present.managerIdentity.isEmpty
                    || present.isRoutedByImport && !present.isRouted(like: deployment)
            else { return }
            // Only its manager may route a deployment.
            if !present.managerIdentity.isEmpty { try await setManager("", of: deployment.name, on: target) }
            try await route(like: deployment, isFirst: isUnrouted, on: target)
        }
    }

    private func add(_ version: Temporal.WorkerDeploymentVersionInfo, to target: any NamespaceClient) async throws {
        let (named, identity) = (version.deploymentVersion ?? .init(), TemporalSource.identity)
        try await target.call(
            Temporal.CreateWorkerDeploymentVersionRequest(
                namespace: target.namespace, deploymentVersion: named, identity: identity), tolerating: [.alreadyExists]
        )
        let present = try await target.version(named) ?? .init()
        for queue in version.taskQueueInfos where !present.taskQueueInfos.contains(queue) {
            try await target.call(
                ImportVersionQueueRequest(
                    namespace: target.namespace, deploymentName: named.deploymentName, buildID: named.buildID,
                    taskQueue: queue.name, taskQueueType: queue.type.rawValue))
        }
        let entries = (version.metadata?.entries ?? [:]).filter { present.metadata?.entries[$0.key] == nil }
        guard !entries.isEmpty else { return }
        try await target.call(
            Temporal.UpdateWorkerDeploymentVersionMetadataRequest(
                namespace: target.namespace, deploymentVersion: named, upsertEntries: entries, identity: identity))
    }

    private func route(like deployment: Temporal.WorkerDeploymentInfo, isFirst: Bool, on target: any NamespaceClient)
        async throws
    {
        let (name, routes, identity) = (deployment.name, deployment.routes, TemporalSource.identity)
        func ramp(_ build: String, _ percentage: Float) -> Temporal.SetWorkerDeploymentRampingVersionRequest {
            .init(
                namespace: target.namespace, deploymentName: name, buildID: build, percentage: percentage,
                identity: identity, ignoreMissingTaskQueues: true)
        }
        // Only a version that was once active shows whether it has drained. A ramp of 0 % sends it no task.
        for version in versions where isFirst && [.draining, .drained].contains(version.status) {
            if let named = version.deploymentVersion, named.deploymentName == name {
                try await target.call(ramp(named.buildID, 0))
            }
        }
        try await target.call(
            Temporal.SetWorkerDeploymentCurrentVersionRequest(
                namespace: target.namespace, deploymentName: name, buildID: routes.current, identity: identity,
                ignoreMissingTaskQueues: true))
        try await target.call(ramp(routes.ramping, routes.percentage))
        try await setManager(deployment.managerIdentity, of: name, on: target)
    }

    private func setManager(_ manager: String, of name: String, on target: any NamespaceClient) async throws {
        var request = Temporal.SetWorkerDeploymentManagerRequest(
            namespace: target.namespace, deploymentName: name, identity: TemporalSource.identity)
        request.newManagerIdentity = .managerIdentity(manager)
        try await target.call(request)
    }

    func differences(on target: any NamespaceClient) async throws -> [String] {
        var found: [String] = []
        for version in versions {
            let queues = try await target.version(version.deploymentVersion)?.taskQueueInfos
            if let queues, version.taskQueueInfos.allSatisfy({ queues.contains($0) }) { continue }
            found.append("version '\(version.version)' is missing here, or lacks a task queue")
        }
        for deployment in deployments
        where try await target.deployment(deployment.name).map({ $0.routes != deployment.routes }) ?? true {
            found.append(
                "worker deployment '\(deployment.name)' has another current or ramping version here than on the source: check it"
            )
        }
        return found
    }
}

extension Temporal.WorkerDeploymentInfo {
    fileprivate var isRoutedByImport: Bool { lastModifierIdentity == TemporalSource.identity }
    fileprivate func isRouted(like other: Self) -> Bool {
        routes == other.routes && managerIdentity == other.managerIdentity
    }

    /// An empty build id stands for workers without a version. Old servers name a version only by one text.
    fileprivate var routes: (current: String, ramping: String, percentage: Float) {
        func build(_ named: Temporal.WorkerDeploymentVersion?, _ text: String) -> String {
            named?.buildID ?? (text == WorkerVersion.unversionedText ? "" : WorkerVersion(text).build)
        }
        let routing = routingConfig ?? .init()
        return (
            build(routing.currentDeploymentVersion, routing.currentVersion),
            build(routing.rampingDeploymentVersion, routing.rampingVersion), routing.rampingVersionPercentage
        )
    }
}

extension NamespaceClient {
    fileprivate func deployment(_ name: String) async throws -> Temporal.WorkerDeploymentInfo? {
        let request = Temporal.DescribeWorkerDeploymentRequest(namespace: namespace, deploymentName: name)
        return try await call(request, tolerating: [.notFound])?.workerDeploymentInfo
    }

    fileprivate func version(_ named: Temporal.WorkerDeploymentVersion?) async throws
        -> Temporal.WorkerDeploymentVersionInfo?
    {
        let request = Temporal.DescribeWorkerDeploymentVersionRequest(
            namespace: namespace, version: WorkerVersion(named).text, deploymentVersion: named)
        guard let answer = try await call(request, tolerating: [.notFound]) else { return nil }
        var info = answer.workerDeploymentVersionInfo ?? .init()
        (info.deploymentVersion, info.version) = (named, request.version)
        if info.taskQueueInfos.isEmpty {
            info.taskQueueInfos = answer.versionTaskQueues.map { .init(name: $0.name, type: $0.type) }
        }
        return info
    }
}
