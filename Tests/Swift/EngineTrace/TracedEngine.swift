import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralTemporalMessages

/// State that a feature keeps outside the engine, and the part of its leader.
package protocol TracedFeature {
    /// By the names under which a trace shows them.
    var records: [(name: String, message: any ProtobufMessage)] { get }
    var nextDeadlineMilliseconds: Int64? { get }
    /// What the leader proposes next, and in which namespace. Nil: nothing is due.
    func dueCommand(at milliseconds: Int64, index: LogIndex) -> (command: ExecutionCommand, namespace: String)?
}

/// Everything that traces know of the engine. No other file of this module imports it.
package final class TracedEngine {
    /// A run as its store would have it.
    struct Run {
        let state: ExecutionState
        let eventCount: Int64
        let event: (Int64) -> Temporal.HistoryEvent?
        /// Nil once the run has ended.
        let wait: (kind: String, fields: Printer.Fields)?
    }

    /// The values are the engine's own enums, which `Mirror` takes apart.
    struct Outcome {
        let result: Any
        var effects: [Any] = []
        var changedRuns: [LogIndex] = []
        var tokens: [TaskToken] = []
    }

    enum Entry {
        case execution(ExecutionCommand, ApplyContext, offers: [TaskOffer])
        case own(Command, ApplyContext)
    }

    /// All that was applied.
    private(set) var entries: [Entry] = []
    private let machine = ExecutionMachine(group: 1)
    private let features: [any TracedFeature]

    package init(features: (ExecutionMachine) throws -> [any TracedFeature] = { _ in [] }) throws {
        self.features = try features(machine)
    }

    func begin(level: UInt32, at milliseconds: Int64) {
        machine.begin(level: level, requestKey: SipKey(low: 1, high: 2), at: milliseconds)
    }

    func apply(_ command: ExecutionCommand, _ context: ApplyContext, offers: [TaskOffer]) -> Outcome {
        entries.append(.execution(command, context, offers: offers))
        let (result, effects) = machine.apply(command, context, offers: offers)
        var outcome = outcome(result, effects)
        switch result {
        case .started(_, _, _, let task?): outcome.tokens.append(task)
        case .completed(let next, let activities, _): outcome.tokens += activities + (next.map { [$0] } ?? [])
        default: break
        }
        return outcome
    }

    func apply(_ command: Command, _ context: ApplyContext) -> Outcome {
        entries.append(.own(command, context))
        let (result, effects) = machine.apply(command, context)
        return outcome(result, effects)
    }

    func rewind(to index: LogIndex, holdsWork: Bool) {
        machine.rewinds.record(at: index)
        if holdsWork { machine.holdWork(before: index) }
    }

    /// Applies the entry without looking at what comes of it.
    func replay(_ entry: Entry) {
        switch entry {
        case .execution(let command, let context, let offers): _ = machine.apply(command, context, offers: offers)
        case .own(let command, let context): _ = machine.apply(command, context)
        }
    }

    private func outcome(_ result: Any, _ effects: [ExecutionEffect]) -> Outcome {
        var outcome = Outcome(result: result)
        for effect in effects {
            if case .handedOut(_, let token) = effect { outcome.tokens.append(token) }
            if case .changed(let run) = effect {
                if !outcome.changedRuns.contains(run) { outcome.changedRuns.append(run) }
            } else {
                outcome.effects.append(effect)
            }
        }
        var ofRuntimes: [Effect] = []
        machine.moveFunctionEffects(to: &ofRuntimes)
        outcome.effects += ofRuntimes.map { $0 as Any }
        // No trace expects this line.
        if let problem = machine.runInconsistency() { outcome.effects.append(problem) }
        return outcome
    }

    /// Nil: the run is gone.
    func run(_ index: LogIndex) -> Run? {
        guard let run = machine.run(index) ?? machine.cache[index].flatMap({ machine.isFrozen($0) ? $0 : nil }) else {
            return nil
        }
        let (stored, history) = (run.takeUnstored(), run.history)
        return Run(
            state: stored.state, eventCount: history.count, event: { history.event($0) },
            wait: run.wait(awaitedMessage: stored.awaitedMessage).map(Self.parts))
    }

    /// The commands that import the run into another engine.
    func export(_ index: LogIndex, as asked: ExecutionCommand.ImportRun, eventCount: Int, pieceByteCount: Int) throws
        -> [ExecutionCommand]
    {
        guard let run = machine.run(index) else { throw ScriptError("the run is gone") }
        let history = Array(run.history.slice(from: 1, through: Int64(eventCount)))
        let read = try ImportedRun(
            reading: TransferredRun(workflowID: run.request.workflowID, runID: run.state.runID, history: history),
            in: defaultNamespace, importID: "i")
        return ExecutionCommand.importing(
            read.state, history: read.history, description: [], stage: asked.stage, epoch: asked.epoch, pieceID: "p",
            byteCountMax: pieceByteCount)
    }

    private static func parts(of wait: Wait) -> (String, Printer.Fields) {
        let fields = [
            ("name", wait.name), ("activity", wait.activityID), ("queue", wait.queue == "q" ? "" : wait.queue),
            ("failing", wait.failingActivity), ("cause", wait.cause), ("message", wait.message),
            ("attempt", wait.attempt > 1 ? "\(wait.attempt)" : ""), ("build", wait.buildID),
            ("since", seconds(wait.sinceMilliseconds)), ("until", seconds(wait.untilMilliseconds)),
        ]
        return ("\(wait.kind)", fields.filter { !["", "0s"].contains($1) })
    }

    /// The replicated state besides runs.
    var records: [(name: String, message: any ProtobufMessage)] {
        var records: [(name: String, message: any ProtobufMessage)] = [("machine", machine.storedState)]
        for namespace in machine.namespaces.held {
            records.append(("namespace \(namespace.name)", namespace.record))
            for record in namespace.deployments?.all ?? [] { records.append(("deployment \(record.name)", record)) }
        }
        for stub in machine.namespaces.stubs.all { records.append(("stub \(stub.name)", stub)) }
        for endpoint in machine.endpoints.all { records.append(("endpoint \(endpoint.id)", endpoint)) }
        return records + features.flatMap(\.records)
    }

    func callbackToken(for reference: OperationReference) -> String { machine.endpoints.token(for: reference) }

    var nextDeadlineMilliseconds: Int64? {
        ([machine.nextDeadlineMilliseconds] + features.map(\.nextDeadlineMilliseconds)).compactMap { $0 }.min()
    }

    func dueCommand(at milliseconds: Int64, index: LogIndex) -> (command: ExecutionCommand, namespace: String)? {
        if let run = machine.dueRuns(at: milliseconds, limit: 1).first { return (.advance(.init(run: run)), "") }
        return features.compactMap { $0.dueCommand(at: milliseconds, index: index) }.first
    }
}
