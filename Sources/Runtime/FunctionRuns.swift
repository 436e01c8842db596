import RaftoralBase
import RaftoralModel

/// Where a runtime finds the runs of functions.
public protocol FunctionRuns: AnyObject {
    func run(_ id: RunID) -> WorkflowRun?
    /// Runs of the node that are not over, oldest first within each of its lives.
    func runs(ownedBy node: NodeID, limit: Int) -> [WorkflowRun]
    /// The limits that all replicas go by; nil as long as each goes by those of its configuration.
    var replicatedLimits: WorkflowLimits? { get }
}
