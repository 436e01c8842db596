import DequeModule
import RaftoralBase
import RaftoralTemporalMessages

/// One entry of the log, on its way through a run.
struct Change {
    let index: LogIndex
    /// The leader's time when it proposed the entry.
    let now: Int64
    let limits: WorkflowLimits
    let otherByteCount: Int
    /// Types of the search attributes that are registered.
    let attributeTypes: [String: Temporal.IndexedValueType]
    let injectedBugs: EngineInjectedBugs
    /// What the proposer has found out about the id of a child.
    var former: FormerRun?
    /// Whether the oldest ended runs leave memory when another one ends.
    var forgets = true
    var effects: [ExecutionEffect] = []
    /// Runs that have something to tell others.
    var senders: Deque<LogIndex> = []

    /// The id of a run that the entry begins. Every node finds the same one.
    func makeRunID(_ purpose: String) -> String {
        var seed = index.rawValue
        for byte in purpose.utf8 { seed = (seed ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
        var random = SeededRandom(seed: seed)
        return UUIDText.make(milliseconds: now, &random)
    }
}
