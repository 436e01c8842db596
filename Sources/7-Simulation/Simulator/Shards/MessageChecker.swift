import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// Matches each event that a message has caused with the event that has sent it. It reads only histories, so it does not depend on how
/// messages travel. If no effect has an earlier time than its cause, a restore to any time loses and doubles nothing.
final class MessageChecker {
    static let onceRule = "each message acts once"

    /// Runs are named by their namespaces and run ids.
    enum Fact: Hashable {
        case initiated(run: String, eventID: Int64)
        case childBegan(parent: String, eventID: Int64)
        case ended(run: String)
        case sent(Signal, number: Int)
        case received(Signal, number: Int)
    }

    struct Signal: Hashable {
        let sender: String
        let workflowID: String
        let name: String
    }

    private struct Progress {
        var eventCount: Int64 = 0
        /// These count the events in the history, without the buffered ones.
        var sent: [Signal: Int] = [:]
        var received: [Signal: Int] = [:]
        /// By the events that have sent them.
        var signals: [Int64: Signal] = [:]
        var confirmed: [Signal: Int] = [:]
    }

    private unowned let checker: InvariantChecker
    private var facts: [Fact: (group: GroupID, milliseconds: Int64)] = [:]
    /// Only runs whose beginning was seen are followed, which leaves out those of a backup or an import.
    private var runs: [String: Progress] = [:]
    private var now: (group: GroupID, milliseconds: Int64) = (0, 0)
    private var namespace: Namespace.Number = 0
    /// Hears that a message has acted in another group, before the answer leaves.
    var onCrossing: (_ sender: GroupID, _ receiver: GroupID) -> Void = { _, _ in }

    /// Of the message that `onCrossing` reports.
    private(set) var isSignal = false

    init(_ checker: InvariantChecker) { self.checker = checker }

    func observe(_ changed: [Execution], in group: GroupID, index: LogIndex, milliseconds: Int64) {
        now = (group, milliseconds)
        // Within a group, one entry can have both the cause and the effect.
        for run in changed { noteCauses(in: run, isNew: run.id.index == index) }
        for run in changed { checkEffects(in: run) }
    }

    func forgetRuns() { runs = [:] }

    private func name(_ runID: String?) -> String { "\(namespace)/\(runID ?? "")" }

    private func events(of run: Execution, after count: Int64) -> [Temporal.HistoryEvent] {
        count < run.history.count ? (count + 1...run.history.count).compactMap(run.history.event) : []
    }

    private func noteCauses(in run: Execution, isNew: Bool) {
        namespace = run.state.namespace
        let own = name(run.state.runID)
        // A run that is brought back from an export repeats its later steps.
        if run.hold.isImported { runs[own] = nil }
        if isNew, run.state.transfer == nil, run.history.isWhole { runs[own] = Progress() }
        guard var progress = runs[own] else { return }
        if !run.isRunning { note(.ended(run: own)) }
        for event in events(of: run, after: progress.eventCount) {
            switch event.attributes {
            case .startChildWorkflowExecutionInitiatedEventAttributes?,
                .requestCancelExternalWorkflowExecutionInitiatedEventAttributes?:
                note(.initiated(run: own, eventID: event.eventID))
            case .signalExternalWorkflowExecutionInitiatedEventAttributes(let sent)?:
                let signal = Signal(
                    sender: own, workflowID: sent.workflowExecution?.workflowID ?? "", name: sent.signalName)
                progress.signals[event.eventID] = signal
                note(.sent(signal, number: progress.sent.increment(signal)))
            default: break
            }
        }
        runs[own] = progress
    }

    private func checkEffects(in run: Execution) {
        namespace = run.state.namespace
        let own = name(run.state.runID)
        guard var progress = runs[own] else { return }
        if progress.eventCount == 0 { checkStart(of: run) }
        for event in events(of: run, after: progress.eventCount) { check(event, of: run, &progress) }
        progress.eventCount = run.history.count
        runs[own] = progress
        for event in run.state.bufferedEvents { check(event, of: run, &progress) }
    }

    private func checkStart(of run: Execution) {
        guard let parent = run.state.parent, run.state.firstRunID == run.state.runID, run.state.resetRequestID.isEmpty
        else { return }
        let (sender, eventID) = (name(parent.execution.runID), parent.initiatedEventID)
        if !note(.childBegan(parent: sender, eventID: eventID)) {
            checker.fail(Self.onceRule, "the child \(run.request.workflowID) begins again in group \(now.group)")
        }
        require(.initiated(run: sender, eventID: eventID), before: run, isArrival: true)
    }

    private func check(_ event: Temporal.HistoryEvent, of run: Execution, _ progress: inout Progress) {
        switch event.attributes {
        case .childWorkflowExecutionStartedEventAttributes(let start)? where JoinHeader(in: start.header) != .joined:
            require(.childBegan(parent: name(run.state.runID), eventID: start.initiatedEventID), before: run)
        case .startChildWorkflowExecutionFailedEventAttributes(let failed)?:
            guard facts[.childBegan(parent: name(run.state.runID), eventID: failed.initiatedEventID)] != nil else {
                return
            }
            checker.fail(Self.onceRule, "the start of the child \(failed.workflowID) both succeeds and fails")
        case .childWorkflowExecutionCompletedEventAttributes(let end)?:
            require(.ended(run: name(end.workflowExecution?.runID)), before: run)
        case .childWorkflowExecutionTimedOutEventAttributes(let end)?:
            require(.ended(run: name(end.workflowExecution?.runID)), before: run)
        case .workflowExecutionCancelRequestedEventAttributes(let cancel)?:
            let sender = name(cancel.externalWorkflowExecution?.runID)
            require(.initiated(run: sender, eventID: cancel.externalInitiatedEventID), before: run)
        case .workflowExecutionSignaledEventAttributes(let received)?:
            let sender = name(received.externalWorkflowExecution?.runID)
            guard runs[sender] != nil else { return }
            let signal = Signal(sender: sender, workflowID: run.request.workflowID, name: received.signalName)
            let number = progress.received.increment(signal)
            if facts[.sent(signal, number: number)] == nil {
                checker.fail(Self.onceRule, "\(signal.workflowID) has \(number) signals of \(sender), which sent fewer")
            }
            require(.sent(signal, number: number), before: run, isArrival: note(.received(signal, number: number)))
        case .externalWorkflowExecutionSignaledEventAttributes(let answer)?:
            guard let signal = progress.signals[answer.initiatedEventID] else { return }
            require(.received(signal, number: progress.confirmed.increment(signal)), before: run)
        default: break
        }
    }

    /// Returns whether the fact is new.
    @discardableResult
    private func note(_ fact: Fact) -> Bool {
        guard facts[fact] == nil else { return false }
        facts[fact] = now
        return true
    }

    private func require(_ cause: Fact, before run: Execution, isArrival: Bool = false) {
        guard let (group, milliseconds) = facts[cause], group != now.group else { return }
        if milliseconds > now.milliseconds {
            checker.fail(
                GroupChecker.cutRule,
                "\(run.request.workflowID) changes \(milliseconds - now.milliseconds) ms before group \(group) has \(cause)"
            )
        }
        if case .sent = cause { isSignal = true } else { isSignal = false }
        if isArrival { onCrossing(group, now.group) }
    }
}

extension Dictionary where Value == Int {
    fileprivate mutating func increment(_ key: Key) -> Int {
        self[key, default: 0] += 1
        return self[key, default: 0]
    }
}
