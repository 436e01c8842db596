import RaftoralArguments
import RaftoralOperatorMessages
import RaftoralTemporalMessages

extension DeploymentCommand {
    struct Rollback: ClientCommand {
        static let info = CommandInfo(
            name: "rollback", summary: "End the ramp or, if there is none, return to the previous version.",
            details: """
                Each call goes back one step, so returning twice undoes the first return. In scripts that retry, use 'set-current' or \
                'ramp --end'. Pinned workflows stay on their version: 'raftoral deployment pin' moves one.
                """)

        @Include var options: ClientOptions
        @Include var target: Target
        @Flag(help: "Proceed even if the previous version lacks a busy task queue.") var force = false
        @Option(help: "Who makes the change. It must match the deployment's manager, if there is one.")
        var identity = "raftoral"

        func run(_ client: ClusterClient) async throws(ClientFailure) {
            let (namespace, name) = (target.scope.name, target.name)
            let read = try await client.call(
                Temporal.DescribeWorkerDeploymentRequest(namespace: namespace, deploymentName: name))
            let info = read.workerDeploymentInfo ?? .init()
            // The token makes the cluster refuse the rollback if somebody has changed the deployment meanwhile.
            if info.routingConfig?.rampingVersion.isEmpty == false {
                try await client.write(
                    Temporal.SetWorkerDeploymentRampingVersionRequest(
                        namespace: namespace, deploymentName: name, conflictToken: read.conflictToken,
                        identity: identity))
            } else {
                try await client.write(
                    Temporal.SetWorkerDeploymentCurrentVersionRequest(
                        namespace: namespace, deploymentName: name, buildID: try previousBuild(info),
                        conflictToken: read.conflictToken, identity: identity, ignoreMissingTaskQueues: force))
            }
            try await client.show(target)
        }

        private func previousBuild(_ info: Temporal.WorkerDeploymentInfo) throws(ClientFailure) -> String {
            let earlier = info.versionSummaries.filter { $0.status != .current && $0.lastCurrentTime != nil }
            let last = earlier.max { ($0.lastCurrentTime?.milliseconds ?? 0) < ($1.lastCurrentTime?.milliseconds ?? 0) }
            guard let build = last?.deploymentVersion?.buildID else {
                throw ClientFailure(
                    "deployment \(target.name) has no ramp and no previous version"
                        + "\n  • 'raftoral deployment set-current' with --build or --unversioned chooses the workers.")
            }
            return build
        }
    }
}
