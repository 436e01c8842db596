import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// A plan, and the resets that carry it out: those of children before that of their parent. A plan with an obstacle has none.
struct PlannedRepair: Sendable {
    var plan: RepairPlan
    var resets: [ExecutionCommand.Reset] = []
}

/// Plans the repair of one run and of its failed children, on a thread of the store.
struct RepairPlanner {
    /// Runs that one repair resets: a workflow and its failed descendants.
    static let repairedRunCountMax = 2_500
    /// Levels of children that one repair follows.
    static let repairedLevelCountMax = 16
    /// A repair reads no further history of a child or a parent once those that it has read exceed this sum.
    static let repairedByteCountMax = 64 << 20

    private static let excess =
        "The failed child workflows are too many or too large for one reset. Retry the children first."

    /// What a plan needs of one history.
    private struct Findings {
        let point: RepairPoint
        let steps: RunSteps
        let wasTerminatedOnPurpose: Bool
        let lacksRoom: Bool
    }

    let reader: RunReader
    var relatives: RemoteRelatives
    private let namespace: Namespace.Number
    private let options: RepairOptions
    private let milliseconds: Int64
    /// Has the reason, the identity and the request id of all resets.
    private let request: Temporal.ResetWorkflowExecutionRequest
    private var runCount = 0
    private var isTooLarge = false
    /// The size of the histories that it has read.
    private(set) var byteCount = 0

    init(_ search: RunSearch, _ options: RepairOptions, request: Temporal.ResetWorkflowExecutionRequest = .init()) {
        reader = RunReader(search.database, group: search.scope.group)
        relatives = RemoteRelatives(in: search.scope.name, range: search.scope.range)
        namespace = search.scope.namespace.namespace
        milliseconds = search.scope.milliseconds
        self.options = options
        self.request = request
    }

    /// The newest run of the workflow, if this same request has made it.
    func result(for run: Execution) throws(StorageError) -> Execution? {
        try newest(run.request.workflowID).flatMap { isResult($0) ? $0 : nil }
    }

    private func isResult(_ run: Execution) -> Bool {
        !request.requestID.isEmpty && run.state.resetRequestID.isExactly(request.requestID)
    }

    /// - Parameter eventID: not 0: describes an ordinary reset to this event.
    mutating func plan(_ run: Execution, eventID: Int64 = 0, level: Int = 0) throws(StorageError) -> PlannedRepair {
        var repair = PlannedRepair(plan: RepairPlan(workflowID: run.request.workflowID, runID: run.state.runID))
        do {
            if let reason = run.obstacleToReset { throw RepairObstacle("The \(reason).") }
            if eventID == 0 {
                try fill(&repair, run, level: level)
            } else {
                try describe(&repair.plan, run, eventID: eventID)
            }
        } catch {
            if let error = error as? StorageError { throw error }
            repair.plan.refuse((error as? RepairObstacle)?.text ?? "The run cannot be read: \(error).")
        }
        if level == 0, eventID == 0, repair.plan.obstacle.isEmpty {
            repair.plan.decide(allowsRepeats: options.allowsRepeats)
        }
        if level == 0, repair.resets.contains(where: { $0.repair?.dueMilliseconds ?? 0 > options.consentMilliseconds })
        {
            repair.plan.obstacle = "A timer has become due since the job was started. Preview the repair again."
        }
        if level == 0, !relatives.questions.isEmpty { repair.plan.obstacle = RemoteRelatives.obstacle }
        if !repair.plan.obstacle.isEmpty { repair.resets = [] }
        return repair
    }

    /// Continues the work of a planner in another shard.
    mutating func answer(_ question: ExamineRelativeRequest) throws(StorageError) -> ExamineRelativeResponse {
        var answer = ExamineRelativeResponse(mayHaveReacted: true)
        let level = Int(question.level)
        if question.initiatedEventID == 0 {
            let repair = try plan(child: .init(workflowID: question.workflowID, runID: question.run), level: level)
            (answer.plan, answer.resets) = (
                repair?.plan, repair?.resets.map { ExecutionCommand.reset($0).encoded() } ?? []
            )
        } else if let parent = try reader.workflow(question.workflowID, run: question.run, in: namespace),
            // The child names the run that has started it, but the run of a reset may have adopted it since.
            parent.state.resetRun == 0
        {
            do {
                answer.mayHaveReacted = try mayHaveReacted(parent, toChildOf: question.initiatedEventID, level: level)
            } catch {
                if let error = error as? StorageError { throw error }
            }
        }
        answer.isTooLarge = isTooLarge
        (answer.runCount, answer.byteCount) = (UInt32(clamping: runCount), UInt32(clamping: byteCount))
        return answer
    }

    /// Returns nil until the shard of the relative has answered.
    /// - Parameter eventID: not 0: the relative is a parent, and this event has started its child.
    private mutating func ask(about relative: Temporal.WorkflowExecution, eventID: Int64 = 0, level: Int)
        -> ExamineRelativeResponse?
    {
        let question = ExamineRelativeRequest(
            namespace: relatives.namespace, workflowID: relative.workflowID, run: relative.runID,
            initiatedEventID: eventID, level: UInt32(clamping: level), resetRequest: request.encoded(),
            decidesAgain: options.decidesAgain, steps: options.forChildren.steps)
        guard let answer = relatives.answer(to: question) else { return nil }
        (runCount, byteCount) = (runCount + Int(answer.runCount), byteCount + Int(answer.byteCount))
        return answer
    }

    private mutating func describe(_ plan: inout RepairPlan, _ run: Execution, eventID: Int64) throws {
        let whole = try read(run)
        guard whole.reset.hasPoint(before: eventID) else {
            throw RepairObstacle(
                "Event \(eventID) is not a reset point. Choose a WorkflowTaskCompleted event, or a step of a Swift workflow."
            )
        }
        let point = RepairPoint(
            reason: .choice, eventID: eventID, faultID: 0, summary: "Continue from event \(eventID).")
        if try newest(run.request.workflowID)?.id != run.id {
            plan.add(warnings: ["The workflow has newer runs. Their steps are not listed, and may run again, too."])
        }
        plan = RunDifference(run, RunSteps(of: whole), point, options, at: milliseconds, adding: plan).plan
        if let notice = plan.compensationNotice { plan.warnings.insert(notice, at: 0) }
        (plan.summary, plan.eventID) = (point.summary, eventID)
        plan.close()
    }

    private mutating func fill(_ repair: inout PlannedRepair, _ run: Execution, level: Int) throws {
        runCount += 1
        isTooLarge = runCount > Self.repairedRunCountMax || byteCount > Self.repairedByteCountMax
        guard !isTooLarge, level <= Self.repairedLevelCountMax else {
            throw RepairObstacle(Self.excess)
        }
        guard try newest(run.request.workflowID)?.id == run.id else {
            throw RepairObstacle(
                "The workflow has a newer run, whose steps a retry of this run would repeat. Use the newest run.")
        }
        let own = level == 0 ? options : options.forChildren
        if level > 0, run.state.status == .canceled {
            // It cannot be repaired, but its parent may start it again.
            for step in RunSteps(of: try read(run)).all where step.isCompensation {
                repair.plan.add(.compensated, step)
            }
        }
        let found = try examine(run, own)
        var (point, steps) = (found.point, found.steps)
        if !run.isRunning { try addChildren(of: run, steps, &point, own, to: &repair, level: level) }
        try addCompensations(ofChildrenIn: steps.all.filter(point.drops), to: &repair.plan, level: level)
        let difference = RunDifference(run, steps, point, own, at: milliseconds, adding: repair.plan)
        repair.plan = difference.plan
        repair.plan.close()
        let cut = point.cut(steps)
        (repair.plan.summary, repair.plan.eventID, repair.plan.faultEventID) = (
            point.summary, cut.eventID, point.faultID
        )
        if let obstacle = difference.obstacle { throw obstacle }
        check(found, &repair, isSelected: level == 0)
        if level == 0 {
            try requireNamedSteps(in: repair.plan, steps, point)
            try checkParent(of: run, &repair.plan)
        }
        // In doubt, the code has to replay the new history before any activity runs.
        let isInDoubt =
            repair.plan.needsRepeats || !own.steps.isEmpty || point.isOfCode || point.reason == .nonDeterminism
        var reset = ExecutionCommand.Reset(request: request)
        (reset.request.workflowExecution, reset.request.workflowTaskFinishEventID) = (run.execution, cut.eventID)
        reset.repair = Repair(
            previousStartedEventID: run.workflowTask.previousStartedEventID,
            retriedEventIDs: point.retried.filter { $0 < cut.eventID }.ordered(), keptEventIDs: point.kept.ordered(),
            wasRunning: run.isRunning, wasCancelRequested: run.state.isCancelRequested, blankedEventIDs: cut.blankedIDs,
            keptKeyCount: run.isSwiftWorkflow ? point.keptKeyCount(steps, own) : 0,
            holdsActivities: isInDoubt && !run.isSwiftWorkflow, precedesParent: run.state.parent != nil,
            dueMilliseconds: difference.dueMilliseconds)
        repair.resets.append(reset)
    }

    private func check(_ found: Findings, _ repair: inout PlannedRepair, isSelected: Bool) {
        if found.wasTerminatedOnPurpose {
            let text = "A workflow that was terminated on purpose would continue"
            if isSelected {
                repair.plan.add(warnings: ["\(text), because the filter or id selects it."])
            } else {
                repair.plan.add(risks: ["\(text), because its parent is retried."])
            }
        }
        guard found.lacksRoom else { return }
        let text = "The history is at its limit, so the reset fails unless the namespace's limit has been raised."
        if isSelected, repair.resets.isEmpty { return repair.plan.add(warnings: [text]) }
        repair.plan.add(risks: ["\(text) Child workflows may continue even if it fails."])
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

    private mutating func checkParent(of run: Execution, _ plan: inout RepairPlan) throws {
        guard run.state.parent != nil, !run.isRunning else { return }
        if try parentMayHaveReacted(to: run) {
            plan.add(risks: [
                "The parent workflow may have compensated for this child, or done its work in another way."
            ])
        }
        plan.add(warnings: [
            "The parent workflow does not get the new result. If it has failed too, retry the parent instead: "
                + "signals to it wait for that only \(ResetPart.awaitedFamilyMilliseconds / 1_000) s."
        ])
    }

    /// False if the parent has finished without waiting for the child, or if a safe repair of it would retry the child too.
    private mutating func parentMayHaveReacted(to child: Execution, level: Int = 0) throws -> Bool {
        guard let link = child.state.parent else { return false }
        guard level < Self.repairedLevelCountMax, byteCount <= Self.repairedByteCountMax else { return true }
        guard relatives.owns(link.execution.workflowID) else {
            return ask(about: link.execution, eventID: link.initiatedEventID, level: level)?.mayHaveReacted ?? true
        }
        guard let parent = try reader.runWithoutEvents(link.run)?.get() else { return true }
        return try mayHaveReacted(parent, toChildOf: link.initiatedEventID, level: level)
    }

    private mutating func mayHaveReacted(_ parent: Execution, toChildOf eventID: Int64, level: Int) throws -> Bool {
        guard !parent.isRunning else { return true }
        if parent.state.status == .completed || parent.state.status == .continuedAsNew {
            return RunSteps(of: try read(parent))[eventID]?.endID != Int64.max
        }
        guard try newest(parent.request.workflowID)?.id == parent.id else { return true }
        let found: Findings
        do { found = try examine(parent, RepairOptions()) } catch is RepairObstacle { return true }
        guard let step = found.steps[eventID], !step.hasEnded || found.point.retried.contains(step.eventID),
            found.point.riskOfReviving(step) == nil,
            !RunDifference(parent, found.steps, found.point, RepairOptions(), at: milliseconds).forgetsSteps
        else { return true }
        return try parentMayHaveReacted(to: parent, level: level + 1)
    }

    /// The history is released before those of the children are read.
    private mutating func examine(_ run: Execution, _ options: RepairOptions) throws -> Findings {
        let whole = try read(run)
        let steps = RunSteps(of: whole)
        let point = try RepairPoint.find(in: whole, steps, options)
        return Findings(
            point: point, steps: steps, wasTerminatedOnPurpose: whole.wasTerminatedOnPurpose,
            lacksRoom: whole.lacksRoom(forResetTo: point.eventID))
    }

    /// A child that started again would repeat all its steps. So the new run takes it over, after a repair of its own.
    private mutating func addChildren(
        of run: Execution, _ steps: RunSteps, _ point: inout RepairPoint, _ options: RepairOptions,
        to repair: inout PlannedRepair, level: Int
    ) throws {
        for step in steps.all where !point.drops(step) && (!step.hasEnded || point.retried.contains(step.eventID)) {
            guard let child = step.child, let own = try plan(child: child, level: level + 1) else { continue }
            guard !isTooLarge else { throw RepairObstacle("In \(step.title): \(own.plan.obstacle)") }
            if own.plan.obstacle.isEmpty {
                repair.resets += own.resets
                repair.plan.add(.revived, step)
                repair.plan.include(own.plan)
                repair.plan.add(risks: own.plan.risks.map { "In \(step.title): \($0)" })
                guard let risk = point.riskOfReviving(step) else { continue }
                if options.names(step) { repair.plan.add(warnings: [risk]) } else { repair.plan.add(risks: [risk]) }
            } else if step.eventID == point.failedStep?.eventID, point.retried.count == 1 {
                repair = PlannedRepair(plan: RepairPlan(workflowID: repair.plan.workflowID, runID: repair.plan.runID))
                repair.plan.add(warnings: ["The \(step.title) cannot be reset. \(own.plan.obstacle)"])
                point.eventID = step.taskID
                return try addChildren(of: run, steps, &point, options, to: &repair, level: level)
            } else {
                point.retried.remove(step.eventID)
                if !step.hasEnded { repair.plan.add(.staysFailed, step) }
                repair.plan.add(warnings: ["The \(step.title) cannot be retried, and keeps its outcome."])
            }
        }
    }

    /// A child of a function that starts again has its old keys, so its undone steps would not act.
    private mutating func addCompensations(ofChildrenIn dropped: [RunStep], to plan: inout RepairPlan, level: Int)
        throws
    {
        for step in dropped where step.inheritsKeys && step.outcome != .completed {
            guard let child = step.child, let own = try self.plan(child: child, level: level + 1) else { continue }
            guard !isTooLarge else { throw RepairObstacle("In \(step.title): \(own.plan.obstacle)") }
            for item in own.plan.items(.compensated) { plan.add(.compensated, item) }
        }
    }

    /// Nil: the child needs no repair, or has had it.
    private mutating func plan(child: Temporal.WorkflowExecution, level: Int) throws(StorageError)
        -> PlannedRepair?
    {
        guard relatives.owns(child.workflowID) else {
            guard let answer = ask(about: child, level: level), let plan = answer.plan else { return nil }
            isTooLarge =
                answer.isTooLarge || runCount > Self.repairedRunCountMax || byteCount > Self.repairedByteCountMax
            if isTooLarge { return PlannedRepair(plan: RepairPlan(obstacle: Self.excess)) }
            return PlannedRepair(plan: plan, resets: answer.resets.compactMap { ExecutionCommand.Reset(command: $0) })
        }
        guard let last = try newest(child.workflowID), last.state.firstRunID == child.runID else {
            return PlannedRepair(
                plan: RepairPlan(obstacle: "The run is no longer stored, or its workflow was started again."))
        }
        if last.isRunning || last.state.status == .completed || isResult(last) { return nil }
        return try plan(last, level: level)
    }

    private mutating func read(_ run: Execution) throws -> Execution {
        guard let whole = try reader.run(run.id.index) else { throw RepairObstacle("The run has been deleted.") }
        byteCount += whole.history.byteCount
        return whole
    }

    private func newest(_ workflowID: String) throws(StorageError) -> Execution? {
        try reader.workflow(workflowID, run: "", in: namespace)
    }
}

extension Execution {
    /// A caller has terminated the run, and not a limit or a parent close policy. Precondition: the history is whole.
    fileprivate var wasTerminatedOnPurpose: Bool {
        guard case .workflowExecutionTerminatedEventAttributes(let end)? = history.last else { return false }
        return end.identity != "history-service"
    }

    /// Predicts the refusal of a reset from the limits that the run had. Its namespace may have higher ones by now.
    fileprivate func lacksRoom(forResetTo eventID: Int64) -> Bool {
        var limits = RunLimits.standard
        if case .limits(let kept)? = state.limitsBox { limits = kept }
        let byteCountMax = Int(limits.historyByteCount)
        let byteCount = history.slice(from: 1, through: min(eventID, history.count)).count
        return eventID + 8 >= limits.eventCount || byteCount + min(64 << 10, byteCountMax / 16) >= byteCountMax
    }
}
