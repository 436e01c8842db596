import RaftoralBase
import RaftoralEngine
import RaftoralMessages

/// Judges the whole runs that a repair or a reset would execute again: the later runs of its workflow, and all runs of the children
/// that it would start again, with their descendants.
struct RestartPlanner {
    let family: Family

    private var hasRoom: Bool { family.runCount < CopyPlanner.checkedHistoryCountMax && !family.isTooLarge }

    /// What cannot be known needs consent only where steps pause. Other programs have not asked for this care.
    private func doubt(
        _ condition: SafetyCondition, _ evidence: String, about steps: RunSteps, _ plan: inout RepairPlan
    ) {
        plan.doubt(condition, evidence, hasConsent: !steps.pauses)
    }

    /// - Parameter isRestarted: whether the new run would start this child of the old one.
    func checkChildren(of steps: RunSteps, level: Int, _ plan: inout RepairPlan, where isRestarted: (RunStep) -> Bool)
        throws
    {
        for step in steps.all where step.kind == .child && !step.isCall && isRestarted(step) {
            guard hasRoom, level < RepairPlanner.repairedLevelCountMax else {
                return doubt(.actsOnce, "Too many children would start again to check them all.", about: steps, &plan)
            }
            if step.hasSingleUseID, steps.isOfFunction {
                let text = "The id of the \(step.title) is used, so its start would fail, and the code may compensate."
                doubt(.unhandled, text, about: steps, &plan)
            }
            let own = try risks(ofChild: step.key, level: level + 1)
            plan.add(risks: own.risks, against: own.brokenConditions)
            if !own.obstacle.isEmpty, step.child != nil { doubt(.actsOnce, own.obstacle, about: steps, &plan) }
        }
    }

    /// The plan has an obstacle if nothing is known of the child.
    func risks(ofChild id: String, level: Int) throws -> RepairPlan {
        var plan = RepairPlan()
        guard family.owns(id) else {
            return family.ask(.init(workflowID: id, level: UInt32(level), isForRestart: true))?.plan ?? plan
        }
        let title = "The child '\(id.shortened(to: 100))'"
        guard let run = try family.run(of: id) else {
            return RepairPlan(obstacle: "\(title) would start again, and its run is no longer stored.")
        }
        if run.calling.knowsSagaCalls { plan.add(risks: [], against: [SafetyCondition.keepsSagaCalls.rawValue]) }
        let newest = try checkRuns(upTo: run, after: 0, title, level: level, &plan)
        // Temporal's SDKs give each child a new id, unless the code chooses one.
        if run.isRunning, newest?.isOfFunction == true || run.isSwiftWorkflow || !run.pausedSteps.isEmpty {
            plan.doubt(
                .actsOnce,
                "\(title) is still running. The new run cannot start it, and may compensate while it continues.")
        }
        return plan
    }

    /// Goes back through continue-as-new, retries and resets. Returns the steps of the newest run.
    /// - Parameter start: only runs that began after this entry count.
    @discardableResult
    func checkRuns(upTo newest: Execution, after start: LogIndex, _ title: String, level: Int, _ plan: inout RepairPlan)
        throws
        -> RunSteps?
    {
        var first: RunSteps?
        var open = [newest]
        var seen: Set<String> = []
        while let run = open.popLast() {
            guard run.id.index > start else { continue }
            family.runCount += 1
            let whole = try family.withHistory(run)
            let steps = RunSteps(of: whole, in: family.search.scope)
            first = first ?? steps
            let acted = (steps.all + steps.paused).filter(\.mayHaveActed)
            if let step = acted.first(where: \.isOfFunction), whole.history.inheritsPositionalKeys {
                plan.doubt(
                    .actsOnce,
                    "\(title) began with an SDK before 0.7, which ignores the ids of steps. It would start again, and under a "
                        + "newer SDK each step with an id gets a new key, so the \(step.title) may act a second time.")
            }
            if steps.pauses, let step = acted.first(where: \.needsAnswerToRepeat) ?? acted.first {
                let subject = step.needsAnswerToRepeat ? "single attempt of \(step.title)" : step.title
                plan.doubt(.actsOnce, "\(title) would run again, and repeat the \(subject).")
            }
            if steps.isOfFunction, let step = steps.all.first(where: \.isCompensation) {
                plan.doubt(
                    .notUndone,
                    "\(title) has compensated with the \(step.title), and would count the undone step as done.")
            }
            // An imported parent has not heard of the calls of its children.
            if level > 0, steps.all.contains(where: \.isCall) { plan.doubt(.actsOnce, CallVerdicts.expiryRisk) }
            try checkChildren(of: steps, level: level, &plan) { _ in true }
            for id in [steps.predecessorID, steps.baseRunID].compactMap({ $0 }) where seen.insert(id).inserted {
                if hasRoom, let earlier = try family.run(id, of: run.request.workflowID) {
                    open.append(earlier)
                } else {
                    doubt(
                        .actsOnce, "\(title) would run again, and not all its runs can be checked.", about: steps, &plan
                    )
                }
            }
        }
        return first
    }
}
