import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A deployment ramps from one version to the next and back, while pinned and auto-upgrading runs execute one activity after the other.
final class VersionScenario: Scenario {
    private typealias Path = ScenarioClient.Path

    let client: ScenarioClient
    private let builds = ["a", "b"]
    private var workers: [ScenarioWorker] = []
    private var started: [String] = []
    /// By workflow id: the build that has had its last workflow task, once an earlier one has completed.
    private var places: [String: String] = [:]
    private var isEnding = false

    private static let rule = "no pinned run meets another version"

    init(_ client: ScenarioClient) { self.client = client }

    func begin() {
        for build in builds {
            let options = Temporal.WorkerDeploymentOptions(
                deploymentName: client.name, buildID: build, workerVersioningMode: .versioned
            ).encoded()
            let worker = ScenarioWorker(client)
            worker.deploymentOptions = options
            worker.begin { [unowned self, unowned worker] in take($0, by: worker, of: build) }
            workers.append(worker)
            pollActivities(of: build, options, over: client.connect())
        }
        client.expect("polls register their version", "two versions with two queues each")
        awaitVersions(builds[...]) {
            $0.versionTaskQueues.count == 2
        } then: { [unowned self] in
            play([("a", nil), ("b", 50), ("b", nil), ("a", 50), ("a", nil)])
        }
    }

    // MARK: - The operator

    /// Each change of the routing is followed by a new run of either kind.
    private func play(_ steps: ArraySlice<(build: String, percentage: Float?)>) {
        guard let step = steps.first else { return end() }
        client.expect("liveness", "a change of the routing")
        route(to: step.build, step.percentage) { [unowned self] in
            let ids = ["pinned", "upgrading"].map { "\(client.name)-\($0)-\(steps.count)" }
            started += ids
            client.start(ids.map { client.startRequest($0) }[...]) { [unowned self] in
                client.expect("auto-upgrading runs reach the current version", "tasks of all runs after \(step)")
                places = [:]
                awaitRuns(on: step.percentage == nil ? step.build : nil) { [unowned self] in play(steps.dropFirst()) }
            }
        }
    }

    /// The token keeps a call that was given up from undoing a later one.
    private func route(to build: String, _ percentage: Float?, then next: @escaping () -> Void) {
        let describe = Temporal.DescribeWorkerDeploymentRequest(namespace: "default", deploymentName: client.name)
        client.call(Path.describeWorkerDeployment, describe, Temporal.DescribeWorkerDeploymentResponse.self) {
            [unowned self] result in
            let token = (try? result.get())?.conflictToken ?? []
            guard let percentage else {
                let request = Temporal.SetWorkerDeploymentCurrentVersionRequest(
                    namespace: "default", deploymentName: client.name, buildID: build, conflictToken: token)
                return client.call(
                    Path.setWorkerDeploymentCurrentVersion, request,
                    Temporal.SetWorkerDeploymentCurrentVersionResponse.self, completion: { _ in next() })
            }
            let request = Temporal.SetWorkerDeploymentRampingVersionRequest(
                namespace: "default", deploymentName: client.name, buildID: build, percentage: percentage,
                conflictToken: token)
            client.call(
                Path.setWorkerDeploymentRampingVersion, request,
                Temporal.SetWorkerDeploymentRampingVersionResponse.self, completion: { _ in next() })
        }
    }

    private func awaitRuns(on build: String?, then next: @escaping () -> Void) {
        let hasArrived = started.allSatisfy { id in
            places[id].map { isPinned(id) || build == nil || $0 == build } ?? false
        }
        if hasArrived { next() } else { client.after(100) { [unowned self] in awaitRuns(on: build, then: next) } }
    }

    private func awaitVersions(
        _ builds: ArraySlice<String>, _ holds: @escaping (Temporal.DescribeWorkerDeploymentVersionResponse) -> Bool,
        then next: @escaping () -> Void
    ) {
        guard let build = builds.first else { return next() }
        let request = Temporal.DescribeWorkerDeploymentVersionRequest(
            namespace: "default", deploymentVersion: .init(buildID: build, deploymentName: client.name))
        client.call(
            Path.describeWorkerDeploymentVersion, request, Temporal.DescribeWorkerDeploymentVersionResponse.self,
            expects: { $0.code == .notFound }
        ) { [unowned self] result in
            if (try? result.get()).map(holds) == true { return awaitVersions(builds.dropFirst(), holds, then: next) }
            client.after(100) { [unowned self] in awaitVersions(builds, holds, then: next) }
        }
    }

    /// Version b has a pinned run until the last run has ended.
    private func end() {
        client.expect("liveness", "the end of its runs")
        isEnding = true
        expectStatus(.draining) { [unowned self] in
            terminate(started[...]) { [unowned self] in expectStatus(.drained) { [unowned self] in client.finish() } }
        }
    }

    private func expectStatus(_ status: Temporal.WorkerDeploymentVersionStatus, then next: @escaping () -> Void) {
        awaitVersions(["b"]) { [unowned self] version in
            let seen = version.workerDeploymentVersionInfo?.status ?? .unspecified
            // The home of a spread namespace learns of the last end a moment later.
            if seen == .draining, status == .drained, client.isSpread() { return false }
            if seen != status { client.fail(DrainageScenario.rule, "version b is \(seen), not \(status)") }
            return true
        } then: {
            next()
        }
    }

    /// Each run becomes idle first: an attempt that outlives it would keep its version draining.
    private func terminate(_ ids: ArraySlice<String>, then next: @escaping () -> Void) {
        guard let id = ids.first else { return next() }
        let request = Temporal.DescribeWorkflowExecutionRequest(namespace: "default", execution: .init(workflowID: id))
        client.call(Path.describeWorkflowExecution, request, Temporal.DescribeWorkflowExecutionResponse.self) {
            [unowned self] result in
            guard let run = try? result.get(), run.pendingActivities.isEmpty, run.pendingWorkflowTask == nil else {
                return client.after(100) { [unowned self] in terminate(ids, then: next) }
            }
            client.terminate(id) { [unowned self] in terminate(ids.dropFirst(), then: next) }
        }
    }

    // MARK: - The workers

    private func isPinned(_ id: String) -> Bool { id.contains("-pinned-") }

    private func take(_ task: ScenarioWorker.WorkflowTask, by worker: ScenarioWorker, of build: String) {
        let id = task.workflowExecution?.workflowID ?? ""
        var (first, openCount): (String?, Int) = (nil, 0)
        for event in task.events {
            switch event.attributes {
            case .workflowTaskCompletedEventAttributes(let end)?: first = first ?? end.identity
            case .activityTaskScheduledEventAttributes?: openCount += 1
            case .activityTaskCompletedEventAttributes?: openCount -= 1
            default: continue
            }
        }
        if let first {
            if isPinned(id), first != build { client.fail(Self.rule, "\(id) of \(first) has a task on \(build)") }
            places[id] = build
        }
        let activity = Temporal.ScheduleActivityTaskCommandAttributes(
            activityID: "\(build)\(task.startedEventID)", activityType: .init(name: "step"),
            startToCloseTimeout: .init(milliseconds: ScenarioClient.taskTimeoutMilliseconds))
        var request = task.completion(
            openCount > 0 || isEnding ? [] : [.scheduleActivityTaskCommandAttributes(activity)])
        (request.identity, request.versioningBehavior) = (build, isPinned(id) ? .pinned : .autoUpgrade)
        worker.complete(request)
    }

    /// The id of an activity begins with the build that has scheduled it.
    private func pollActivities(of build: String, _ options: [UInt8], over connection: NodeConnection) {
        let request = Temporal.PollActivityTaskQueueRequest(
            namespace: "default", taskQueue: .init(name: client.name, kind: .normal), deploymentOptions: options)
        client.call(
            Path.pollActivityTaskQueue, request, Temporal.PollActivityTaskQueueResponse.self, over: connection,
            waitSeconds: 5
        ) { [unowned self] result in
            pollActivities(of: build, options, over: connection)
            guard let task = try? result.get(), let id = task.workflowExecution?.workflowID else { return }
            if isPinned(id), !task.activityID.hasPrefix(build) {
                client.fail(Self.rule, "activity \(task.activityID) of \(id) has come to \(build)")
            }
            client.after(400) { [unowned self] in
                client.call(
                    Path.respondActivityTaskCompleted,
                    Temporal.RespondActivityTaskCompletedRequest(taskToken: task.taskToken, namespace: "default"),
                    Temporal.RespondActivityTaskCompletedResponse.self, over: connection,
                    expects: { $0.code == .notFound }, completion: { _ in })
            }
        }
    }
}
