import RaftoralCluster

/// A job that acts when the cluster's time has come. Tests that let time leap ask it how far they may.
package protocol TimedJob: GroupService {
    var nextDueMilliseconds: Int64? { get }
    /// Of its proposals.
    var inFlightCount: Int { get }
}
