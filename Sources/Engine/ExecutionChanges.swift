import RaftoralBase
import RaftoralTemporalMessages

/// What commands have changed since the changes were last taken, for a store that follows the machine.
///
/// Plays no part in the replicated state: when the changes are taken differs from node to node.
public struct ExecutionChanges {
    public internal(set) var runs: Set<LogIndex> = []
    public internal(set) var forgotten: [Execution] = []
}

/// A run on its way to a store or from it.
public struct StoredExecution: Sendable {
    public var index: LogIndex
    public var state: ExecutionState
    /// Events from this id on. Those before it are in the store already.
    public var firstEventID: Int64
    /// `temporal.api.history.v1.History`
    public var events: [UInt8]

    public init(index: LogIndex, state: ExecutionState, firstEventID: Int64, events: [UInt8]) {
        self.index = index
        self.state = state
        self.firstEventID = firstEventID
        self.events = events
    }
}

extension ExecutionMachine {
    /// From now on changes are collected until they are taken.
    public func trackChanges() { if changes == nil { changes = ExecutionChanges() } }

    /// Runs that have changed since the last time, with their new events; those that were forgotten since included.
    /// - Parameter isWhole: all runs with all events, for a store that begins anew.
    public func takeChanges(isWhole: Bool = false) -> (changed: [StoredExecution], forgotten: [LogIndex]) {
        let taken = changes ?? ExecutionChanges()
        changes = ExecutionChanges()
        var changed = isWhole ? allRuns() : taken.runs.sorted().compactMap { runs[$0] }
        if isWhole { for run in changed + taken.forgotten { run.storedEventCount = 0 } }
        changed += taken.forgotten.filter { $0.storedEventCount < $0.history.count }
        return (changed.map { $0.takeUnstored() }, taken.forgotten.map(\.id.index))
    }

    /// What a store keeps of the machine besides its runs. Nil below protocol level 7.
    public var storedState: MachineState? {
        guard rules.level > 0 else { return nil }
        return MachineState(
            level: rules.level, earlyEvictionMilliseconds: earlyEvictionMilliseconds)
    }

    public func restore(_ stored: MachineState) {
        rules = Rules(level: stored.level)
        earlyEvictionMilliseconds = stored.earlyEvictionMilliseconds
    }

    /// Fills an empty machine with stored runs. Throws when no machine can have them.
    public func restore(
        _ stored: [StoredExecution], newestForgotten: LogIndex = 0, resetPieces: [StoredResetPiece] = []
    ) throws(ImpossibleContent) {
        self.newestForgotten = newestForgotten
        self.resetPieces = ResetPieces(all: resetPieces)
        var last: LogIndex = 0
        for one in stored {
            guard one.index > last else { throw ImpossibleContent("run \(one.index) is out of order") }
            last = one.index
            insert(try Execution(one, group: group))
        }
        finishRuns()
    }
}

extension Execution {
    /// The run as a store has it, whole. Throws when no run can be so.
    public convenience init(_ stored: StoredExecution, group: GroupID) throws(ImpossibleContent) {
        guard stored.firstEventID == 1, let history = EventLog(stored.events), history.count > 0 else {
            throw ImpossibleContent("the history of run \(stored.index) is not whole")
        }
        self.init(id: RunID(group: group, index: stored.index), state: stored.state)
        self.history = history
        followHistory()
        storedEventCount = history.count
        refreshByteCount()
    }

    /// What is known of a run without its history.
    public convenience init(of state: ExecutionState, index: LogIndex, group: GroupID) {
        self.init(id: RunID(group: group, index: index), state: state)
    }

    public func takeUnstored() -> StoredExecution {
        let first = storedEventCount + 1
        storedEventCount = history.count
        return StoredExecution(
            index: id.index, state: wholeState, firstEventID: first,
            events: Array(history.slice(from: first, through: history.count)))
    }
}
