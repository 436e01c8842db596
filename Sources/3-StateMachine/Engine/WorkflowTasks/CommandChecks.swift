import RaftoralBase
import RaftoralTemporalMessages

/// A command that the server refuses. The whole workflow task fails with it.
struct CommandProblem {
    let cause: Temporal.WorkflowTaskFailedCause
    let reason: String

    init(_ cause: Temporal.WorkflowTaskFailedCause, _ reason: String) { (self.cause, self.reason) = (cause, reason) }
}

/// The ids of a run's open activities or timers as the commands of one task would leave them.
struct OpenIDs<Element: Pending> {
    private let open: PendingList<Element>
    private let rules: Rules
    /// True: a command has added it. False: one has removed it.
    private var changed: [IDKey: Bool] = [:]
    private(set) var count: Int

    init(_ open: PendingList<Element>, _ rules: Rules) {
        self.open = open
        self.rules = rules
        count = open.count
    }

    func contains(_ id: String) -> Bool { changed[rules.key(id)] ?? (open.index(of: id, rules) != nil) }

    func wasChanged(_ id: String) -> Bool { changed[rules.key(id)] != nil }

    mutating func set(_ id: String, isOpen: Bool) {
        if isOpen { count += 1 } else if contains(id) { count -= 1 }
        changed[rules.key(id)] = isOpen
    }
}

// Whether the commands of a workflow task can be carried out. Nothing is changed before all are known to be right.
extension WorkerCommands {
    /// The first command that cannot be carried out.
    func problem(in commands: [Temporal.Command], _ change: borrowing Change) -> CommandProblem? {
        let rules = change.rules
        var timers = OpenIDs(run.timers.open, rules)
        var activities = OpenIDs(run.activities.open, rules)
        var childCount = run.children.open.count
        var messageCount = run.outbox.ownCount
        var addedByteCount = 0
        var hasOperations = false
        for (position, command) in commands.enumerated() {
            // Only later commands ask for the ids, and most tasks have one command.
            let isLast = position == commands.count - 1
            if command.isClosing, !isLast {
                return CommandProblem(.unhandledCommand, "a command that ends the workflow has to be the last one")
            }
            // Swift workflows have limits of their own.
            if !run.isSwiftWorkflow,
                let problem = Validation.command(command, run.limits, change) ?? boundProblem(in: command, change)
            {
                return problem
            }
            switch command.attributes {
            case .scheduleActivityTaskCommandAttributes(let activity):
                if let problem = run.activities.problem(in: activity, among: activities) { return problem }
                if !isLast { activities.set(activity.activityID, isOpen: true) }
                addedByteCount += activity.optionByteCount
            case .startTimerCommandAttributes(let timer):
                guard !timer.timerID.isEmpty, timer.startToFireTimeout != nil else {
                    return CommandProblem(.badStartTimerAttributes, "the timer has no id or no time")
                }
                guard timers.count < TimerPart.openTimerCountMax else {
                    return CommandProblem(
                        .badStartTimerAttributes,
                        "\(timers.count) timers are open; at most \(TimerPart.openTimerCountMax) may be")
                }
                // A timer that has fired unseen may still be cancelled, so its id is taken.
                let isUnseen =
                    rules.comparesBytes && !timers.wasChanged(timer.timerID)
                    && run.timers.hasFired(timer.timerID, rules)
                guard !timers.contains(timer.timerID), !isUnseen else {
                    return CommandProblem(.startTimerDuplicateID, "the workflow has a timer '\(timer.timerID)' already")
                }
                if !isLast { timers.set(timer.timerID, isOpen: true) }
            case .cancelTimerCommandAttributes(let cancel):
                guard timers.contains(cancel.timerID) || run.timers.hasFired(cancel.timerID, rules) else {
                    return CommandProblem(.badCancelTimerAttributes, "the workflow has no timer '\(cancel.timerID)'")
                }
                timers.set(cancel.timerID, isOpen: false)
            case .requestCancelActivityTaskCommandAttributes(let cancel):
                guard run.activities.isCancellable(cancel.scheduledEventID, schedulesMore: activities.count > 0) else {
                    return CommandProblem(
                        .badRequestCancelActivityAttributes,
                        "the workflow has no activity with event \(cancel.scheduledEventID)")
                }
            case .startChildWorkflowExecutionCommandAttributes(let child):
                if let problem = run.children.problem(in: child, openCount: childCount) { return problem }
                if let reason = run.namespace?.limitConflict(of: child.request) {
                    return CommandProblem(.badStartChildExecutionAttributes, reason)
                }
                childCount += 1
                addedByteCount += child.request.byteCount
            case .signalExternalWorkflowExecutionCommandAttributes(let signal):
                if let problem = run.outbox.problem(in: signal, openCount: messageCount) { return problem }
                messageCount += 1
                addedByteCount += signal.input.count + signal.header.count
            case .requestCancelExternalWorkflowExecutionCommandAttributes(let cancel):
                if let problem = run.outbox.problem(in: cancel, openCount: messageCount) { return problem }
                messageCount += 1
            case .continueAsNewWorkflowExecutionCommandAttributes where run.call.isOne:
                return CommandProblem(
                    .badContinueAsNewAttributes, "a call of an object cannot continue as new: start another call")
            case .recordMarkerCommandAttributes(let marker) where marker.markerName.isEmpty:
                return CommandProblem(.badRecordMarkerAttributes, "the marker has no name")
            case .failWorkflowExecutionCommandAttributes(let failure) where failure.failure.isEmpty:
                return CommandProblem(.badFailWorkflowExecutionAttributes, "the command has no failure")
            case .scheduleNexusOperationCommandAttributes where rules.hasNexus,
                .requestCancelNexusOperationCommandAttributes where rules.hasNexus:
                hasOperations = true
            case nil, .scheduleNexusOperationCommandAttributes, .requestCancelNexusOperationCommandAttributes:
                return CommandProblem(.featureDisabled, "commands of type \(command.commandType) are not supported yet")
            default: break
            }
        }
        if hasOperations, let problem = run.operations.problem(inOperationsOf: commands, change) { return problem }
        guard run.hasRoom(for: addedByteCount, change) else {
            return CommandProblem(
                .payloadsTooLarge,
                "the open activities and messages of the workflow would take \(run.openByteCount + addedByteCount) bytes; "
                    + "at most \(Execution.openByteCountMax) are allowed: wait for some of them first")
        }
        return problem(inUpsertsOf: commands, rules)
    }

    private func boundProblem(in command: Temporal.Command, _ change: borrowing Change) -> CommandProblem? {
        if change.rules.boundsState, let problem = Validation.bounds(of: command) { return problem }
        guard change.rules.checksSearchAttributes else { return nil }
        let attributes: Temporal.SearchAttributes? =
            switch command.attributes {
            case .upsertWorkflowSearchAttributesCommandAttributes(let upsert): upsert.searchAttributes
            case .startChildWorkflowExecutionCommandAttributes(let child): child.searchAttributes
            case .continueAsNewWorkflowExecutionCommandAttributes(let next): next.searchAttributes
            default: nil
            }
        let reason = attributes?.problem(run.attributeTypes, present: run.request.searchAttributes)
        return Validation.bad(.badSearchAttributes, reason)
    }

    /// The memo and the search attributes must not grow beyond what a list can show.
    private func problem(inUpsertsOf commands: [Temporal.Command], _ rules: Rules) -> CommandProblem? {
        var after: Temporal.StartWorkflowExecutionRequest?
        for command in commands {
            switch command.attributes {
            case .upsertWorkflowSearchAttributesCommandAttributes(let upsert):
                if after == nil { after = run.request }
                after?.merge(upsert.searchAttributes?.indexedFields ?? [:])
            case .modifyWorkflowPropertiesCommandAttributes(let modify):
                if after == nil { after = run.request }
                let fields = modify.upsertedMemo?.fields ?? [:]
                if rules.refusesEquivalentMemoKeys, let key = after?.memo?.equivalentKey(among: fields.keys) {
                    return CommandProblem(
                        .badModifyWorkflowPropertiesAttributes,
                        "the memo has the key '\(key.shortened(to: 100))' in another Unicode normalization: use that one"
                    )
                }
                after?.merge(memo: fields)
            default: continue
            }
        }
        guard let after else { return nil }
        if rules.checksSearchAttributes,
            let reason = after.searchAttributes?.sizeProblem(present: run.request.searchAttributes)
        {
            return CommandProblem(.badSearchAttributes, reason)
        }
        return Validation.bad(
            .badModifyWorkflowPropertiesAttributes, Validation.cappedPayload(after.listedByteCount, run.limits, "Memo"))
    }
}

extension Temporal.Memo {
    /// The first of these keys that would replace another one, because Unicode calls them equivalent.
    fileprivate func equivalentKey(among keys: some Sequence<String>) -> String? {
        keys.filter { key in fields.index(forKey: key).map { !fields[$0].key.isExactly(key) } ?? false }
            .map(UTF8Key.init).min()?.text
    }
}
