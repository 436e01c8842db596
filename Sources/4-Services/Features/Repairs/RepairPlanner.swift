import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages

/// A plan, and the resets that carry it out: those of children before that of their parent. A plan with an obstacle has none.
struct PlannedRepair: Sendable {
    var plan: RepairPlan
    var resets: [ExecutionCommand.Reset] = []
    /// It retries nothing but compensations.
    var onlyCompensates = false
}

/// Plans and judges the repair or the reset of one run with its family, on a thread of the store.
struct RepairPlanner {
    /// Runs that one repair resets: a workflow and its failed descendants.
    static let repairedRunCountMax = 2_500
    /// Levels of children that one repair follows.
    static let repairedLevelCountMax = 16
    /// A repair reads no further history of a child or a parent once those that it has read exceed this sum.
    static let repairedByteCountMax = 64 << 20
    /// Failed siblings of its own type that bind the repair of a child. More of them count as the independent items of a fan-out.
    private static let boundSiblingCountMax = 100

    private static let excess =
        "The failed child workflows are too many or too large for one reset. Retry the children first."

    /// A run's relation to the run that the operator has selected.
    private enum Role: Equatable {
        case selected
        case child(level: Int)
        /// The child of this event is to be repaired alone.
        case parent(ofEvent: Int64)

        var level: Int { if case .child(let level) = self { level } else { 0 } }
    }

    let family: Family
    private let options: RepairOptions
    /// Has the reason, the identity and the request id of all resets.
    private let request: Temporal.ResetWorkflowExecutionRequest

    init(_ search: RunSearch, _ options: RepairOptions, request: Temporal.ResetWorkflowExecutionRequest = .init()) {
        family = Family(search)
        self.options = options
        self.request = request
    }

    /// The newest run of the workflow, if this same request has made it.
    func result(for run: Execution) throws(StorageError) -> Execution? {
        try family.run(of: run.request.workflowID).flatMap { isResult($0) ? $0 : nil }
    }

    private func isResult(_ run: Execution) -> Bool {
        !request.requestID.isEmpty && run.state.resetRequestID.isExactly(request.requestID)
    }

    /// - Parameter eventID: not 0: judges an ordinary reset to this event.
    func plan(_ run: Execution, eventID: Int64 = 0) throws(StorageError) -> PlannedRepair {
        var repair = try attempt(run) { repair in
            if eventID == 0 { try fill(&repair, run, as: .selected) } else { try fill(&repair, run, to: eventID) }
            try checkParent(of: run, onlyCompensates: repair.onlyCompensates, &repair.plan)
        }
        let hasCompensated = eventID == 0 && repair.plan.obstacle.isEmpty && repair.plan.compensationNotice != nil
        let copy = hasCompensated && !run.isRunning ? try planCopy(run) : nil
        if hasCompensated { repair.plan.refuseCompensated(copy: copy) }
        repair.plan.decide(allowsRepeats: options.allowsRepeats)
        if eventID == 0 {
            let isOnPurpose = !repair.plan.isAccidental && !run.isRunning && run.state.status != .completed
            let effects = try attempt(run) {
                if isOnPurpose { $0.plan = try CopyPlanner(family: family).effects(of: run) }
            }
            let advice = Advice(on: repair.plan, of: run, copy: copy, left: effects.plan.leftInEffect)
            repair.plan.advice = advice
            if options.ifAdvised, repair.plan.obstacle.isEmpty, advice.action != Advice.Action.repair.rawValue {
                repair.plan.refuse(Advice.otherwise)
            }
        }
        if repair.resets.contains(where: { $0.repair?.dueMilliseconds ?? 0 > options.consentMilliseconds }) {
            repair.plan.obstacle = "A timer has become due since the job was started. Preview the repair again."
        }
        if !family.questions.isEmpty { repair.plan.obstacle = Family.obstacle }
        if !repair.plan.obstacle.isEmpty { repair.resets = [] }
        return repair
    }

    func planCopy(_ run: Execution, keepsID: Bool = true) throws(StorageError) -> RepairPlan {
        try attempt(run) { $0.plan = try CopyPlanner(family: family).plan(run, keepsID: keepsID) }.plan
    }

    /// Continues the work of a planner in another shard.
    func answer(_ question: ExamineRelativeRequest) throws(StorageError) -> ExamineRelativeResponse {
        let (id, level, eventID) = (question.workflowID, Int(question.level), question.initiatedEventID)
        var answer = ExamineRelativeResponse(mayHaveReacted: true)
        let failure = try attempt(nil) { _ in
            if !question.filter.isEmpty {
                answer.mayHaveReacted = try family.hasRuns(matching: question.filter)
            } else if question.isForRestart {
                answer.plan = try RestartPlanner(family: family).risks(ofChild: id, level: level)
            } else if question.isForCopy {
                answer.plan = try CopyPlanner(family: family).effects(
                    ofChild: id, completedRun: question.hasCompleted ? question.run : nil, title: question.title,
                    level: level)
            } else if question.isCaller {
                let handling = try OutcomePlanner(family: family).handling(by: question.run, of: id, level: level)
                answer.handledEventIDs = handling.eventIDs.ordered()
                answer.mayHandle = handling.isOpen
            } else if eventID == 0 {
                let repair = try plan(child: .init(workflowID: id, runID: question.run), level: level)
                answer.plan = repair?.plan
                answer.resets = repair?.resets.map { ExecutionCommand.reset($0).encoded() } ?? []
            } else if let parent = try family.run(question.run, of: id), parent.state.resetRun == 0 {
                // The child names the run that has started it, but the run of a reset may have adopted it since.
                answer.mayHaveReacted = try mayHaveReacted(
                    parent, toChildOf: eventID, question.onlyCompensates, level: level)
            }
        }
        if !failure.plan.obstacle.isEmpty { answer.plan = failure.plan }
        answer.isTooLarge = family.isTooLarge
        (answer.runCount, answer.byteCount) = (UInt32(clamping: family.runCount), UInt32(clamping: family.byteCount))
        return answer
    }

    /// Turns what `body` throws into the obstacle of its plan.
    private func attempt(_ run: Execution?, _ body: (inout PlannedRepair) throws -> Void)
        throws(StorageError) -> PlannedRepair
    {
        var repair = PlannedRepair(
            plan: RepairPlan(workflowID: run?.request.workflowID ?? "", runID: run?.state.runID ?? ""))
        do { try body(&repair) } catch {
            if let error = error as? StorageError { throw error }
            repair.plan.refuse((error as? RepairObstacle)?.text ?? "The run cannot be read: \(error).")
            repair.resets = []
        }
        return repair
    }

    // MARK: - One run

    /// An ordinary reset. Unlike Temporal's call, it carries the consent to repeat expired calls.
    private func fill(_ repair: inout PlannedRepair, _ run: Execution, to eventID: Int64) throws {
        try describe(&repair.plan, run, eventID)
        var reset = ExecutionCommand.Reset(request: request, repeatsCalls: repair.plan.repeatsCalls)
        reset.request.workflowExecution = run.execution
        reset.request.workflowTaskFinishEventID = eventID
        if options.dropsSignals { reset.request.resetReapplyExcludeTypes.append(.signal) }
        if options.dropsUpdates { reset.request.resetReapplyExcludeTypes.append(.update) }
        // A busy workflow may never rest, and consent covers what it does meanwhile.
        if !options.allowsRepeats {
            reset.judgedProgress = try family.run(of: run.request.workflowID)?.reset.progress ?? 0
        }
        repair.resets = [reset]
    }

    private func describe(_ plan: inout RepairPlan, _ run: Execution, _ eventID: Int64) throws {
        if let reason = run.obstacleToReset { throw RepairObstacle("The \(reason).") }
        let whole = try family.withHistory(run)
        guard whole.reset.hasPoint(before: eventID) else {
            throw RepairObstacle(
                "Event \(eventID) is not a reset point. Choose a WorkflowTaskCompleted event, or a step of a Swift workflow."
            )
        }
        let point = RepairPoint(
            reason: .choice, eventID: eventID, faultID: 0, summary: "Continue from event \(eventID).")
        let (steps, newest) = (RunSteps(of: whole, in: family.search.scope), try family.run(of: run.request.workflowID))
        let newer = "The workflow has newer runs. Their steps are not listed, and may run again, too."
        let isCopied = newest?.state.firstRunID != run.state.firstRunID
        if let newest, newest.id != run.id {
            plan.doubt(.wanted, newer, hasConsent: !isCopied)
            try RestartPlanner(family: family).checkRuns(
                upTo: newest, after: run.id.index, "A newer run", level: 0, &plan)
        }
        if steps.isOfFunction, steps.all.contains(where: { point.drops($0) && ($0.mayHaveActed || $0.child != nil) }) {
            plan.warnings.insert(RepairPlan.droppedStepsNotice, at: 0)
        }
        try compare(run, steps, point, options, level: 0, &plan)
        (plan.summary, plan.eventID) = (point.summary, eventID)
        guard let notice = plan.compensationNotice else { return }
        plan.doubt(.notUndone, notice)
        // A refusal quotes only the first risks.
        plan.risks = [notice] + plan.risks.filter { $0 != notice }
    }

    /// What holds for a repair and a reset alike.
    @discardableResult
    private func compare(
        _ run: Execution, _ steps: RunSteps, _ point: RepairPoint, _ options: RepairOptions, level: Int,
        _ plan: inout RepairPlan
    ) throws -> RunDifference {
        // A child of a function that starts again has its old keys, so its undone steps would not act. The compensations of
        // a child that the run's timeout has cancelled count as the run's own.
        let cancellations = steps.all.filter { point.reason == .stop && $0.kind == .cancellation && point.drops($0) }
        let cancelledIDs = Set(cancellations.map { UTF8Key($0.name) })
        for step in steps.all where step.inheritsKeys && step.outcome != .completed {
            guard point.drops(step) || cancelledIDs.contains(UTF8Key(step.key)) else { continue }
            guard let child = step.child, let own = try self.plan(child: child, level: level + 1) else { continue }
            guard !family.isTooLarge || point.reason == .choice else { throw RepairObstacle(Self.excess) }
            for item in own.plan.items(.compensated) { plan.add(.compensated, item) }
        }
        try RestartPlanner(family: family).checkChildren(of: steps, level: level, &plan) {
            point.drops($0) || $0.child == nil && point.retried.contains($0.eventID)
        }
        let calls = CallVerdicts(family: family)
        plan.repeatsCalls = try calls.mayRepeatCalls(of: run, from: point.eventID)
        if plan.repeatsCalls { plan.doubt(.actsOnce, CallVerdicts.expiryRisk) }
        let difference = RunDifference(run, steps, point, options, at: family.search.scope.milliseconds, adding: plan)
        plan = difference.plan
        let onlyCompensates = point.onlyCompensates(steps)
        let resumesSaga = onlyCompensates && steps.all.filter(point.drops).allSatisfy(\.isCompensation)
        let restartsSaga = plan.brokenConditions.contains(SafetyCondition.keepsSagaCalls.rawValue)
        // A repair past a compensation gets a refusal with more advice.
        let judgesCalls = point.reason == .choice || plan.compensationNotice == nil
        if judgesCalls, try restartsSaga || !resumesSaga && calls.dropsSagaCall(of: run, from: point.eventID) {
            plan.refuse("The run cannot continue from event \(point.eventID), because \(CallerPart.sagaObstacle).")
        }
        plan.close()
        if judgesCalls { try calls.check(call: run, steps, from: point.eventID, &plan) }
        plan.checkWanted(run, onlyCompensates: onlyCompensates)
        if !run.isRunning, !run.joins.all.isEmpty {
            plan.doubt(.unhandled, "Other workflows have joined this one, and may have acted on its outcome.")
        }
        if plan.keptStepCount > 0, run.state.isUnresolved, !onlyCompensates, try family.isOvertaken(run) {
            plan.doubt(.wanted, "A later run of its schedule may have done the work that its results call for.")
        }
        if plan.keptStepCount > 0 || steps.continuesWork, try family.hasGivenUpSlot(run) {
            plan.doubt(
                .wanted,
                "The run has given up its slot in the limit of \(run.request.workflowType.name.shortened(to: 100)). "
                    + "It would continue with its former results, and may overwrite what other runs have done since.")
        }
        if let version = run.version.pinLabel {
            plan.add(warnings: [
                "The new run stays on version \(version). For a fix in another build, first use 'raftoral deployment pin'."
            ])
        }
        return difference
    }

    private func fill(_ repair: inout PlannedRepair, _ run: Execution, as role: Role) throws {
        if let reason = run.obstacleToReset { throw RepairObstacle("The \(reason).") }
        family.runCount += 1
        guard !family.isTooLarge, role.level <= Self.repairedLevelCountMax else { throw RepairObstacle(Self.excess) }
        guard try family.run(of: run.request.workflowID)?.id == run.id else {
            throw RepairObstacle(
                "The workflow has a newer run, whose steps a retry of this run would repeat. Use the newest run.")
        }
        let own = role == .selected ? options : options.forChildren
        var (point, steps) = try examine(run, own, as: role, &repair.plan)
        if !run.isRunning { try addChildren(of: run, steps, &point, own, as: role, to: &repair) }
        if point.isAccidental(steps, isRoot: role.level == 0) { repair.plan.isAccidental = true }
        let difference = try compare(run, steps, point, own, level: role.level, &repair.plan)
        let cut = point.cut(steps)
        repair.plan.summary = point.summary
        (repair.plan.eventID, repair.plan.faultEventID) = (cut.eventID, point.faultID)
        if point.isOfCode, steps.hasFinalFailure {
            repair.plan.caution(
                "The code of '\(RunTitle(run).text.shortened(to: 100))' has failed it on purpose, but perhaps only because of another failure, which was not meant."
            )
        }
        repair.onlyCompensates = point.onlyCompensates(steps)
        if let obstacle = difference.obstacle { throw obstacle }
        if role == .selected { try requireNamedSteps(in: repair.plan, steps, point) }
        // In doubt, the code has to replay the new history before any activity runs.
        let isInDoubt =
            repair.plan.needsRepeats || !own.steps.isEmpty || point.isOfCode || point.reason == .nonDeterminism
        var reset = ExecutionCommand.Reset(request: request, repeatsCalls: repair.plan.repeatsCalls)
        (reset.request.workflowExecution, reset.request.workflowTaskFinishEventID) = (run.execution, cut.eventID)
        reset.repair = Repair(
            previousStartedEventID: run.workflowTask.previousStartedEventID,
            retriedEventIDs: point.retried.filter { $0 < cut.eventID }.ordered(), keptEventIDs: point.kept.ordered(),
            wasRunning: run.isRunning, wasCancelRequested: run.state.isCancelRequested, blankedEventIDs: cut.blankedIDs,
            keptKeyCount: run.isSwiftWorkflow ? point.keptKeyCount(steps, own) : 0,
            holdsActivities: isInDoubt && !run.isSwiftWorkflow, precedesParent: run.state.parent != nil,
            dueMilliseconds: difference.dueMilliseconds, wasCalledOff: run.state.isCalledOff)
        repair.resets.append(reset)
    }

    /// The history is released before those of the children are read.
    private func examine(_ run: Execution, _ options: RepairOptions, as role: Role, _ plan: inout RepairPlan)
        throws -> (RepairPoint, RunSteps)
    {
        let whole = try family.withHistory(run)
        let steps = RunSteps(of: whole, in: family.search.scope)
        // A cancelled child cannot be repaired, but its parent may start it again.
        for step in steps.all where step.isCompensation && role.level > 0 && run.state.status == .canceled {
            plan.add(.compensated, step)
        }
        let point = try RepairPoint.find(in: whole, steps, options)
        if whole.wasTerminatedOnPurpose {
            let text = "A workflow that was terminated on purpose would continue, because"
            let cause = role == .selected ? "the filter or id selects it" : "its parent is retried"
            plan.doubt(.wanted, "\(text) \(cause).", hasConsent: role == .selected)
        }
        if whole.reset.lacksRoom(forResetTo: point.eventID) {
            let text = "The history is at its limit, so the reset fails unless the namespace's limit has been raised."
            let isAlone = role == .selected && !steps.all.contains { $0.child != nil && $0.outcome != .completed }
            plan.doubt(.actsOnce, isAlone ? text : "\(text) Child workflows may continue anyway.", hasConsent: isAlone)
        }
        return (point, steps)
    }

    /// A misspelt name must not turn into a repair of something else.
    private func requireNamedSteps(in plan: RepairPlan, _ steps: RunSteps, _ point: RepairPoint) throws(RepairObstacle)
    {
        let listed = (plan.items(.retried) + plan.items(.revived)).map(\.name)
        for name in options.steps where !listed.contains(name.shortened(to: 100)) {
            let own = RepairOptions(steps: [name])
            if steps.all.contains(where: { own.names($0) && (!$0.hasEnded || point.retried.contains($0.eventID)) }) {
                continue
            }
            throw RepairObstacle(
                "The run has no failed or unfinished step '\(name.shortened(to: 100))' to retry. Name its type, or the event that began it."
            )
        }
    }

    // MARK: - Parents

    private func checkParent(of run: Execution, onlyCompensates: Bool, _ plan: inout RepairPlan) throws {
        guard run.state.parent != nil, !run.isRunning, run.state.status != .completed else { return }
        if try parentMayHaveReacted(to: run, onlyCompensates, level: 0) {
            plan.doubt(
                .unhandled, "The parent workflow may have compensated for this child, or done its work in another way.")
        }
        plan.add(warnings: [
            "The parent workflow does not get the new result. If it has failed too, retry the parent instead: "
                + "signals to it wait for that only \(ResetPart.awaitedFamilyMilliseconds / 1_000) s."
        ])
    }

    /// False if the parent has finished without waiting for the child, or if a safe repair of the family would retry the child too.
    private func parentMayHaveReacted(to child: Execution, _ onlyCompensates: Bool, level: Int) throws -> Bool {
        guard let link = child.state.parent else { return false }
        guard level < Self.repairedLevelCountMax, !family.isTooLarge else { return true }
        guard family.owns(link.execution.workflowID) else {
            return ask(
                about: link.execution, eventID: link.initiatedEventID, onlyCompensates: onlyCompensates, level: level)?
                .mayHaveReacted ?? true
        }
        guard let parent = try family.reader.runWithoutEvents(link.run)?.get() else { return true }
        return try mayHaveReacted(parent, toChildOf: link.initiatedEventID, onlyCompensates, level: level)
    }

    private func mayHaveReacted(_ parent: Execution, toChildOf eventID: Int64, _ onlyCompensates: Bool, level: Int)
        throws -> Bool
    {
        guard !parent.isRunning else { return true }
        if parent.state.status == .completed || parent.state.status == .continuedAsNew {
            return RunSteps(of: try family.withHistory(parent))[eventID]?.endID != Int64.max
        }
        if onlyCompensates, parent.state.status == .canceled {
            // The cancellation has asked for these compensations. Only a later step can have taken their place.
            let steps = RunSteps(of: try family.withHistory(parent))
            let since = min(steps[eventID]?.endID ?? 0, steps.timeline.cancelRequestID ?? 0)
            if steps.begun(from: since).contains(where: { $0.kind != .cancellation }) { return true }
        } else {
            let whole = try attempt(parent) { try fill(&$0, parent, as: .parent(ofEvent: eventID)) }
            if !whole.plan.leavesChildrenFree { return true }
        }
        return try parentMayHaveReacted(to: parent, onlyCompensates, level: level + 1)
    }

    // MARK: - Children

    /// A child that started again would repeat all its steps. So the new run takes it over, after a repair of its own.
    private func addChildren(
        of run: Execution, _ steps: RunSteps, _ point: inout RepairPoint, _ options: RepairOptions, as role: Role,
        to repair: inout PlannedRepair
    ) throws {
        let before = repair
        var open = steps.all.filter {
            $0.child != nil && !point.drops($0) && (!$0.hasEnded || point.retried.contains($0.eventID))
        }
        if case .parent(let eventID) = role {
            guard let asking = open.first(where: { $0.eventID == eventID }), point.riskOfReviving(asking) == nil else {
                throw RepairObstacle("The workflow has handled the end of its child.")
            }
            let isFanOut = open.count { $0.name == asking.name } > Self.boundSiblingCountMax
            open.removeAll { $0.eventID == eventID || isFanOut && $0.name == asking.name }
        }
        for step in open {
            guard let child = step.child, let own = try plan(child: child, level: role.level + 1) else {
                // Somebody has repaired the child, so its failure was not meant.
                if step.outcome == .failed { repair.plan.isAccidental = true }
                continue
            }
            guard !family.isTooLarge else { throw RepairObstacle(Self.excess) }
            if own.plan.obstacle.isEmpty {
                repair.resets += own.resets
                repair.plan.add(.revived, step)
                repair.plan.include(own.plan)
                repair.plan.add(
                    risks: own.plan.risks.map { "In \(step.title): \($0)" }, against: own.plan.brokenConditions)
                guard let risk = point.riskOfReviving(step) else { continue }
                repair.plan.doubt(.unhandled, risk, hasConsent: options.names(step))
            } else if own.plan.brokenConditions.contains(SafetyCondition.hasKey.rawValue)
                || (step.isCall || step.mayJoin) && step.eventID == point.failedStep?.eventID && !own.plan.runID.isEmpty
            {
                // The call or the child still exists, so the code would only get the same failure again.
                repair.plan.add(risks: [], against: own.plan.brokenConditions)
                // The plan lists no steps yet, so it must not advise a dismissal.
                repair.plan.isAccidental = true
                throw RepairObstacle("'\(step.key)' cannot be retried. \(own.plan.obstacle)")
            } else if step.eventID == point.failedStep?.eventID, point.retried.count == 1 {
                repair = before
                repair.plan.add(warnings: ["The \(step.title) cannot be reset. \(own.plan.obstacle)"])
                point.eventID = step.taskID
                return try addChildren(of: run, steps, &point, options, as: role, to: &repair)
            } else {
                point.retried.remove(step.eventID)
                if !step.hasEnded { repair.plan.add(.staysFailed, step) }
                if case .parent = role {
                    for item in own.plan.items(.compensated) { repair.plan.add(.compensated, item) }
                }
                repair.plan.add(warnings: ["The \(step.title) cannot be retried, and keeps its outcome."])
            }
        }
    }

    /// Nil: the child needs no repair, or has had it.
    private func plan(child: Temporal.WorkflowExecution, level: Int) throws(StorageError) -> PlannedRepair? {
        guard family.owns(child.workflowID) else {
            guard let answer = ask(about: child, level: level), let plan = answer.plan else { return nil }
            return PlannedRepair(plan: plan, resets: answer.resets.compactMap { ExecutionCommand.Reset(command: $0) })
        }
        guard let last = try family.run(of: child.workflowID), last.state.firstRunID == child.runID else {
            return PlannedRepair(
                plan: RepairPlan(obstacle: "The run is no longer stored, or its workflow was started again."))
        }
        if last.isRunning || last.state.status == .completed || isResult(last) { return nil }
        var repair = try attempt(last) { try fill(&$0, last, as: .child(level: level)) }
        repair.plan.attributeCompensations(to: last)
        return repair
    }

    /// - Parameter eventID: not 0: the relative is a parent, and this event has started its child.
    private func ask(
        about relative: Temporal.WorkflowExecution, eventID: Int64 = 0, onlyCompensates: Bool = false, level: Int
    )
        -> ExamineRelativeResponse?
    {
        family.ask(
            ExamineRelativeRequest(
                workflowID: relative.workflowID, run: relative.runID, initiatedEventID: eventID,
                level: UInt32(clamping: level), resetRequest: request.encoded(), decidesAgain: options.decidesAgain,
                steps: options.forChildren.steps, onlyCompensates: onlyCompensates))
    }
}

extension Execution {
    /// A caller has terminated the run, and not a limit or a parent close policy. Precondition: the history is whole.
    fileprivate var wasTerminatedOnPurpose: Bool {
        guard case .workflowExecutionTerminatedEventAttributes(let end)? = history.last else { return false }
        return end.identity != "history-service"
    }
}

extension ResetPart {
    /// Predicts the refusal of a reset from the limits that the run had. Its namespace may have higher ones by now.
    fileprivate func lacksRoom(forResetTo eventID: Int64) -> Bool {
        var limits = RunLimits.standard
        if case .limits(let kept)? = run.state.limitsBox { limits = kept }
        let byteCountMax = Int(limits.historyByteCount)
        let byteCount = run.history.slice(from: 1, through: min(eventID, run.history.count)).count
        return eventID + 8 >= limits.eventCount || byteCount + min(64 << 10, byteCountMax / 16) >= byteCountMax
    }
}
