import RaftoralAuditor
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// What workers see of a repair, and which runs the jobs with a verdict take.
struct RepairDrill: OperatorDrill {
    let client: Exercise
    private let failed = "ExecutionStatus IN ('Failed', 'Terminated')"

    func playEffects() async throws {
        let runID = try await start("order", "begin child, child begin a, child retry a, child fail a, child raise a")
        let childRunID = try await info("order-child").firstRunID
        let ofChild = PlanRepairRequest(namespace: namespace, workflowID: "order-child")
        try client.expect(
            "the doubts while the parent runs", await client.send(ofChild).brokenConditions, is: ["unhandled"])
        var repair = RepairRunRequest(
            namespace: namespace, workflowID: "order", run: runID, reason: "fixed", requestID: "repair")
        try await client.expectRefusal(of: repair, with: .failedPrecondition)
        try await tell("order", "raise a")
        try client.expect("the doubts once the parent has failed", await client.send(ofChild).brokenConditions, is: [])
        repair.steps = ["misspelt"]
        try await client.expectRefusal(of: repair, with: .failedPrecondition)
        repair.steps = []
        let newID = try await client.send(repair).runID
        try client.expect("the repeated repair", await client.send(repair), is: RepairRunResponse(runID: newID))
        repair.requestID = "second"
        try await client.expectRefusal(of: repair, with: .failedPrecondition)
        try client.require(
            resets(in: await client.events(of: "order")).last?.hasSuffix("\(runID) fixed") == true,
            "the repair lacks its base or its reason")
        let task = try await attempt("order-child", "a")
        try client.expect(
            "the retried step",
            [
                task.workflowExecution?.runID, Temporal.text(of: task.input), Temporal.text(of: task.heartbeatDetails),
                "\(task.attempt)",
            ],
            is: [childRunID, "a", "progress", "1"])
        try await client.complete(task)
        try await tell("order", "child return, return")
        try client.require(
            await client.events(of: "order").contains { $0.eventType == .childWorkflowExecutionCompleted },
            "the parent lacks the result")
        try await client.expectRefusal(
            of: RepairRunRequest(namespace: namespace, workflowID: "order", allowsRepeats: true),
            with: .failedPrecondition)
        try await checkPreviews()
    }

    private func checkPreviews() async throws {
        try await start("shown", "begin a, complete a, signal x, raise")
        for drops in [false, true] {
            let plan = try await client.send(
                PlanRepairRequest(
                    namespace: namespace, workflowID: "shown", eventID: 4, dropsSignals: drops, dropsUpdates: !drops))
            try client.expect(
                "the effects of a reset", plan.changes.map(\.effect), is: ["retried", drops ? "lost" : "arrivesAgain"])
            try client.expect(
                "the repeated steps", plan.repeatedSteps,
                is: [RepeatedStep(kind: "activity", name: "a", outcome: "completed", count: 1)])
            try client.expect("the doubts about a reset", plan.brokenConditions, is: ["actsOnce"])
        }
        // A reset needs consent to repeat a step, also in a child.
        for (id, story) in [
            ("own", "begin pausing, complete pausing"),
            ("inherited", "begin child, child begin pausing, child complete pausing"),
        ] {
            try await start(id, story)
            let plan = try await client.send(PlanRepairRequest(namespace: namespace, workflowID: id, eventID: 4))
            try client.expect("the doubts about a reset of \(id)", plan.brokenConditions, is: ["actsOnce"])
        }
        // Consent does not cover a risk that has come since the preview.
        let preview = try await client.send(PlanRepairRequest(namespace: namespace, workflowID: "shown"))
        try await tell("shown", "dismiss")
        try await client.expectRefusal(
            of: RepairRunRequest(namespace: namespace, workflowID: "shown", allowsRepeats: true, confirmed: preview),
            with: .failedPrecondition)
    }

    /// A later run of the schedule may have done the work. The schedule waits for a repaired run.
    func playSchedule() async throws {
        let id = client.scheduledID(1)
        var schedule = client.schedule(.init())
        schedule.action?.startWorkflow?.taskQueue?.name = id
        try await client.createSchedule(schedule)
        for (second, story) in zip(Int64(1)..., ["begin a, complete a, raise", "return"]) {
            try await client.patchSchedule(
                .init(triggerImmediately: .init(scheduledTime: .init(seconds: second))), requestID: "")
            try await client.sleep(milliseconds: 20)
            try await tell(id, story)
            let plan = try await client.send(PlanRepairRequest(namespace: namespace, workflowID: id))
            try client.expect(
                "the doubts after run \(second)", plan.brokenConditions, is: second == 1 ? [] : ["wanted"])
        }
        try await client.send(RepairRunRequest(namespace: namespace, workflowID: id, allowsRepeats: true))
        let info = try await client.describeSchedule().info
        try client.expect("the running workflows", info?.runningWorkflows.map(\.workflowID), is: [id])
        try client.expect(
            "the recent actions", info?.recentActions.map(\.startWorkflowStatus), is: [.running, .completed])
    }

    /// Other runs may have had the slot of an ended run, so its results may be stale. A running one keeps its slot.
    func playLimit() async throws {
        try await client.send(SetLimitRequest(limit: .init(type: "Order", count: 1), namespace: namespace))
        let rows: [(id: String, story: String, broken: [String])] = [
            ("stale", "begin a, complete a, begin b, fail b, raise b", ["wanted"]),
            ("continued", "continue, begin b, fail b, raise b", ["wanted"]),
            ("fresh", "begin b, fail b, raise b", []),
            ("holding", "begin a, complete a, begin b, signal x, diverge b, diverge b", []),
        ]
        for (id, story, broken) in rows {
            try await start(id, story)
            let plan = try await client.send(PlanRepairRequest(namespace: namespace, workflowID: id))
            try client.expect("the doubts about \(id)", plan.brokenConditions, is: broken)
            try client.expect("the advice for \(id)", plan.advice?.action, is: broken.isEmpty ? "repair" : "settle")
        }
        try await client.terminate("holding")
        var repair = RepairRunRequest(namespace: namespace, workflowID: "stale")
        try await client.expectRefusal(of: repair, with: .failedPrecondition)
        repair.allowsRepeats = true
        try await client.send(repair)
    }

    func playJobs() async throws {
        let stories = [
            ("advised", "begin a, fail a, raise a"), ("mixed", "begin a b, fail a, refuse b, raise a"),
            ("final", "begin a, refuse a, raise a"), ("named", "begin once, take once, terminate"),
        ]
        for (id, story) in stories.shuffled(using: &client.random) { try await start(id, story) }
        try await client.send(
            StartBatchDismissalRequest(
                namespace: namespace, query: failed, jobID: "dismiss", reason: "for dismiss", identity: "operator",
                ifAdvised: client.pick(false, true)))
        try await awaitJob("dismiss", .cancelWorkflow, query: failed, done: 1, failed: 3)
        // Each job repairs one more run.
        let jobs = [
            StartBatchRepairRequest(jobID: "advised", ifAdvised: client.pick(false, true)),
            StartBatchRepairRequest(jobID: "mixed", ignoresAdvice: true),
            StartBatchRepairRequest(jobID: "named", steps: ["once"]),
            StartBatchRepairRequest(allowsRepeats: true, jobID: "final", decidesAgain: true),
        ]
        var left = jobs.map(\.jobID)
        for var job in jobs {
            (job.namespace, job.query, job.reason, job.identity) = (namespace, failed, "for \(job.jobID)", "operator")
            let preview = try await client.send(
                PlanBatchRepairRequest(
                    namespace: namespace, query: failed, allowsRepeats: job.allowsRepeats,
                    decidesAgain: job.decidesAgain, steps: job.steps, ifAdvised: job.ifAdvised,
                    ignoresAdvice: job.ignoresAdvice))
            try client.expect(
                "the preview of \(job.jobID)", [Int(preview.count), preview.plans.count, Int(preview.repairableCount)],
                is: [left.count, left.count, 1])
            let counts: [UInt64] = job.ignoresAdvice ? [1, 1] : [1]
            try client.expect("the steps of \(job.jobID)", preview.repeatedSteps.map(\.count), is: counts)
            try await client.send(job)
            left.removeFirst()
            try await awaitJob(job.jobID, .resetWorkflow, query: failed, failed: Int64(left.count))
            try await expect("\(failed) AND RaftoralHasSuccessor = false", finds: left)
            try client.expect(
                "the activities of \(job.jobID)", await activities(job.jobID).count,
                is: job.decidesAgain ? 0 : counts.count)
        }
        try await checkResets()
    }

    /// The reset of a dismissed run needs consent, too.
    private func checkResets() async throws {
        let wanted = try await start("wanted", "begin, signal x, raise")
        let dismissed = try await start("dismissed", "begin, signal x, raise")
        let query = "WorkflowId = 'dismissed'"
        try await client.send(
            StartBatchDismissalRequest(
                namespace: namespace, query: query, jobID: "any", reason: "for any", identity: "operator",
                ignoresAdvice: true))
        try await awaitJob("any", .cancelWorkflow, query: query)
        let preview = try await client.send(
            PlanBatchRepairRequest(namespace: namespace, query: failed, resetTo: "first-task", planCountMax: 1))
        try client.expect("the previewed points", preview.plans.map(\.eventID), is: [4])
        try await client.send(
            StartBatchResetRequest(
                namespace: namespace, query: failed, resetTo: "last-task", jobID: "last", reason: "for last",
                identity: "operator"))
        try await awaitJob("last", .resetWorkflow, query: failed, failed: 1)
        try await client.send(
            StartBatchResetRequest(
                namespace: namespace, workflowIDs: ["dismissed"], resetTo: "first-task", allowsRepeats: true,
                jobID: "first", reason: "for first", identity: "operator"))
        try await awaitJob("first", .resetWorkflow)
        try client.expect(
            "the reset to the last task", resets(in: await client.events(of: "wanted")), is: ["8 \(wanted) for last"])
        try client.expect(
            "the reset to the first task", resets(in: await client.events(of: "dismissed")),
            is: ["4 \(dismissed) for first"])
    }
}
