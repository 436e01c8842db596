import RaftoralCluster
import RaftoralEngine

/// A job that acts when the cluster's time has come. Tests that let time leap ask it how far they may.
package protocol TimedJob: GroupService {
    var nextDueMilliseconds: Int64? { get }
    /// Of its proposals.
    var inFlightCount: Int { get }
}

/// A job that acts on the effects of applied entries, after the task queues have.
package protocol EffectJob: GroupService {
    func handle(_ effects: [ExecutionEffect])
}
