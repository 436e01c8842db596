import RaftoralBase
import RaftoralCoreMessages
import RaftoralModel
import RaftoralRuntime

/// The runs that a worker holds of one shard, as its runtime finds them. The node sends no more than the worker has room for.
package final class HeldRuns: FunctionRuns {
    package var replicatedLimits: WorkflowLimits?
    private var mirrors: [RunID: RunMirror] = [:]
    /// Of the deltas whose last pages have not come.
    private var pages: [RunID: [RunDelta]] = [:]
    /// What all runs count for in the limits.
    private(set) var byteCount = 0

    package init() {}

    var count: Int { mirrors.count }
    var ids: [RunID] { mirrors.keys.ordered() }

    package subscript(id: RunID) -> RunMirror? { mirrors[id] }

    package func run(_ id: RunID) -> WorkflowRun? { mirrors[id]?.run }
    package func needsFetch(_ id: RunID) -> Bool { false }
    package func fetch(_ ids: [RunID], completion: @escaping () -> Void) { completion() }
    package func runs(ownedBy node: NodeID, _ incarnation: Incarnation) -> [RunID] { ids }

    /// Takes one page. Returns the run if it is new, or has come in another epoch: the runtime has not heard of it then.
    /// A delta of a run that is not held has crossed its release, and is dropped.
    package func take(_ page: RunDelta, _ effects: inout [Effect]) throws(RunMirror.Mismatch) -> RunMirror? {
        let id = page.run
        if page.beginning != nil { pages[id] = [] }
        guard pages[id] != nil || mirrors[id] != nil else { return nil }
        if page.hasMore {
            pages[id, default: []].append(page)
            return nil
        }
        let delta = (pages.removeValue(forKey: id) ?? []) + [page]
        if let mirror = mirrors[id], delta[0].beginning == nil || page.head?.epoch == mirror.run.epoch {
            let before = mirror.run.byteCount
            try mirror.follow(delta, &effects)
            byteCount += mirror.run.byteCount - before
            return nil
        }
        let mirror = try RunMirror(delta)
        remove(id)
        mirrors[id] = mirror
        byteCount += mirror.run.byteCount
        return mirror
    }

    package func remove(_ id: RunID) {
        pages[id] = nil
        byteCount -= mirrors.removeValue(forKey: id)?.run.byteCount ?? 0
    }

    /// Their stream has ended.
    package func dropPages() { pages = [:] }
}

extension WorkflowRuntime {
    /// Executes a run that has come whole, instead of any former epoch of it.
    package func adopt(_ mirror: RunMirror) {
        let id = mirror.run.id
        if mirror.conditions.executedIndex > 0 { willClaim(id, executedThrough: mirror.conditions.executedIndex) }
        handle([.execute(id)])
    }
}
