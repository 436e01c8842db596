import RaftoralAuditor
import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// A run gets and loses each kind of override, while its code is pinned or upgrades. The current version is `a`.
final class VersionOverrideDrill: QueueDrill {
    private enum Override: Equatable {
        case unset, upgrade
        case pinned(String)
        case once(String)
    }

    let client: Exercise
    private var forced = Override.unset
    private var behavior = Temporal.VersioningBehavior.unspecified
    /// The builds that have completed its tasks.
    private var builds: [String] = []
    private var updates: [Temporal.WorkflowExecutionOptionsUpdatedEventAttributes] = []

    init(client: Exercise) { self.client = client }

    private var pinnedBuild: String? {
        switch forced {
        case .pinned(let build), .once(let build): build
        case .upgrade: nil
        case .unset: behavior == .pinned ? builds.last : nil
        }
    }

    func play() async throws {
        try await join(["a", "b", "c"])
        try await setCurrent("a")
        try await start("run")
        try await work(as: .autoUpgrade)
        for build in ["", "unknown"] {
            try await client.expectRefusal(of: request(pin(to: build)), with: .failedPrecondition)
        }
        let courses: [[Override]] = [[.pinned("b"), .unset], [.once("c"), .unset], [.pinned("c"), .upgrade, .unset]]
        for declared: Temporal.VersioningBehavior in shuffled([.pinned, .autoUpgrade]) {
            for next in shuffled(courses).joined() {
                let isQueued = client.pick(true, false)
                if isQueued { try await wake("run") }
                try await set(next)
                if !isQueued { try await wake("run") }
                try await work(as: declared)
            }
        }
        try client.expect("the updates", await optionUpdates(of: "run"), is: updates)
        let recorded: [[UInt8]] = try await client.events(of: "run").compactMap {
            if case .workflowTaskCompletedEventAttributes(let end) = $0.attributes {
                end.deploymentVersion
            } else {
                nil
            }
        }
        try client.expect("the versions in the history", recorded, is: builds.compactMap { version($0)?.encoded() })
        try await reset()
    }

    /// The new run has the last override, unless the reset changes it.
    private func reset() async throws {
        // The first has the fields of older clients, and the second keeps the version.
        try await client.send(request(.init(behavior: .pinned, pinnedVersion: "shop.b")))
        try await client.send(request(pin(to: "")))
        try await client.send(
            optionsRequest("run", "priority", .init(priority: Temporal.Priority(priorityKey: 2).encoded())))
        let overrides: [(Temporal.VersioningOverride?, String)] = [
            (nil, "b"), (pin(to: "c"), "c"), (.init(behavior: .autoUpgrade), "a"),
        ]
        for (asked, build) in overrides {
            var reset = Temporal.ResetWorkflowExecutionRequest(
                namespace: namespace, workflowExecution: try await info(of: "run").execution, reason: "drill",
                workflowTaskFinishEventID: 4, requestID: build)
            if let update = asked.map(request) {
                let operation = Temporal.PostResetOperation.UpdateWorkflowOptions(
                    workflowExecutionOptions: update.workflowExecutionOptions, updateMask: update.updateMask)
                reset.postResetOperations = [.init(variant: .updateWorkflowOptions(operation))]
            }
            try await client.send(reset)
            try await take("run", on: build)
        }
        try await client.send(
            Temporal.SignalWithStartWorkflowExecutionRequest(
                namespace: namespace, workflowID: "signaled", workflowType: .init(name: "other"),
                taskQueue: .init(name: "main"), signalName: "go", versioningOverride: pin(to: "c").encoded()))
        try await take("signaled", on: "c")
    }

    private var message: Temporal.VersioningOverride? {
        switch forced {
        case .unset: nil
        case .upgrade: .init(override: .autoUpgrade(true))
        case .pinned(let build): pin(to: build)
        case .once(let build): .init(override: .oneTime(.init(targetDeploymentVersion: version(build))))
        }
    }

    private func request(_ asked: Temporal.VersioningOverride?) -> Temporal.UpdateWorkflowExecutionOptionsRequest {
        optionsRequest("run", "versioning_override", .init(versioningOverride: asked?.encoded() ?? []))
    }

    private func set(_ next: Override) async throws {
        guard next != forced else { return }
        forced = next
        let encoded = message?.encoded() ?? []
        updates.append(
            .init(versioningOverride: encoded, unsetVersioningOverride: next == .unset, identity: "operator"))
        let found = try await client.send(request(message)).workflowExecutionOptions
        try client.expect("the options after \(next)", found, is: .init(versioningOverride: encoded))
        let filter = [
            "TemporalWorkerDeployment = 'shop'",
            "TemporalWorkerDeploymentVersion = 'shop:\(pinnedBuild ?? builds.last ?? "")'",
            "TemporalWorkflowVersioningBehavior = '\(pinnedBuild == nil ? "AutoUpgrade" : "Pinned")'",
        ]
        let used = Set(builds).sorted().map { "TemporalUsedWorkerDeploymentVersions = 'shop:\($0)'" }
        let query = (filter + used).joined(separator: " AND ")
        try client.expect(query, await client.list(query), is: ["run"])
    }

    private func work(as declared: Temporal.VersioningBehavior) async throws {
        let build = pinnedBuild ?? "a"
        try await finish(take("run", on: build), as: declared)
        builds.append(build)
        behavior = declared
        if case .once = forced { forced = .unset }
        var shown = message
        shown?.behavior = forced == .upgrade ? .autoUpgrade : .pinned
        shown?.pinnedVersion = forced == .upgrade ? "" : "shop." + build
        let found = try await info(of: "run")
        try client.expect("the deployment", found.workerDeploymentName, is: "shop")
        try client.expect(
            "the versioning", Temporal.WorkflowExecutionVersioningInfo(decoding: found.versioningInfo),
            is: .init(
                behavior: declared, version: "shop." + build, deploymentVersion: version(build),
                versioningOverride: shown))
    }
}
