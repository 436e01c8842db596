import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// `raftoral deployment …`, by the calls of Temporal's API.
package struct DeploymentCommand: NamedCommand {
    package static let info = CommandInfo(
        name: "deployment", summary: "Choose which version of your workers gets the work.",
        details: "A worker deployment and its versions appear when their workers poll.",
        subcommands: [
            List.self, Describe.self, SetCurrent.self, Ramp.self, Rollback.self, Pin.self, Unpin.self, Delete.self,
        ])

    struct Target: ArgumentGroup {
        @Argument(help: "The deployment's name.") var name: String
        @Include var scope: NamespaceOption
    }

    /// What a change of the routing takes.
    struct Change: ArgumentGroup {
        @Option("--build --build-id", help: "The build id of the version.") var build: String?
        @Flag(help: "Use the unversioned workers instead of a --build.") var unversioned = false
        @Flag(help: "Proceed even if the version has no workers, or lacks a busy task queue.") var force = false
        @Option(help: "Who makes the change. It must match the deployment's manager, if there is one.") var identity =
            "raftoral"

        var isNamed: Bool { (build?.isEmpty == false) != unversioned }
    }

    struct List: ClientCommand {
        static let info = CommandInfo(name: "list", summary: "List the worker deployments.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let pages = try await client.pages(next: \.nextPageToken) {
                Temporal.ListWorkerDeploymentsRequest(namespace: scope.name, nextPageToken: $0)
            }
            let views = pages.flatMap(\.workerDeployments).map { DeploymentView($0.name, $0.routingConfig) }
            client.list("deployments", views, ["DEPLOYMENT", "CURRENT", "RAMPING"]) {
                [$0.name, $0.currentText, $0.rampText]
            }
        }
    }

    struct Describe: ClientCommand {
        static let info = CommandInfo(
            name: "describe", summary: "Show the versions, and the runs pinned to each.")

        @Include var options: ClientOptions
        @Include var target: Target

        func run(_ client: ClusterClient) async throws(ClientFailure) { try await client.show(target) }
    }

    struct SetCurrent: ClientCommand {
        static let info = CommandInfo(
            name: "set-current", summary: "Send new and auto-upgrading workflows to a version.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Include var change: Change

        func validate() throws { if !change.isNamed { throw UsageError("Give either --build or --unversioned.") } }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.SetWorkerDeploymentCurrentVersionRequest(
                namespace: target.scope.name, deploymentName: target.name, buildID: change.build ?? "",
                identity: change.identity, ignoreMissingTaskQueues: change.force, allowNoPollers: change.force)
            try await client.write(request)
            try await client.show(target)
        }
    }

    struct Ramp: ClientCommand {
        static let info = CommandInfo(
            name: "ramp", summary: "Send a percentage of new and auto-upgrading workflows to another version.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Include var change: Change
        @Option(
            "--percent --percentage", help: "The share of workflows, such as 25 or 25%.",
            transform: Spelling.percentage) var percent: Float?
        @Flag(help: "End the ramp.") var end = false

        func validate() throws {
            let isEnd = end && change.build == nil && !change.unversioned && percent == nil
            guard isEnd || !end && change.isNamed && percent != nil else {
                throw UsageError("Give --percent with either --build or --unversioned, or give only --end.")
            }
        }

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let request = Temporal.SetWorkerDeploymentRampingVersionRequest(
                namespace: target.scope.name, deploymentName: target.name, buildID: change.build ?? "",
                percentage: percent ?? 0, identity: change.identity, ignoreMissingTaskQueues: change.force,
                allowNoPollers: change.force)
            try await client.write(request)
            try await client.show(target)
        }
    }

    struct Pin: ClientCommand {
        static let info = CommandInfo(
            name: "pin", summary: "Pin a running workflow to a version, overriding its code.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option("--build --build-id", help: "The build id of the version.") var build: String
        @Option("--id --workflow-id", help: "The workflow's id.") var id: String

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let pin = Temporal.VersioningOverride.PinnedOverride(
                behavior: .pinned, version: .init(buildID: build, deploymentName: target.name))
            try await client.setOverride(
                .init(override: .pinned(pin)), of: id, in: target.scope, "is pinned to \(target.name):\(build)")
        }
    }

    struct Unpin: ClientCommand {
        static let info = CommandInfo(
            name: "unpin", summary: "Remove the override of a running workflow.")

        @Include var options: ClientOptions
        @Include var scope: NamespaceOption
        @Option("--id --workflow-id", help: "The workflow's id.") var id: String
        @Flag(help: "Make the workflow follow the current version, overriding its code.") var autoUpgrade = false

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            try await client.setOverride(
                autoUpgrade ? .init(override: .autoUpgrade(true)) : nil, of: id, in: scope,
                autoUpgrade ? "upgrades automatically" : "has the versioning behavior of its code")
        }
    }

    struct Delete: ClientCommand {
        static let info = CommandInfo(
            name: "delete", summary: "Delete an unused version, or a deployment without versions.")

        @Include var options: ClientOptions
        @Include var target: Target
        @Option("--build --build-id", help: "Delete only the version with this build id.") var build: String?
        @Flag(help: "Proceed even if open workflows are pinned to the version.") var force = false
        @Option(help: "Who makes the change. It must match the deployment's manager, if there is one.") var identity =
            "raftoral"

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            if let build {
                let request = Temporal.DeleteWorkerDeploymentVersionRequest(
                    namespace: target.scope.name, deploymentVersion: .init(buildID: build, deploymentName: target.name),
                    skipDrainage: force, identity: identity)
                try await client.write(request)
            } else {
                let request = Temporal.DeleteWorkerDeploymentRequest(
                    namespace: target.scope.name, deploymentName: target.name, identity: identity)
                try await client.write(request)
            }
            let name = target.name + (build.map { ":" + $0 } ?? "")
            client.report(["deleted": name], "\(name) is deleted")
        }
    }
}

extension ClusterClient {
    fileprivate func setOverride(
        _ forced: Temporal.VersioningOverride?, of id: String, in scope: NamespaceOption, _ outcome: String
    ) async throws(ClientFailure) {
        let request = Temporal.UpdateWorkflowExecutionOptionsRequest(
            namespace: scope.name, workflowExecution: .init(workflowID: id),
            workflowExecutionOptions: .init(versioningOverride: forced?.encoded() ?? []),
            updateMask: .init(paths: ["versioning_override"]), identity: "raftoral")
        try await write(request)
        report(["workflow": id, "outcome": outcome], "\(id) \(outcome)")
    }

    func show(_ target: DeploymentCommand.Target) async throws(ClientFailure) {
        let request = Temporal.DescribeWorkerDeploymentRequest(
            namespace: target.scope.name, deploymentName: target.name)
        let info = try await call(request).workerDeploymentInfo ?? .init()
        var versions: [DeploymentView.Version] = []
        for summary in info.versionSummaries {
            let build = summary.deploymentVersion?.buildID ?? ""
            let escaped = "\(target.name):\(build)".utf8.flatMap { "'\\".utf8.contains($0) ? [$0, $0] : [$0] }
            let count = Temporal.CountWorkflowExecutionsRequest(
                namespace: target.scope.name,
                query: "TemporalWorkerDeploymentVersion = '\(String(decoding: escaped, as: UTF8.self))' "
                    + "AND TemporalWorkflowVersioningBehavior = 'Pinned' AND CloseTime IS NULL")
            let isUnused = [.drained, .inactive, .created].contains(summary.status)
            versions.append(
                .init(build: build, status: "\(summary.status)", pinned: isUnused ? 0 : try await call(count).count))
        }
        var view = DeploymentView(info.name, info.routingConfig)
        (view.versions, view.manager) = (versions, info.managerIdentity.isEmpty ? nil : info.managerIdentity)
        guard options.output == .table else { return Console.json(view) }
        Console.show("\(view.name): current \(view.currentText), ramping \(view.rampText)")
        if let manager = view.manager { Console.show("manager: \(manager)") }
        Console.table(["BUILD", "STATUS", "PINNED RUNS"], versions.map { [$0.build, $0.status, "\($0.pinned)"] })
    }
}

private struct DeploymentView: Encodable {
    struct Version: Encodable {
        var build, status: String
        var pinned: Int64
    }

    var name: String
    /// Build ids. Empty: the workers without a version.
    var current: String
    var ramping: String?
    var percent: Float?
    var manager: String?
    var versions: [Version]?

    init(_ name: String, _ routing: Temporal.RoutingConfig?) {
        (self.name, current) = (name, routing?.currentDeploymentVersion?.buildID ?? "")
        guard let routing, !routing.rampingVersion.isEmpty else { return }
        (ramping, percent) = (routing.rampingDeploymentVersion?.buildID ?? "", routing.rampingVersionPercentage)
    }

    var currentText: String { current.isEmpty ? "(unversioned)" : current }
    var rampText: String { ramping.map { "\($0.isEmpty ? "(unversioned)" : $0) at \(percent ?? 0) %" } ?? "none" }
}
