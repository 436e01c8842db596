import RaftoralBase
import RaftoralMessages

// The remote owners and the errands of a plan.
extension Examination {
    func beginOwners() {
        if plan.hasErrands {
            perform { [self] in await clients.caller.register(Errand.namespace, shardCount: plan.shardCount) }
        }
        guard let owners = cluster.owners else { return }
        if plan.has("startSwift") { owners.serve(defaultNamespace, shardCount: plan.shardCount) }
        if plan.hasSwiftObjects { owners.serve(ObjectCode.namespace, shardCount: plan.shardCount) }
        guard plan.hasErrands else { return }
        owners.serve(Errand.namespace, shardCount: plan.shardCount)
        // By then the workers have declared their limits.
        cluster.pass(.seconds(2))
        owners.checker.limits.begin()
    }

    /// After a rollback, some errands wait for the code of the new build.
    func auditErrands() {
        guard let errands = clients.errands else { return }
        if let owners = cluster.owners, owners.build != Errand.newBuild, plan.has("deployOwners") {
            owners.deploy(Errand.newBuild)
        }
        perform { [cluster] in
            cluster.statistics.workflowsEnded += await ErrandSettlement(errands, cluster.effects).settle()
        }
    }
}
