import DequeModule
import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

/// One entry of the log, on its way through a run.
struct Change {
    let index: LogIndex
    /// The leader's time when it proposed the entry.
    let now: Int64
    /// Differs between entries that have the same index in different clusters, or before and after a restore.
    let entropy: UInt64
    let rules: Rules
    let limits: WorkflowLimits
    /// Types of the search attributes that are registered.
    let attributeTypes: SearchAttributeTypes
    let injectedBugs: EngineInjectedBugs
    /// What the proposer has found out about the id of a child.
    var former: FormerRun?
    /// Whether the oldest ended runs leave memory when another one ends.
    var evicts = true
    var evictedCount = 0
    var effects: [ExecutionEffect] = []
    /// Runs that have something to tell others.
    var senders: Deque<LogIndex> = []

    func context(in group: GroupID) -> ApplyContext { ApplyContext(group: group, index: index, timeMilliseconds: now) }

    /// The id of a run that the entry begins. Every node finds the same one.
    func makeRunID(_ purpose: String) -> String {
        var hash = StableHash(seed: index.rawValue)
        hash.add(purpose)
        var random = SeededRandom(seed: hash.value)
        return UUIDText.make(milliseconds: now, &random)
    }
}
