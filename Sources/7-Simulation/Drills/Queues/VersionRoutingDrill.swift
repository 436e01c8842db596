import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Waiting tasks follow the routing, and a version that has lost its share drains.
struct VersionRoutingDrill: QueueDrill {
    let client: Exercise

    func playRamps() async throws {
        try await join(["a", "b"])
        try await expectStatus(of: "a", .inactive)
        let ids = (0..<6).map { "run-\($0)-\(client.random.draw(0...999))" }
        for id in ids { try await start(id) }
        try await setCurrent("a")
        // A ramp takes whole hundredths of a percent.
        let buckets: [UInt64] = ids.map { StableHash.workflow($0, in: namespace) % 10_000 }
        let middle = buckets.sorted()[3]
        let ends: [UInt64] = shuffled([0, 10_000]) + shuffled([middle, middle + 1])
        for end in ends {
            try await ramp("b", to: Float(end) / 100)
            let count = buckets.count { $0 < end }
            for (build, share) in [("a", ids.count - count), ("b", count)] {
                try await client.wait(for: "the backlog of \(build) at \(end)", toBe: [Int64(share)]) {
                    try await describe(build).versionTaskQueues.compactMap { $0.stats?.approximateBacklogCount }
                }
            }
            var found = try await describeQueue(.workflow)
            found.versioningInfo?.updateTime = nil
            try client.expect("the backlog of all versions", found.stats?.approximateBacklogCount, is: 6)
            try client.expect(
                "the routing of the queue", found.versioningInfo,
                is: .init(
                    currentVersion: "shop.a", currentDeploymentVersion: version("a"),
                    rampingDeploymentVersion: version("b"),
                    rampingVersion: "shop.b", rampingVersionPercentage: Float(end) / 100))
        }
        for (id, bucket) in zip(ids, buckets) { try await take(id, on: bucket < ends[3] ? "b" : "a") }
        try await ramp("", to: 100)
        try await start("plain")
        try await take("plain")
        try await ramp("", to: 0)
        try await startEagerly()
        // A queue of several deployments follows the one that has changed last.
        for (deployment, build) in [("store", "x"), ("bank", "1.2"), ("shop", "b")] {
            try await client.waitForLaterTimestamp()
            try await join([build], of: deployment)
            try await setCurrent(build, of: deployment)
            try client.expect(
                "the version of the queue", await describeQueue(.workflow).versioningInfo?.currentDeploymentVersion,
                is: .init(buildID: build, deploymentName: deployment))
        }
    }

    /// Only a worker of the target gets the first task with the answer.
    private func startEagerly() async throws {
        for build in ["a", "b", ""] {
            var request = startRequest("eager" + build)
            request.requestEagerExecution = true
            request.eagerWorkerDeploymentOptions = workerOptions(build)?.encoded() ?? []
            let task = try await client.send(request).eagerWorkflowTask
            try client.expect("an eager start on '\(build)'", task != nil, is: build == "a")
        }
    }

    func playDrainage() async throws {
        try await join(["a", "b"])
        try await join(["a", "b"], .activity)
        try await join(["b"], queue: "new", .activity)
        try await setCurrent("a")
        for id in ["pinned", "upgrading", "busy"] { try await start(id) }
        try await finish(take("pinned", on: "a"), as: .pinned)
        try await finish(take("upgrading", on: "a"), [activity("running"), activity("waiting")], as: .autoUpgrade)
        let task = try await take("busy", on: "a")
        let attempt = try await takeActivity("running", on: "a")
        try await setCurrent("b")
        try await moveBeforeActivity()
        try await wake("pinned")
        let targets = [("main", "a"), ("new", "b"), ("plain", "")]
        try await finish(take("pinned", on: "a"), targets.map { activity($0.0, queue: $0.0) }, as: .pinned)
        var attempts: [Exercise.ActivityTask] = []
        for (queue, build) in targets { attempts.append(try await takeActivity(queue, queue: queue, on: build)) }
        try client.expect(
            "the versions of the attempts",
            await client.describe("pinned")?.pendingActivities.map(\.lastDeploymentVersion),
            is: targets.map { version($0.1) })
        try await client.complete(attempts[0])
        for reason in shuffled(["pin", "task", "attempt"]) {
            try await expectStatus(of: "a", .draining)
            switch reason {
            case "pin": try await client.terminate("pinned")
            case "task": try await finish(task, [success], as: .autoUpgrade)
            default: try await client.complete(attempt)
            }
        }
        try await expectStatus(of: "a", .drained)
        try await client.expectRefusal(of: deletion(of: "a", skipsDrainage: true), with: .failedPrecondition)
        try await queryEndedRun()
        try await start("back") { $0.versioningOverride = pin(to: "a").encoded() }
        try await expectStatus(of: "a", .draining)
        try await client.send(optionsRequest("back", "versioning_override", .init()))
        try await expectStatus(of: "a", .drained)
        for hasAttempt in [false, true] { try await leaveWorkBehind(hasAttempt: hasAttempt) }
    }

    /// A task that a version executes keeps it draining, although the run is pinned elsewhere.
    private func leaveWorkBehind(hasAttempt: Bool) async throws {
        let id = "moved-\(hasAttempt)"
        try await start(id) { $0.versioningOverride = pin(to: "a").encoded() }
        let task = try await take(id, on: "a")
        if hasAttempt { try await finish(task, [activity(id)], as: .pinned) }
        let attempt = hasAttempt ? try await takeActivity(id, on: "a") : nil
        try await client.send(
            optionsRequest(id, "versioning_override", .init(versioningOverride: pin(to: "b").encoded())))
        try await expectStatus(of: "a", .draining)
        if let attempt { try await client.complete(attempt) } else { try await finish(task, as: .pinned) }
        try await expectStatus(of: "a", .drained)
    }

    /// An activity never runs newer code than its workflow, so the workflow first gets a task there.
    private func moveBeforeActivity() async throws {
        var isTaken = false
        client.spawn {
            try await takeActivity("waiting", on: "b")
            isTaken = true
        }
        let task = try await take("upgrading", on: "b")
        let versioning = try await Temporal.WorkflowExecutionVersioningInfo(
            decoding: info(of: "upgrading").versioningInfo)
        try client.expect(
            "the move", versioning.versionTransition, is: .init(version: "shop.b", deploymentVersion: version("b")))
        try client.require(!isTaken, "an activity moves before its workflow")
        try await finish(task, as: .autoUpgrade)
        try await client.wait(for: "the activity on the new version") { isTaken }
    }

    private func queryEndedRun() async throws {
        client.spawn {
            let task = try await take("pinned", on: "a")
            try await client.send(
                Temporal.RespondQueryTaskCompletedRequest(
                    taskToken: task.taskToken, completedType: .answered, namespace: namespace))
        }
        _ = try await client.poll(
            Temporal.QueryWorkflowRequest(
                namespace: namespace, execution: .init(workflowID: "pinned"), query: .init(queryType: "state")))
    }

    /// Operators must insist before they leave tasks without workers.
    func playGuards() async throws {
        try await join(["a", "b", "c"])
        try await join(["a"], queue: "idle", .activity)
        try await join(["a", "c"], queue: "busy")
        let queues = try await describe("a").workerDeploymentVersionInfo?.taskQueueInfos.map {
            "\($0.name) \($0.type.rawValue)"
        }
        try client.expect("the queues of a version", queues, is: ["main 1", "idle 2", "busy 1"])
        try await setCurrent("a")
        try await start("run", queue: "busy")
        for build in ["b", "c"] {
            let share = Temporal.SetWorkerDeploymentRampingVersionRequest(
                namespace: namespace, deploymentName: "shop", buildID: build, allowNoPollers: true)
            let all = Temporal.SetWorkerDeploymentCurrentVersionRequest(
                namespace: namespace, deploymentName: "shop", buildID: build, allowNoPollers: true)
            try client.expect(
                "a ramp of \(build)", await client.send(share, unless: .failedPrecondition) != nil, is: build == "c")
            try client.expect(
                "a switch to \(build)", await client.send(all, unless: .failedPrecondition) != nil, is: build == "c")
        }
        try await ramp("b", to: 1)
        try await setCurrent("b")
        try await take("run", queue: "busy")
        try await start("pinned") { $0.versioningOverride = pin(to: "a").encoded() }
        // A later leader knows only after 70 s that no worker polls.
        for _ in 0..<8 {
            if try await client.send(deletion(of: "c", skipsDrainage: false), unless: .failedPrecondition) != nil {
                break
            }
            try await client.sleep(milliseconds: 10_000)
        }
        try await client.expectRefusal(of: deletion(of: "a", skipsDrainage: false), with: .failedPrecondition)
        try await client.send(deletion(of: "a", skipsDrainage: true))
        for build in ["a", "c"] {
            let options = Temporal.WorkflowExecutionOptions(versioningOverride: pin(to: build).encoded())
            try await client.expectRefusal(
                of: optionsRequest("run", "versioning_override", options), with: .failedPrecondition)
        }
        // A poll brings the version back, with its runs.
        try await take("pinned", on: "a")
        try await expectStatus(of: "a", .draining)
    }

    private func deletion(of build: String, skipsDrainage: Bool) -> Temporal.DeleteWorkerDeploymentVersionRequest {
        .init(namespace: namespace, deploymentVersion: version(build), skipDrainage: skipsDrainage)
    }

    private func describe(_ build: String) async throws -> Temporal.DescribeWorkerDeploymentVersionResponse {
        try await client.send(
            Temporal.DescribeWorkerDeploymentVersionRequest(
                namespace: namespace, deploymentVersion: version(build), reportTaskQueueStats: true))
    }

    private func expectStatus(of build: String, _ status: Temporal.WorkerDeploymentVersionStatus) async throws {
        let info = try await describe(build).workerDeploymentVersionInfo
        try client.expect("version \(build)", info?.status, is: status)
        try client.expect("its drainage", info?.drainageInfo?.status == .draining, is: status == .draining)
    }
}
