import RaftoralBase
import RaftoralOperatorMessages
import RaftoralTemporalMessages

// A plan with `deploy` has a worker for each of two versions, beside those without a version.
extension Action {
    static let ofDeployments: [Action] = [
        client("deploy", .deployments, weight: 3, [.word(Workers.builds + ["none"]), .word(["100", "100", "50"])]) {
            clients, step in
            let (name, build) = (Workers.deployment, step[0] == "none" ? "" : step[0])
            guard let percentage = Float(step[1]), percentage < 100 else {
                let request = Temporal.SetWorkerDeploymentCurrentVersionRequest(
                    namespace: defaultNamespace, deploymentName: name, buildID: build)
                await clients.write(request, step)
                return
            }
            let request = Temporal.SetWorkerDeploymentRampingVersionRequest(
                namespace: defaultNamespace, deploymentName: name, buildID: build, percentage: percentage)
            await clients.write(request, step)
        }
    ]
}
