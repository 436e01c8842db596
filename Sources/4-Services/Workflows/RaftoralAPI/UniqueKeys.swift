@_spi(Simulation) import RaftoralCluster
import RaftoralEngine

extension Workflows {
    /// Why a Swift run should not start yet. A node that was restored from the backup of an older release raises the protocol level
    /// within a moment. Until then, a new run would get the idempotency keys of a lost one. In a new cluster it would keep the
    /// rules of an older release.
    package var obstacleToUniqueKeys: String? {
        guard !engine.rules.namesCalls else { return nil }
        let level = group.members == [node.id] ? node.configuration.protocolLevel : group.protocolLevel
        let coming = Rules(level: level)
        return coming.namesCalls || coming.makesUniqueKeys && !engine.rules.makesUniqueKeys
            ? "the cluster is raising its protocol level: try again in a moment" : nil
    }
}
