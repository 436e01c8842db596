@_spi(Simulation) import RaftoralCluster
import RaftoralEngine

extension Workflows {
    /// Why a Swift run should not start yet. A node that was restored from the backup of an older release raises the protocol level
    /// within a moment. Until then, a new run would get the idempotency keys of a lost one.
    package var obstacleToUniqueKeys: String? {
        guard !engine.rules.makesUniqueKeys else { return nil }
        let level = group.members == [node.id] ? node.configuration.protocolLevel : group.protocolLevel
        return Rules(level: level).makesUniqueKeys
            ? "the cluster is raising its protocol level: try again in a moment" : nil
    }
}
