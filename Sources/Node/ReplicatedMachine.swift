import RaftoralBase
@_spi(Injected) import RaftoralEngine
import RaftoralProtobuf
import RaftoralStorage
import RaftoralMessages
import RaftoralTemporalMessages
@_spi(Injected) import RaftoralWorkflow

/// Where and when an entry is applied.
struct AppliedEntry {
    var group: GroupID
    var index: LogIndex
    var timeMilliseconds: Int64
    var origin: ProposalID
}

/// What a group's machine answered to one entry.
enum AppliedResult {
    case membership(MembershipResult)
    case workflow(CommandResult)
    case execution(ExecutionResult)
    /// The entry's payload is not one that this machine knows.
    case undecodable(String)
}

/// A command as this node has it that proposed it. Its machine need not read it from the log again, which is a tenth of all work.
///
/// What it says has to be what the log says: a text in it has no NUL, where the texts of the log end. An object, because commands are
/// large and proposals are moved about.
final class ProposedCommand {
    enum Content: Equatable {
        /// Of a function inside this node.
        case function(Command)
        case execution(ExecutionCommand, offers: [TaskOffer])
    }

    let content: Content

    init(_ content: Content) { self.content = content }

    /// For checks.
    fileprivate func isSame(in payload: ArraySlice<UInt8>) -> Bool {
        let command = payload.withUnsafeBytes { try? Command(decoding: $0) }
        if case .execution(let input)? = command { return (try? Content(input)) == content }
        return command.map { .function($0) == content } ?? false
    }
}

extension ProposedCommand.Content {
    fileprivate init(_ input: Command.Execution) throws(DecodingFailure) {
        self = .execution(
            try ExecutionCommand(stored: input.command),
            offers: input.offers.compactMap { try? TaskOffer(decoding: $0) })
    }

    func encoded() -> [UInt8] {
        switch self {
        case .function(let command): command.encoded()
        case .execution(let command, let offers):
            Command.execution(.init(command: command.encoded(), offers: offers.map { $0.encoded() })).encoded()
        }
    }
}

/// The deterministic part of a group: the same entries give the same state, results and effects on every node.
protocol ReplicatedMachine: AnyObject {
    /// - Parameter proposed: what the payload says, if it is known.
    func apply(
        _ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, _ proposed: ProposedCommand?
    ) -> (result: AppliedResult, effects: [Effect])
    /// Reads this machine's part of a `SnapshotFile`.
    func state(inSnapshot bytes: [UInt8]) throws(MalformedBytes) -> PreparedState
    /// The next batch is not to wait for others to come with it.
    var wantsStoring: Bool { get }
    /// Adds what has changed since the last batch; everything, if the batch replaces the machine or the store has nothing yet.
    func fill(_ batch: inout StateBatch)
    /// Makes of a stored state, on any thread, what this machine takes in the place of its own.
    var preparation: @Sendable (StoredState) throws(ImpossibleContent) -> PreparedState { get }
    func take(_ prepared: PreparedState)
}

extension ReplicatedMachine {
    var wantsStoring: Bool { false }

    func apply(_ payload: ArraySlice<UInt8>, _ entry: AppliedEntry) -> (result: AppliedResult, effects: [Effect]) {
        apply(payload, entry, nil)
    }

    /// The whole state, for a state store that begins with it.
    func firstBatch(_ head: StateHead) -> StateBatch {
        var batch = StateBatch(head: head)
        batch.replacesMachine = true
        fill(&batch)
        return batch
    }

    func restore(_ stored: StoredState) throws(ImpossibleContent) { take(try preparation(stored)) }
}

/// The state of a machine, on its way from the thread that made it to the loop that takes it.
struct PreparedState: @unchecked Sendable {
    // Sendable: only one has it at a time.
    enum Content {
        case workflows(WorkflowMachine, ExecutionMachine)
        case membership(MembershipState)
    }

    var content: Content
}

/// Groups from 1: workflows and variables.
final class WorkflowGroupMachine: ReplicatedMachine {
    private(set) var machine: WorkflowMachine
    /// The runs that SDK workers advance. No workflow id has a running one here and there.
    private(set) var executions: ExecutionMachine
    private var executionEffects = DoubleBuffer<ExecutionEffect>()
    let group: GroupID
    let limits: WorkflowLimits
    private let injectedBugs: NodeInjectedBugs
    /// An older program that finds the command in the log, and not yet in the store, would misread the state.
    var wantsStoring = false
    /// What the store holds is not what the machine's changes build on.
    var mustReplaceStored = true

    init(group: GroupID, limits: WorkflowLimits, injectedBugs: NodeInjectedBugs = []) {
        self.group = group
        self.limits = limits
        self.injectedBugs = injectedBugs
        machine = WorkflowMachine(group: group, limits: limits)
        executions = ExecutionMachine(group: group)
        prepare()
    }

    func apply(
        _ payload: ArraySlice<UInt8>, _ entry: AppliedEntry, _ proposed: ProposedCommand?
    ) -> (result: AppliedResult, effects: [Effect]) {
        let origin = injectedBugs.contains(.appliesRepetitions) ? nil : entry.origin
        let context = ApplyContext(
            group: group, index: entry.index, timeMilliseconds: entry.timeMilliseconds, origin: origin)
        let content: ProposedCommand.Content
        if let proposed {
            assert(proposed.isSame(in: payload), "a command is read as it was written")
            content = proposed.content
        } else {
            do throws(DecodingFailure) {
                let command = try payload.withUnsafeBytes { bytes in
                    Result { () throws(DecodingFailure) in try Command(decoding: bytes) }
                }.get()
                if case .execution(let input) = command {
                    content = try .init(input)
                } else {
                    content = .function(command)
                }
            } catch {
                return (.undecodable(error.description), [])
            }
        }
        let command: Command
        switch content {
        case .function(let known): command = known
        case .execution(let known, let offers): return apply(known, offers, context)
        }
        if let answer = applyToFunctions(command, context) { return answer }
        if case .start(let start) = command, let other = executions.run(workflowID: start.workflowID), other.isRunning {
            var (context, effects) = (context, [Effect]())
            let answer = machine.admit(&context, &effects) ?? .refused(.alreadyExists(other.id))
            return (.workflow(answer), effects)
        }
        let (result, effects) = machine.apply(command, context)
        if case .settings = command { wantsStoring = true }
        return (.workflow(result), effects)
    }

    private func apply(
        _ command: ExecutionCommand, _ offers: [TaskOffer], _ context: ApplyContext
    ) -> (result: AppliedResult, effects: [Effect]) {
        var (context, effects) = (context, [Effect]())
        if machine.admit(&context, &effects) != nil { return (.execution(.duplicate), effects) }
        if case .adoptFunctions(let adopt) = command {
            return (.execution(.done), effects + self.adopt(adopt, context))
        }
        if executions.isUnused { wantsStoring = true }
        if case .raiseLevel = command { wantsStoring = true }
        let (result, more) = executions.apply(
            command, context, machine.limits, otherByteCount: machine.stateByteCount,
            offers: offers, otherRun: runningElsewhere)
        return (.execution(result), effects + take(more))
    }

    /// When the engine needs an entry, even if no run has a deadline.
    var housekeepingMilliseconds: Int64? {
        executions.housekeepingMilliseconds(machine.limits, otherByteCount: machine.stateByteCount)
    }

    /// The running run of the old machine with this workflow id.
    var runningElsewhere: (_ workflowID: String) -> RunID? {
        { [machine] in machine.newestRun(workflowID: $0).flatMap { $0.status == .running ? $0.id : nil } }
    }

    /// Returns those that are for the runtimes of functions, and keeps the others until somebody asks for them.
    func take(_ effects: [ExecutionEffect]) -> [Effect] {
        executionEffects.append(contentsOf: effects)
        return executions.takeFunctionEffects()
    }

    /// Gives `body` what applied commands have led to since the last time.
    func takeExecutionEffects(_ body: ([ExecutionEffect]) -> Void) {
        guard !executionEffects.isEmpty else { return }
        var effects = executionEffects.take()
        body(effects)
        executionEffects.release(&effects)
    }

    /// What a new cluster begins with: settings from its first node's configuration.
    func begin(requestKey: SipKey, at milliseconds: Int64, level: UInt32) {
        machine.use(MachineSettings(limits, requestKey: requestKey), at: milliseconds)
        if level >= Version.rulesLevel { executions.restore(MachineState(level: level)) }
        if level >= Version.functionsLevel { executions.keepFunctions() }
    }

    var preparation: @Sendable (StoredState) throws(ImpossibleContent) -> PreparedState {
        { [group, limits] stored throws(ImpossibleContent) in
            let content = try MachineContent(stored, group: group)
            var rows: [StoredExecution] = []
            for row in stored.executions { rows.append(try StoredExecution(row)) }
            let executions = try ExecutionMachine(
                group: group, rows, newestForgotten: stored.newestForgottenExecution,
                searchAttributes: stored.searchAttributes, resetPieces: stored.resetPieces)
            if stored.schemaVersion >= StateBatch.functionsSchemaVersion { executions.keepFunctions() }
            if stored.schemaVersion >= StateBatch.engineSchemaVersion {
                guard let state = stored.engine.flatMap({ try? MachineState(stored: $0) }) else {
                    throw ImpossibleContent("the state of the engine is missing or cannot be read")
                }
                executions.restore(state)
            }
            return PreparedState(
                content: .workflows(try WorkflowMachine(content, group: group, limits: limits), executions))
        }
    }

    func take(_ prepared: PreparedState) {
        guard case .workflows(let machine, let executions) = prepared.content else {
            invariantBroken("it was prepared for this group")
        }
        self.machine = machine
        self.executions = executions
        mustReplaceStored = false
        prepare()
    }

    private func prepare() {
        machine.ignoresEpochs = injectedBugs.contains(.ignoresEpochs)
        machine.forgetsRequests = injectedBugs.contains(.forgetsRequests)
        executions.injectedBugs.appendsDuringTasks = injectedBugs.contains(.appendsDuringTasks)
        executions.injectedBugs.closesOverUnseenEvents = injectedBugs.contains(.closesOverUnseenEvents)
        executions.injectedBugs.forgetsSignals = injectedBugs.contains(.forgetsSignals)
        executions.injectedBugs.ignoresEpochs = injectedBugs.contains(.ignoresEpochs)
        executions.injectedBugs.neverProtectsTasks = injectedBugs.contains(.neverProtectsTasks)
        executions.injectedBugs.keepsBreakingUpdates = injectedBugs.contains(.keepsBreakingUpdates)
        executions.injectedBugs.forgetsSignalsOfEarlierRuns = injectedBugs.contains(.forgetsSignalsOfEarlierRuns)
        machine.trackChanges()
        executions.trackChanges()
    }
}
