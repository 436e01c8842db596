import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralTemporalMessages

/// What an entry needs and the cache lacks. Applying reads no disk, so this is fetched first. A run that has been fetched may show
/// further needs: ask until there are none.
package struct Needs: Sendable {
    package var names: [RunName] = []
    /// Runs in memory whose whole history is needed.
    package var histories: [LogIndex] = []

    package init() {}

    package var count: Int { names.count + histories.count }
}

/// The run that a command is for.
enum Target {
    case none
    /// Named by the cluster itself, in whichever namespace.
    case own(LogIndex)
    /// Named by a worker's token. The hash is 0 if the token has none.
    case task(LogIndex, hash: UInt64 = 0)
    case workflow(id: String, runID: String)
    case standalone(RunKind, id: String, runID: String)
    /// Named by a callback token, in whichever namespace.
    case caller(RunName)

    var isInAnyNamespace: Bool {
        switch self {
        case .own, .caller: true
        default: false
        }
    }

    init(_ execution: Temporal.WorkflowExecution?, orNewestOf chain: String = "") {
        self = execution.map { .workflow(id: $0.workflowID, runID: chain.isEmpty ? $0.runID : "") } ?? .none
    }

    init(_ activity: ActivityTarget) {
        self =
            activity.token.map { .task($0.run, hash: $0.workflowHash) }
            ?? Self(activity.activityID, of: .init(workflowID: activity.workflowID, runID: activity.runID))
    }

    init(_ activityID: String, of run: Temporal.WorkflowExecution) {
        self = run.workflowID.isEmpty ? .standalone(.activity, id: activityID, runID: run.runID) : Self(run)
    }

    init(_ command: Command) {
        switch command {
        case .start(let start): self = .workflow(id: start.workflowID, runID: "")
        case .checkpoint(let checkpoint): self = .own(checkpoint.run.index)
        case .timerStart(let timer): self = .own(timer.run.index)
        case .timerFire(let timer): self = .own(timer.run.index)
        case .updateVerdict(let verdict): self = .own(verdict.run.index)
        case .emittedBatch(let batch): self = .own(batch.run.index)
        case .signalWait(let wait): self = .own(wait.run.index)
        case .delegation(let delegation): self = .own(delegation.run.index)
        case .end(let end): self = .own(end.run.index)
        case .ownerChange(let change): self = .own(change.run.index)
        case .stall(let stall): self = .own(stall.run.index)
        case .variablePut, .variableCompareAndSwap, .variableDelete, .settings, .execution: self = .none
        }
    }

    func name(in namespace: Namespace.Number) -> RunName? {
        switch self {
        case .none: nil
        case .own(let index), .task(let index, _): .index(index)
        case .caller(let name): name
        case .workflow(let id, let runID): RunName(workflowID: id, runID: runID, in: namespace)
        case .standalone(let kind, let id, let runID):
            RunName(workflowID: id, runID: runID, in: kind.section(of: namespace))
        }
    }
}

extension RunName {
    /// Without a run id: the newest run. Whoever looks for a run id checks the workflow id and the namespace of what is found.
    package init(workflowID: String, runID: String, in section: RunSection) {
        self = runID.isEmpty ? .newest(section, UTF8Key(workflowID)) : .runID(UTF8Key(runID))
    }
}

extension ExecutionMachine {
    /// - Parameter milliseconds: of the entry.
    package func collectNeeds(
        of command: ExecutionCommand, in name: String, at milliseconds: Int64, _ needs: inout Needs
    ) {
        guard rules.readsStore, !cache.isComplete,
            let namespace = namespaces[name] ?? (name.isEmpty && !command.needsNamespace ? namespaces.standard : nil)
        else { return }
        let time = max(milliseconds, newestMilliseconds)
        let run = command.runTarget.name(in: namespace.number).flatMap { need($0, at: time, &needs) }
        if let run { _ = affordable(command.receivers(from: run), beside: run) { need($0, at: time, &needs) } }
        for name in objects.companions(of: command.runTarget, run, in: namespace) { need(name, at: time, &needs) }
        command.collectNeeds(in: namespace, of: self, at: time, &needs)
    }

    package func collectNeeds(of command: Command, at milliseconds: Int64, _ needs: inout Needs) {
        guard rules.readsStore, !cache.isComplete else { return }
        let time = max(milliseconds, newestMilliseconds)
        var namespace = namespaces.standard
        if case .start(let start) = command {
            guard let named = namespaces[start.namespace] else { return }
            namespace = named
            if !start.requestID.isEmpty { need(.request(named.number, UTF8Key(start.requestID)), at: time, &needs) }
        }
        guard let target = Target(command).name(in: namespace.number), let run = need(target, at: time, &needs) else {
            return
        }
        _ = affordable(receivers(of: command, run), beside: run) { need($0, at: time, &needs) }
        for name in objects.companions(of: .none, run, in: namespace) { need(name, at: time, &needs) }
        if case .end(let end) = command { run.unread.collectNeeds(of: end, rules, &needs) }
    }

    /// An entry starts one child at most, so each child would wait for a fetch of its own. This adds what the next entries need.
    package func anticipateChildren(of index: LogIndex, countMax: Int, _ needs: inout Needs) {
        guard let run = cache[index] else { return }
        for message in run.outbox.messages.prefix(countMax) {
            guard let content = message.content, case .startChild = content else { continue }
            for name in run.outbox.names(for: content) { need(name, at: newestMilliseconds, &needs) }
        }
    }

    @discardableResult
    func need(_ name: RunName, at milliseconds: Int64, _ needs: inout Needs) -> Execution? {
        if let run = cache[name] {
            if exists(run, at: milliseconds) { return run }
            if name.mayHaveMark, cache.mark(for: name) == nil { needs.names.append(name) }
            return nil
        }
        if !cache.isAbsent(name) { needs.names.append(name) }
        return nil
    }

    /// As `EngineCommand.receivers`, for the commands of Swift workflows.
    func receivers(of command: Command, _ run: Execution) -> [RunName] {
        switch command {
        case .end: run.outbox.receiversOfEnd
        case .delegation(let child) where !child.workflowID.isEmpty:
            [.newest(run.state.namespace, UTF8Key(child.workflowID))]
                + (rules.hasSwiftObjects ? run.outbox.state(forCall: child.workflowID) : [])
        case .start, .checkpoint, .timerStart, .timerFire, .signalWait, .delegation, .updateVerdict, .ownerChange,
            .stall, .emittedBatch, .variablePut, .variableCompareAndSwap, .variableDelete, .settings, .execution:
            []
        }
    }
}
