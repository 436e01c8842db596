import RaftoralBase
@_spi(Simulation) import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralModel
import RaftoralRuntime
import RaftoralStorage
import RaftoralWorkflows

// What the simulator and its tests see of a node.
@_spi(Simulation)
extension Node {
    package var observedChecksums: [GetChecksumsResponse] { cluster.verifiedParts }

    /// A spare node has only group 0.
    public var observedGroups: [GroupObservation] {
        var groups: [GroupObservation] = []
        observeGroups { if $0.id != .spare { groups.append($0) } }
        return groups
    }

    public func observeGroups(_ body: (GroupObservation) -> Void) { cluster.observeGroups(body) }

    public func observedTerm(of index: LogIndex, in group: GroupID) -> Term? { cluster.term(of: index, in: group) }

    /// Whether the group has the same state on the other node, in memory or in the store. With `compared`, only the runs that either
    /// node has in memory count, except those that ended at this index or before.
    public func hasSameState(as other: Node, in group: GroupID, compared: LogIndex = 0) -> Bool {
        guard group != .membership else { return cluster.membership == other.cluster.membership }
        guard workflows.engine.hasSameState(as: other.workflows.engine) else { return false }
        var indexes: Set<LogIndex> = []
        for node in [self, other] {
            indexes.formUnion(
                node.workflows.engine.cache.runs.filter { $0.isRunning || $0.state.closedIndex > compared }.map(
                    \.id.index))
            guard compared == 0 else { continue }
            indexes.formUnion((try? node.inspect { try $0.indexes(where: "1") }) ?? [])
        }
        return indexes.ordered().allSatisfy { index in
            // A disk that fails at the moment says nothing about the state.
            do {
                let (mine, theirs) = (try wholeRun(.index(index)), try other.wholeRun(.index(index)))
                return mine?.wholeState == theirs?.wholeState && mine?.history.bytes == theirs?.history.bytes
            } catch { return error is StorageError }
        }
    }

    private func inspect<Output>(_ query: (RunReader) throws -> Output) throws -> Output {
        let result = try observeStore { try query(RunReader($0, group: workflows.group.id)) }
        guard let result else { throw StorageError.closed }
        return result
    }

    /// Returns nil while the store is being replaced.
    package func observeStore<Output>(_ query: (StateDatabase) throws -> Output) throws -> Output? {
        try cluster.inspectStore { database in Result { try query(database) } }?.get()
    }

    package var isReplacingStore: Bool {
        do { return try observeStore { _ in } == nil } catch { return false }
    }

    /// With its whole history. Looking changes nothing of the cache.
    private func wholeRun(_ name: RunName) throws -> Execution? {
        let engine = workflows.engine
        var found = engine.cache.peek(name)
        if found == nil, !engine.cache.isAbsent(name), let index = try inspect({ try $0.index(of: name) }) {
            found = try engine.cache.peek(.index(index)) ?? inspect { try $0.run(index) }
        }
        guard let run = found,
            engine.exists(run, in: engine.namespaces[number: run.state.namespace], at: engine.newestMilliseconds)
        else { return nil }
        guard !run.history.isWhole else { return run }
        let events = try inspect { try $0.events(of: run.id.index, from: 1, byteCountMax: .max) }
        guard let history = run.with(events, { run.history.isWhole ? run.history.bytes : nil }) else {
            throw ImpossibleContent("the store lacks events of run \(run.id)")
        }
        return try Execution(of: run.wholeState, id: run.id, history: history)
    }

    public func observedCount(in group: GroupID) -> (runs: Int, variables: Int) {
        group == .membership ? (0, 0) : workflows.machine.counts
    }

    public func observedVariable(_ key: String, in group: GroupID) -> Variable? {
        observedExecutions(of: group)?.variables[key]
    }

    /// A Swift run with all of its checkpoints.
    public func observedRun(_ id: RunID) -> WorkflowRun? {
        id == workflows.engine.runID(at: id.index) ? (try? wholeRun(.index(id.index)))?.wholeFunction : nil
    }

    public func observedNewestRun(workflowID: String, in group: GroupID) -> WorkflowRun? {
        group == workflows.group.id ? observedExecution(workflowID: workflowID)?.function : nil
    }

    /// Of the default namespace, with its whole history. The newest run of the workflow, when no run id is given.
    public func observedExecution(workflowID: String, runID: String = "") -> Execution? {
        try? wholeRun(RunName(workflowID: workflowID, runID: runID, in: 0))
    }

    public func observedExecutions(of group: GroupID) -> ExecutionMachine? {
        group == workflows.group.id ? workflows.engine : nil
    }

    package func install(_ probe: CommandProbe) { workflows.machine.probe = probe }

    /// Replaces the zone database of the machine, on which no seed may depend.
    package func useZoneFiles(_ files: @escaping ZoneLoader.Files) { workflows.zones.files = files }

    public func savedInstance(of node: NodeID) -> SavedInstance { cluster.savedInstance(of: node) }

    /// Ends the node without telling any other.
    public func abandon() { cluster.close() }

    public var observedMembers: [NodeID] { cluster.membership.members.map(\.nodeID) }
}

@_spi(Simulation)
extension AppliedObservation {
    /// The Swift runs, and what the entry has done to them. Nil for the membership. Ask once for each entry.
    public func takeRuns() -> (runs: any FunctionRuns, effects: [Effect])? {
        (machine as? EngineMachine).map { ($0, $0.takeNewestRuntimeEffects()) }
    }
}
