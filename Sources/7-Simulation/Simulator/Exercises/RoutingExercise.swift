import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A deployment moves between two versions at random. After each change, pinned and auto-upgrading runs execute an activity.
final class RoutingExercise {
    private let client: Exercise
    private var model = RoutingModel()
    private var ids: [String] = []
    private var signalCount = 0
    /// By the name of a signal: the builds that have completed the first task of its run, and the task that saw the signal.
    private var sightings: [String: (first: String, last: String)] = [:]

    private static let builds = ["a", "b"]

    init(_ client: Exercise) { self.client = client }

    private var other: String { model.current == "a" ? "b" : "a" }

    func play() async throws {
        Self.builds.forEach(serve)
        for build in Self.builds {
            try await client.wait(for: "the queues of \(build)", toBe: 2) {
                try await describe(build)?.versionTaskQueues.count ?? 0
            }
        }
        for round in 0..<4 {
            try await route(percentage: round == 0 || round == 3 ? nil : client.pick(nil, 0, 30, 70, 100))
            for kind in round == 0 ? ["pinned", "upgrading"] : round == 3 ? [] : [client.pick("pinned", "upgrading")] {
                ids.append("\(client.name)-\(kind)-\(round)")
                try await client.send(client.startRequest(ids[ids.count - 1]))
            }
            if round == 1, !client.isSpread { try await startWithOverride() }
            for id in ids { try await visit(id) }
        }
        try await expectStatus(of: model.current, .current)
        if model.pins.values.contains(other) { try await expectStatus(of: other, .draining) }
        for id in ids {
            // An attempt that outlives its run would keep its version draining.
            try await client.wait(for: "\(id) to be idle") {
                try await client.describe(id).map { $0.pendingActivities.isEmpty && $0.pendingWorkflowTask == nil }
                    == true
            }
            try await client.terminate(id)
        }
        try await expectStatus(of: other, .drained)
    }

    /// The override takes precedence over the code, which upgrades.
    private func startWithOverride() async throws {
        var start = client.startRequest("\(client.name)-overridden")
        let version = Temporal.WorkerDeploymentVersion(buildID: other, deploymentName: client.name)
        start.versioningOverride = Temporal.VersioningOverride(
            override: .pinned(.init(behavior: .pinned, version: version))
        ).encoded()
        ids.append(start.workflowID)
        model.pins[start.workflowID] = other
        try await client.send(start)
    }

    /// The token keeps a call that was given up from undoing a later one.
    private func route(percentage: Float?) async throws {
        let describe = Temporal.DescribeWorkerDeploymentRequest(
            namespace: client.namespace, deploymentName: client.name)
        let token = try await client.send(describe).conflictToken
        if let percentage {
            try await client.send(
                Temporal.SetWorkerDeploymentRampingVersionRequest(
                    namespace: client.namespace, deploymentName: client.name, buildID: other, percentage: percentage,
                    conflictToken: token))
            model.ramp(other, to: percentage)
        } else {
            try await client.send(
                Temporal.SetWorkerDeploymentCurrentVersionRequest(
                    namespace: client.namespace, deploymentName: client.name, buildID: other, conflictToken: token))
            model.setCurrent(other)
        }
        let shown = try await client.send(describe).workerDeploymentInfo?.routingConfig ?? .init()
        try client.expect(
            "the current and the ramping version",
            [shown.currentDeploymentVersion, shown.rampingDeploymentVersion].map { $0?.buildID ?? "" },
            is: [model.current, model.ramping])
        try client.expect("the ramp", shown.rampingVersionPercentage, is: model.percentage)
    }

    /// A change reaches the shards of a spread namespace at different times, so there a run only has to arrive in the end.
    private func visit(_ id: String) async throws {
        try await client.wait(for: "\(id) to reach \(model.builds(for: id))") {
            signalCount += 1
            let signal = "\(signalCount)"
            try await client.signal(id, signal)
            try await client.wait(for: "the activity of \(id)") { sightings[signal] != nil }
            guard let (first, last) = sightings[signal] else { return false }
            let isRight = model.builds(for: id).contains(last)
            try client.require(isRight || client.isSpread, "\(id) has a task on \(last): \(model)")
            if !client.isSpread { model.note(id, on: last) }
            if isPinned(id) { model.pins[id] = first }
            return isRight
        }
    }

    private func isPinned(_ id: String) -> Bool { id.contains("-pinned-") }

    /// The id of an activity is its signal, the first build of its run, and the build that has scheduled it.
    private func serve(_ build: String) {
        let options = Temporal.WorkerDeploymentOptions(
            deploymentName: client.name, buildID: build, workerVersioningMode: .versioned
        ).encoded()
        client.serveWorkflows(deployment: options) { [self] id, task in
            let events = task.events
            let builds = events.compactMap { event -> String? in
                if case .workflowTaskCompletedEventAttributes(let end) = event.attributes { end.identity } else { nil }
            }
            let first = builds.first ?? build
            try client.require(!isPinned(id) || first == build, "\(id) of \(first) has a task on \(build)")
            var completion = task.completion(
                events.compactMap(\.signalName).dropFirst(events.count(of: .activityTaskScheduled)).map {
                    .scheduleActivityTaskCommandAttributes(
                        .init(retried: "\($0) \(first) \(build)", queue: client.name))
                })
            completion.identity = build
            completion.versioningBehavior = isPinned(id) ? .pinned : .autoUpgrade
            return completion
        }
        client.serveActivities(deployment: options) { [self] task in
            let id = task.workflowExecution?.workflowID ?? ""
            let words = task.activityID.split(separator: " ").map(String.init)
            // The routing stays the same until the first attempt has come.
            let isBound = isPinned(id) || sightings[words[0]] == nil && !client.isSpread
            try client.require(
                !isBound || words.last == build, "activity \(task.activityID) of \(id) has come to \(build)")
            sightings[words[0]] = (words[1], words[2])
            try await client.complete(task)
        }
    }

    private func describe(_ build: String) async throws -> Temporal.DescribeWorkerDeploymentVersionResponse? {
        try await client.send(
            Temporal.DescribeWorkerDeploymentVersionRequest(
                namespace: client.namespace, deploymentVersion: .init(buildID: build, deploymentName: client.name)),
            unless: .notFound)
    }

    private func expectStatus(of build: String, _ status: Temporal.WorkerDeploymentVersionStatus) async throws {
        try await client.wait(for: "version \(build) to be \(status)") {
            let seen = try await describe(build)?.workerDeploymentVersionInfo?.status
            // The home of a spread namespace learns of the last end a moment later.
            if seen == .draining, status == .drained, client.isSpread { return false }
            try client.expect("version \(build)", seen, is: status)
            return true
        }
    }
}
