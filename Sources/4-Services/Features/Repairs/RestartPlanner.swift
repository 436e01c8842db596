import RaftoralEngine
import RaftoralMessages

/// Judges a child that a repair or a reset would start again. That is a reset of the child and its descendants to their beginning.
struct RestartPlanner {
    let family: Family

    /// - Parameter isRestarted: whether the new run would start this child of the old one.
    func check(_ steps: RunSteps, level: Int, _ plan: inout RepairPlan, where isRestarted: (RunStep) -> Bool) throws {
        // Only where code can choose to pause, and by that ask for this care.
        let isCareful = family.search.scope.pausesSteps || steps.all.contains(where: \.choosesPause)
        for step in steps.all where step.kind == .child && isRestarted(step) {
            guard family.runCount < CopyPlanner.checkedHistoryCountMax, !family.isTooLarge,
                level < RepairPlanner.repairedLevelCountMax
            else {
                return plan.doubt(
                    .actsOnce, "Too many children would start again to check them all.", hasConsent: !isCareful)
            }
            if step.hasSingleUseID, steps.isOfFunction {
                plan.doubt(
                    .unhandled,
                    "The id of the \(step.title) is used, so its start would fail, and the code may compensate.",
                    hasConsent: !isCareful)
            }
            let own = try risks(ofChild: step.key, level: level + 1)
            plan.add(risks: own.risks, against: own.brokenConditions)
        }
    }

    func risks(ofChild id: String, level: Int) throws -> RepairPlan {
        var plan = RepairPlan()
        guard family.owns(id) else {
            return family.ask(.init(workflowID: id, level: UInt32(level), isForRestart: true))?.plan ?? plan
        }
        guard let run = try family.run(of: id) else { return plan }
        family.runCount += 1
        let steps = RunSteps(of: try family.withHistory(run), in: family.search.scope)
        let title = "The child '\(id.shortened(to: 100))'"
        // Temporal's SDKs give each child a new id, unless the code chooses one.
        if run.isRunning, steps.isOfFunction || run.isSwiftWorkflow || !run.pausedSteps.isEmpty {
            plan.doubt(
                .actsOnce,
                "\(title) is still running. The new run cannot start it, and may compensate while it continues.")
        }
        if let step = (steps.all + steps.paused).first(where: \.needsAnswerToRepeat) {
            plan.doubt(.actsOnce, "\(title) would start again, and repeat the single attempt of \(step.title).")
        }
        try check(steps, level: level, &plan) { _ in true }
        return plan
    }
}
