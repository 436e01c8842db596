import DequeModule
import RaftoralBase

/// The replicated state of one group of workflows.
///
/// Deterministic: the same commands in the same order give the same state, results and effects on every replica.
/// It reads no clock, draws nothing, and never goes through an unsorted collection to decide anything. For the
/// same reason the limits that decide what a command does are a part of its state, once it has settings. Before that,
/// in data of protocol level 2, they come from the configuration and have to be the same on every replica.
///
/// A class confined to the loop, because the node applies to it and the runtime reads from it.
public final class WorkflowMachine {
    public let group: GroupID
    public internal(set) var limits: WorkflowLimits
    /// Nil until a command has given them, or the group began with them.
    public internal(set) var settings: MachineSettings?
    /// The newest time that a command came with, once there are settings.
    public internal(set) var newestMilliseconds: Int64 = 0

    /// By the index of the run's start.
    var runs: [LogIndex: WorkflowRun] = [:]
    var newest: [UTF8Key: WorkflowRun] = [:]
    /// Runs that were started with a request id.
    var runsByRequest: [UTF8Key: WorkflowRun] = [:]

    var order = ChunkedSortedSet<LogIndex>()
    /// Indexed by the raw value of the status.
    var orderByStatus = [ChunkedSortedSet<LogIndex>](
        repeating: ChunkedSortedSet(), count: WorkflowStatus.allCases.count + 1)
    var ownership = RunOwners()
    var timers = ChunkedSortedSet<PendingTimer>()
    /// Ended runs, the one that ended first in front.
    var ended: Deque<LogIndex> = []
    var endedByteCount = 0
    var runByteCount = 0

    var variables: [UTF8Key: Variable] = [:]
    var variableByteCount = 0
    /// Of the newest put or swap; rises with each.
    public internal(set) var revision: UInt64 = 0
    /// As long as there are no settings.
    var answers = RequestAnswers()
    /// From then on.
    var requests = RequestLedger()
    var origins: [NodeID: ProposalWindow] = [:]
    /// Nil as long as nobody follows.
    var changes: MachineChanges?

    /// An injected bug, for tests only: earlier owners of a run may continue.
    @_spi(Injected) public var ignoresEpochs = false
    /// Likewise: only the newest request is recognised when it is repeated.
    @_spi(Injected) public var forgetsRequests = false

    public init(group: GroupID, limits: WorkflowLimits = WorkflowLimits()) {
        self.group = group
        self.limits = limits
    }

    /// Applies one command and tells what follows from it.
    public func apply(_ command: Command, _ context: ApplyContext) -> (result: CommandResult, effects: [Effect]) {
        var effects: [Effect] = []
        let result = apply(command, context, into: &effects)
        return (result, effects)
    }

    /// As `apply(_:_:)`, for many commands in a row: appends to `effects`.
    public func apply(
        _ command: Command, _ context: ApplyContext, into effects: inout [Effect]
    ) -> CommandResult {
        var context = context
        if let answer = admit(&context, &effects) { return answer }
        do throws(CommandRejection) {
            switch command {
            case .start(let start): return try apply(start, context, &effects)
            case .end(let end): return try apply(end, context, &effects)
            case .checkpoint(let checkpoint): return try apply(checkpoint, context, &effects)
            case .ownerChange(let change): return try apply(change, &effects)
            case .timerStart(let timer): return try apply(timer, context, &effects)
            case .timerFire(let timer): return try apply(timer, context, &effects)
            case .variablePut(let put): return try apply(put)
            case .variableCompareAndSwap(let swap): return try apply(swap)
            case .variableDelete(let delete): return try apply(delete)
            case .stall(let stall): return try apply(stall, &effects)
            case .settings(let settings): return try apply(settings, context)
            case .execution, .signalWait, .delegation:
                throw .invalid("another machine of the group applies this command")
            }
        } catch {
            return .refused(error)
        }
    }

    /// Whether a command is to be applied, by this machine or by another one of the group: nil, or the answer to one that was
    /// applied before.
    public func admit(_ context: inout ApplyContext, _ effects: inout [Effect]) -> CommandResult? {
        if settings != nil {
            newestMilliseconds = max(newestMilliseconds, context.timeMilliseconds)
            // Leaders see to it that time never goes back. Nothing here may rely on that.
            context.timeMilliseconds = newestMilliseconds
            // Any command may find that time has freed ended runs: when the state is full, no run ends any more.
            forgetOldest(&effects)
        }
        return context.origin.flatMap(refuseKnown)
    }

    /// What the runs and variables count for in `limits.stateByteCountMax`.
    public var stateByteCount: Int { runByteCount + variableByteCount }

    /// A command that was lost is still recognised when it comes again, as long as no later one of its node's life is so
    /// many sequences, or more, ahead of it. The window moves by 64 at a time.
    public var recognisedSequenceCount: UInt64 { UInt64(max(1, limits.originWindowCountMax / 64 * 64 - 64)) }

    /// Nil when the origin is new; it is known from now on.
    private func refuseKnown(_ origin: ProposalID) -> CommandResult? {
        let wordCountMax = max(1, limits.originWindowCountMax / 64)
        guard let known = origins[origin.node]?.incarnation, known >= origin.incarnation else {
            var window = ProposalWindow(incarnation: origin.incarnation)
            _ = window.admit(origin.sequence, wordCountMax: wordCountMax)
            origins[origin.node] = window
            return nil
        }
        // An earlier life of the node has nobody left who waits for the answer.
        guard known == origin.incarnation else { return .refused(.superseded) }
        switch origins[origin.node]?.admit(origin.sequence, wordCountMax: wordCountMax) {
        case .new, nil: return nil
        case .seen: return .duplicate
        case .tooOld: return .refused(.superseded)
        }
    }
}

/// A timer that has not fired, in the order of firing.
struct PendingTimer: Comparable {
    var fireAtMilliseconds: Int64
    var run: LogIndex
    var position: UInt32

    static func < (left: PendingTimer, right: PendingTimer) -> Bool {
        (left.fireAtMilliseconds, left.run, left.position) < (right.fireAtMilliseconds, right.run, right.position)
    }
}
