import DequeModule
import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel

/// One entry of the log, on its way through a run.
struct Change {
    let index: LogIndex
    /// The leader's time when it proposed the entry.
    let now: Int64
    /// Differs between entries that have the same index in different clusters, or before and after a restore.
    let entropy: UInt64
    let rules: Rules
    let limits: WorkflowLimits
    let injectedBugs: EngineInjectedBugs
    /// The authenticated caller, as the entry's events have it. Empty for what the cluster does by itself.
    var principal: [UInt8] = []
    var zones = TimeZones()
    var endpoints: NexusEndpoints?
    /// Below level 7: what the proposer has found out about the id of a child.
    var former: FormerRun?
    /// Below level 7: whether the oldest ended runs leave memory when another one ends.
    var evicts = true
    var effects: [ExecutionEffect] = []
    /// From level 7 on: the runs that the entry may deliver messages to. They were fetched for it.
    var receivers: Set<RunName> = []
    /// Runs that have something to tell others.
    var senders: Deque<LogIndex> = []

    mutating func allow(_ names: [RunName]) { if !names.isEmpty { receivers = Set(names) } }

    func context(in group: GroupID) -> ApplyContext { ApplyContext(group: group, index: index, timeMilliseconds: now) }

    /// The id of a run that the entry begins. Every node finds the same one.
    func makeRunID(_ purpose: String, seed: UInt64 = 0) -> String {
        var hash = StableHash(seed: index.rawValue ^ seed)
        hash.add(purpose)
        var random = SeededRandom(seed: hash.value)
        return UUIDText.make(milliseconds: now, &random)
    }
}
