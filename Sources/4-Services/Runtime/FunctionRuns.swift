import RaftoralBase
import RaftoralModel

/// Where a runtime finds the runs of functions.
public protocol FunctionRuns: AnyObject {
    /// Nil also when the run is not in memory.
    func run(_ id: RunID) -> WorkflowRun?
    /// Whether `run` would give another answer after `fetch`.
    func needsFetch(_ id: RunID) -> Bool
    /// Reads the runs into memory, or at least some of them. Calls back later, on the loop.
    func fetch(_ ids: [RunID], completion: @escaping () -> Void)
    /// The runs that this incarnation of the node has to execute, oldest first.
    func runs(ownedBy node: NodeID, _ incarnation: Incarnation) -> [RunID]
    /// The limits that all replicas go by; nil as long as each goes by those of its configuration.
    var replicatedLimits: WorkflowLimits? { get }
}
