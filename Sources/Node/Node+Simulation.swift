import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
import RaftoralModel
import RaftoralRuntime
import RaftoralWorkflows

// What the simulator and its tests see of a node.
@_spi(Simulation)
extension Node {
    public var observedGroups: [GroupObservation] {
        var groups: [GroupObservation] = []
        observeGroups { groups.append($0) }
        return groups
    }

    public func observeGroups(_ body: (GroupObservation) -> Void) { cluster.observeGroups(body) }

    public func observedTerm(of index: LogIndex, in group: GroupID) -> Term? { cluster.term(of: index, in: group) }

    /// Whether the group has the same state on the other node. Runs that ended at `compared` or before are not compared again.
    public func hasSameState(as other: Node, in group: GroupID, compared: LogIndex = 0) -> Bool {
        group == .membership
            ? cluster.membership == other.cluster.membership
            : workflows.engine.hasSameState(as: other.workflows.engine, compared: compared)
    }

    public func observedCount(in group: GroupID) -> (runs: Int, variables: Int) {
        group == .membership ? (0, 0) : workflows.machine.counts
    }

    public func observedVariable(_ key: String, in group: GroupID) -> Variable? {
        observedExecutions(of: group)?.variables[key]
    }

    /// A Swift run with all of its checkpoints.
    public func observedRun(_ id: RunID) -> WorkflowRun? {
        observedExecutions(of: id.group)?.run(id.index)?.wholeFunction
    }

    public func observedNewestRun(workflowID: String, in group: GroupID) -> WorkflowRun? {
        observedExecutions(of: group)?.run(workflowID: workflowID)?.function
    }

    public func observedExecutions(of group: GroupID) -> ExecutionMachine? {
        group == workflows.group.id ? workflows.engine : nil
    }

    public func savedInstance(of node: NodeID) -> SavedInstance { cluster.savedInstance(of: node) }

    /// Ends the node without telling any other.
    public func abandon() { cluster.close() }

    public var observedMembers: [NodeID] { workflows.group.members }
}

@_spi(Simulation)
extension AppliedObservation {
    /// The Swift runs, and what the entry has done to them. Nil for the membership. Ask once for each entry.
    public func takeRuns() -> (runs: any FunctionRuns, effects: [Effect])? {
        (machine as? EngineMachine).map { ($0, $0.takeNewestRuntimeEffects()) }
    }
}
