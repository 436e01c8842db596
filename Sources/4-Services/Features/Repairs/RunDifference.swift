import RaftoralEngine
import RaftoralMessages

/// How the run of a repair or a reset differs from the old one. This is the preview, and it alone decides what needs consent: each
/// step, timer and message of the history is either the same in both runs, or in the plan.
struct RunDifference {
    private(set) var plan: RepairPlan
    /// The new run lacks a step that the code had begun, and that is not retried.
    private(set) var forgetsSteps = false
    /// The latest deadline among the timers that are due; 0 if none is.
    private(set) var dueMilliseconds: Int64 = 0
    /// No consent makes this safe.
    private(set) var obstacle: RepairObstacle?
    private let point: RepairPoint
    private let options: RepairOptions

    /// - Parameter plan: has what the repairs of the children change.
    init(
        _ run: Execution, _ steps: RunSteps, _ point: RepairPoint, _ options: RepairOptions, at milliseconds: Int64,
        adding plan: RepairPlan = RepairPlan()
    ) {
        self.plan = plan
        self.point = point
        self.options = options
        self.plan.add(warnings: point.warnings)
        let firstFailureID = point.retried.compactMap { steps[$0]?.endID }.min() ?? .max
        checkCompensations(steps)
        for step in steps.all {
            if point.drops(step) {
                compare(dropped: step)
            } else {
                compare(kept: step, isAfterFailure: step.begunID > firstFailureID, in: run)
                checkID(of: step, in: run)
            }
            if point.retried.contains(step.eventID) { checkDecisions(about: step, steps.timeline) }
        }
        for timer in steps.timeline.timers { compare(timer, at: milliseconds) }
        compareMessages(steps.timeline, hasEnded: !run.isRunning)
        if !run.isSwiftWorkflow { checkOrderOfMessages(steps.timeline) }
        compareTasks(steps)
        compareStart(of: run, steps)
        compareSettings(of: run)
    }

    /// An ordinary reset does what the operator has asked for, so its risks are warnings.
    private mutating func add(risk: String, of step: RunStep? = nil) {
        let hasConsent = point.reason == .choice || step.map(options.names) == true
        if hasConsent { plan.add(warnings: [risk]) } else { plan.add(risks: [risk]) }
    }

    // MARK: - Steps

    /// Lists the compensations that the new run could pass by. A retry of compensations alone continues to compensate.
    private mutating func checkCompensations(_ steps: RunSteps) {
        guard point.retried.isEmpty || point.retried.contains(where: { steps[$0]?.isCompensation == false }) else {
            return
        }
        // The error with which the code has ended is then the one that began the compensations, so its fix cannot replay them.
        let lastNewsIDs = point.isOfCode ? steps.timeline.tasks.last?.newsIDs ?? [] : []
        for step in steps.all where step.isCompensation && (point.drops(step) || lastNewsIDs.contains(step.endID)) {
            plan.add(.compensated, step)
        }
    }

    /// The new run does not have the event that began the step.
    private mutating func compare(dropped step: RunStep) {
        if step.child != nil, !step.hasEnded {
            plan.add(warnings: [
                "The \(step.title) may still be running, and the new run does not take it over. Terminate it first."
            ])
        }
        if step.child != nil, step.inheritsKeys {
            add(
                risk:
                    "The \(step.title) would keep its keys. If a saga in it has compensated, the undone steps would count as done."
            )
        }
        guard point.reason != .choice else { return plan.add(.retried, step) }
        if point.retried.contains(step.eventID) { return compare(restarted: step) }
        plan.add(.forgotten, step)
        if step.begunID < point.faultID {
            add(risk: "The \(step.title) began before the fault, and would run again.")
        } else if point.reason != .nonDeterminism {
            add(
                risk:
                    "The \(step.title) ran after the failure, perhaps to compensate for earlier steps. It is not undone, and may run again."
            )
        } else if step.kind == .activity, !step.hasEnded, !step.isInDoubt {
            // No worker has had it.
            return
        } else {
            let rename = step.isOfFunction ? " Under another name it gets a new key, and acts a second time." : ""
            add(risk: "The \(step.title) would run again if the code still has it. It is not undone.\(rename)")
        }
        forgetsSteps = true
    }

    /// The workflow code begins a failed step again.
    private mutating func compare(restarted step: RunStep) {
        plan.add(.retried, step)
        checkHandledFailure(behind: step)
        if step.child != nil { add(risk: "The \(step.title) would run again from its beginning.") }
        if step.isInDoubt, step.kind != .step || options.decidesAgain {
            add(risk: "The \(step.title) may have taken effect, and would get a new idempotency key.", of: step)
        }
        if step.progress == .kept {
            add(risk: "The \(step.title) would begin without its heartbeat details, and repeat that work.", of: step)
        }
        checkProgress(of: step)
    }

    private mutating func compare(kept step: RunStep, isAfterFailure: Bool, in run: Execution) {
        if isAfterFailure, !point.retried.contains(step.eventID) {
            plan.add(.keptAfterFailure, step)
            plan.add(warnings: [
                "If a step that is kept depends on the failure, the new run gets stuck with a non-determinism error."
            ])
        }
        // A repair keeps the outcomes after its point. An ordinary reset keeps all but those of activities.
        let isOpen = !step.hasEnded || point.reason == .choice && step.kind == .activity && step.endID >= point.eventID
        guard isOpen || point.retried.contains(step.eventID) else {
            if step.outcome == .completed { plan.keptStepCount += 1 } else { plan.add(.staysFailed, step) }
            guard step.outcome == .unfinished, step.endID >= point.eventID, point.reason == .failure else { return }
            return plan.add(warnings: [
                "The \(step.title) was cancelled after the failure, and stays so. If the code then fails, nothing runs again."
            ])
        }
        if step.child != nil {
            // `RepairPlanner` has compared the child's own runs.
            guard !step.hasEnded, step.isCancelledByEnd, !run.isRunning else { return }
            return add(
                risk: "The \(step.title) was asked to cancel when its parent ended. It may have undone its work.",
                of: step)
        }
        if !step.hasEnded, !run.isRunning { compare(unanswered: step, in: run) }
        guard step.kind == .activity || step.hasEnded else { return }
        guard step.cancelRequestID >= point.eventID || point.reason == .choice else {
            return plan.add(.staysFailed, step)
        }
        plan.add(.retried, step)
        if point.reason != .choice { compare(resumed: step) }
    }

    /// The run ended before it heard what became of this request, and the new run makes it again.
    private mutating func compare(unanswered step: RunStep, in run: Execution) {
        switch step.kind {
        case .operation: compare(openOperation: step, in: run)
        case .signal, .cancellation:
            plan.add(.retried, step)
            add(risk: "The \(step.title) may have been delivered, and would be sent again.", of: step)
        case .child:
            plan.add(.retried, step)
            add(risk: "The \(step.title) may have started, and would run again from its beginning.", of: step)
        case .step, .activity, .localActivity: return
        }
    }

    /// Its handler is another team's, and has not stopped with the run. Nothing here says what it has done since.
    private mutating func compare(openOperation step: RunStep, in run: Execution) {
        plan.add(.revived, step)
        let outlook =
            step.cancelRequestID != .max
            ? "The workflow had asked to cancel it, so its handler may have undone its work."
            : run.operations.keepsResult(ofRequest: step.requestID) && run.state.resetRun == 0
                ? "The new run gets the first outcome of its handler, also a failure, and in the order of the calls."
                : "If it has ended since, its result may be lost, and the new run would wait for it."
        add(risk: "The \(step.title) was open when the run ended. \(outlook)", of: step)
    }

    /// The step gets one more attempt. Activities and Swift steps keep their idempotency keys.
    private mutating func compare(resumed step: RunStep) {
        checkHandledFailure(behind: step)
        checkProgress(of: step)
        if step.isPaused { add(risk: "The \(step.title) was paused, and would run.", of: step) }
        if step.kind == .operation, step.startedID != nil, !step.isInDoubt {
            add(risk: "The \(step.title) had started, and its handler would begin anew, with all its steps.", of: step)
        }
        guard step.isInDoubt, step.kind != .step else { return }
        if step.kind != .activity {
            add(risk: "The \(step.title) may have taken effect, and would get a new idempotency key.", of: step)
        } else if !step.allowsRetries {
            add(risk: "The \(step.title) allows a single attempt, and that may have taken effect.", of: step)
        }
    }

    /// What the code has decided after the failure, without beginning a step.
    private mutating func checkDecisions(about step: RunStep, _ timeline: RunTimeline) {
        if step.cancelRequestID != .max {
            // The siblings of a failed step are cancelled as soon as the code sees the failure, and because of nothing else.
            let task = timeline.tasks.last { $0.eventID < step.cancelRequestID }
            guard point.failedStep == nil || task?.promptID != nil else { return }
            add(risk: "The workflow had cancelled the \(step.title), and perhaps not because of a failure.", of: step)
        } else if point.reason == .failure, timeline.hasWaited(after: step.endID) {
            add(
                risk:
                    "The workflow waited after the \(step.title) failed, so its work may have been done in another way.",
                of: step)
        }
    }

    /// Go's SDK makes the ids of children from the run id, and knows which one to take after a reset.
    private mutating func checkID(of step: RunStep, in run: Execution) {
        guard step.key.includes(run.state.runID), !step.key.hasPrefix(run.state.runID + "_") else { return }
        add(risk: "The id of \(step.title) contains the run id. If the code makes it so, the new run cannot replay it.")
    }

    private mutating func checkHandledFailure(behind step: RunStep) {
        if let risk = point.riskOfReviving(step) { add(risk: risk, of: step) }
    }

    private mutating func checkProgress(of step: RunStep) {
        let text = "The heartbeat details of \(step.title) were not kept, so it would begin without any."
        if step.progress == .lost || step.progress == .unknown && step.hasHeartbeatTimeout {
            add(risk: text, of: step)
        } else if step.progress == .unknown {
            plan.add(warnings: ["If \(step.title) had heartbeat details, they were not kept."])
        }
    }

    // MARK: - Timers and messages

    private mutating func compare(_ timer: RunTimeline.Timer, at milliseconds: Int64) {
        guard timer.endID >= point.eventID else { return }
        let effect: RepairEffect =
            timer.eventID >= point.eventID
            ? .startsAgain : timer.dueMilliseconds <= milliseconds ? .due : .keepsDeadline
        plan.add(effect, RepeatedStep(kind: "timer", name: timer.id, count: 1))
        if effect == .due {
            dueMilliseconds = max(dueMilliseconds, timer.dueMilliseconds)
            add(risk: "The timer \(timer.id.shortened(to: 100)) is due, and would fire at once.")
        }
    }

    private mutating func compareMessages(_ timeline: RunTimeline, hasEnded: Bool) {
        for signal in timeline.signals where signal.eventID >= point.eventID {
            let item = RepeatedStep(kind: "received signal", name: signal.name, count: 1)
            plan.add(options.dropsSignals ? .lost : .arrivesAgain, item)
        }
        for update in timeline.updates {
            let item = RepeatedStep(kind: "update", name: update.name, count: 1)
            if update.acceptedID ?? update.eventID >= point.eventID {
                let isLost = options.dropsUpdates && update.eventID >= point.eventID
                plan.add(isLost ? .lost : .arrivesAgain, item)
                guard update.acceptedID != nil, !isLost else { continue }
                add(
                    risk:
                        "The update \(update.name.shortened(to: 100)) was accepted. The new run may reject it, or answer otherwise."
                )
            } else if update.answeredID == nil, update.acceptedID != nil {
                plan.add(.revived, item)
                guard hasEnded else { continue }
                add(
                    risk:
                        "The caller of update \(update.name.shortened(to: 100)) has heard that it failed. Its handler would continue."
                )
            } else if update.answeredID ?? 0 >= point.eventID {
                plan.add(.answeredAgain, item)
                guard update.hasSucceeded else { continue }
                add(
                    risk:
                        "The update \(update.name.shortened(to: 100)) has its result. The new run may give another one."
                )
            }
        }
        guard timeline.cancelRequestID ?? 0 >= point.eventID else { return }
        plan.add(.lost, RepeatedStep(kind: "request to cancel the workflow", count: 1))
        add(risk: "The workflow was asked to cancel. The new run would continue without that request.")
    }

    /// If one task has an update from the history and a later signal, Temporal's core runs their handlers in this order at first, and
    /// in the opposite one in each replay. Their steps then get each other's results.
    private mutating func checkOrderOfMessages(_ timeline: RunTimeline) {
        guard !options.dropsSignals, !options.dropsUpdates,
            let update = timeline.updates.first(where: { $0.acceptedID ?? $0.eventID >= point.eventID }),
            timeline.signals.last?.eventID ?? 0 > update.eventID
        else { return }
        let text =
            "The update \(update.name.shortened(to: 100)) and a later signal would arrive together, and SDKs replay them in the wrong order. "
            + "Reset with --event and --no-reapply updates, and send the update again."
        if point.reason == .choice { plan.add(warnings: [text]) } else { obstacle = RepairObstacle(text) }
    }

    /// The new run gets in one task all that the tasks from the point on got one after the other. SDKs hand signals to the code first.
    private mutating func compareTasks(_ steps: RunSteps) {
        let outcomeIDs = Set(point.retried.compactMap { steps[$0] }.flatMap(\.outcomeIDs))
        let tasks = steps.timeline.tasks.filter {
            $0.eventID >= point.eventID && !outcomeIDs.isSuperset(of: $0.newsIDs)
        }
        guard !tasks.isEmpty, point.reason != .choice else { return }
        guard tasks.count > 1, tasks.contains(where: { $0.promptID != nil }) else {
            return plan.add(warnings: [
                "The code decides again on what reached it last, with the current time and new random values."
            ])
        }
        add(
            risk:
                "After the failure, messages, timers and results reached the code one after the other. They would arrive at once, so it may decide otherwise."
        )
    }

    private mutating func compareSettings(of run: Execution) {
        guard point.reason != .choice else { return }
        if !run.isRunning, !run.callbacks.all.isEmpty {
            plan.add(warnings: [
                "A caller that has got the failure by a callback, as of a Nexus operation, keeps that outcome."
            ])
        }
        if run.pause.isUnfinished { add(risk: "The workflow was paused, and would continue.") }
        guard let attemptCount = run.request.retryPolicy?.maximumAttempts,
            attemptCount == 0 || run.state.attempt < attemptCount
        else { return }
        plan.add(warnings: [
            "If the new run fails, the retry policy of the workflow starts it again from its beginning, with all its steps."
        ])
    }

    private mutating func compareStart(of run: Execution, _ steps: RunSteps) {
        if steps.all.contains(where: { $0.kind == .localActivity }) {
            plan.add(warnings: ["A local activity that was unfinished has left no event. It would run again, too."])
        }
        // A run that continues as new may wait for up to a second without anybody asking for a delay.
        if point.reason == .stop, steps.timeline.tasks.isEmpty,
            run.state.executionMilliseconds - run.state.closedMilliseconds > 1_000
        {
            add(risk: "The workflow was stopped before it was due to start. The new run would start immediately.")
        }
    }
}

extension RepairPoint {
    /// Nil unless the step was open at `handledID`.
    func riskOfReviving(_ step: RunStep) -> String? {
        guard step.begunID < handledID, step.endID > handledID else { return nil }
        return
            "The \(step.title) was still open when the workflow handled a failure, or ended on a message or a timer, so it may have been given up."
    }
}
