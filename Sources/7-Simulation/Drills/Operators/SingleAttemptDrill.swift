import RaftoralAuditor
import RaftoralBase
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// Every call that could repeat a single attempt is tried without consent, after every end of the attempt, and with every way to
/// choose a pause or a failure. None may begin another run or attempt.
struct SingleAttemptDrill: OperatorDrill {
    let client: Exercise

    private struct Subject {
        let id: String
        let step: String
        let fate: String
        let isPaused: Bool
        let runID: String

        /// The workflow that has the step.
        var owner: String { fate == "child" ? id + "-child" : id }
        var hasEnded: Bool { fate == "cancel" }
        /// A repair keeps a result.
        var isRetried: Bool { fate != "complete" }
    }

    func play() async throws {
        // The choice of the namespace applies to the step that makes none.
        for choice in [nil, "pause", "fail"] {
            if let choice {
                try await client.send(
                    Temporal.UpdateNamespaceRequest(
                        namespace: namespace, updateInfo: .init(data: [namespaceOnMaxAttemptsKey: choice])))
            }
            let type = choice ?? "none"
            let subjects = try await begin(type: type, pausesByDefault: choice == "pause")
            try await tryControls(subjects, of: type)
            try await tryResets(subjects, of: type, round: "open")
            for subject in subjects where !subject.hasEnded { try await client.terminate(subject.id) }
            try await client.wait(for: "the end of the children") {
                let query = "ExecutionStatus = 'Running'"
                return try await client.list(query).isEmpty
            }
            try await tryResets(subjects, of: type, round: "ended")
            try await tryRepairs(subjects.filter(\.isRetried), of: type)
            for subject in subjects {
                try client.expect(
                    "the run of \(subject.id)", await info(subject.id).execution?.runID, is: subject.runID)
            }
            for subject in subjects where subject.isRetried { try await consent(to: subject) }
        }
    }

    private func begin(type: String, pausesByDefault: Bool) async throws -> [Subject] {
        var subjects: [Subject] = []
        for (step, pauses) in [("once", pausesByDefault), ("oncePausing", true), ("onceFailing", false)] {
            var stories = ["take", "complete", "fail", "refuse"].map { ($0, "begin \(step), \($0) \(step)") }
            stories.append(("child", "begin child, child begin \(step), child fail \(step)"))
            if pauses { stories.append(("cancel", "begin \(step) b, fail \(step), fail b, cancelFirst, raise b")) }
            for (fate, story) in stories {
                let id = "\(type)-\(step)-\(fate)"
                let isPaused = pauses && (fate == "fail" || fate == "child")
                let runID = try await start(id, type: type, story)
                subjects.append(Subject(id: id, step: step, fate: fate, isPaused: isPaused, runID: runID))
            }
        }
        return subjects.shuffled(using: &client.random)
    }

    /// The calls and jobs that end the pause of other activities.
    private func tryControls(_ subjects: [Subject], of type: String) async throws {
        let paused = subjects.filter(\.isPaused)
        for subject in paused {
            let (id, step) = (subject.owner, "id-\(subject.step)")
            try await client.expectRefusal(
                of: Temporal.UnpauseActivityExecutionRequest(namespace: namespace, workflowID: id, activityID: step),
                with: .failedPrecondition)
            try await client.expectRefusal(
                of: Temporal.ResetActivityExecutionRequest(namespace: namespace, workflowID: id, activityID: step),
                with: .failedPrecondition)
        }
        let query = "WaitReason IN ('StepPaused', 'StepInDoubt')"
        let operations: [JobOperation] = [
            .unpauseActivitiesOperation(.init(activity: .matchAll(true))),
            .resetActivitiesOperation(.init(activity: .matchAll(true))),
        ]
        for (number, operation) in operations.enumerated() {
            try await client.send(jobRequest("\(type)-\(number)", operation, query: query))
            try await expectSkipped(paused.count, by: "\(type)-\(number)")
        }
        try await client.send(
            StartBatchAnswerRequest(namespace: namespace, query: query, answer: "retry", jobID: type, reason: "drill"))
        try await expectSkipped(paused.count, by: type)
        for subject in paused {
            let found = try await client.send(GetPausedStepsRequest(namespace: namespace, workflowID: subject.owner))
            try client.expect("the attempts of \(subject.id)", found.steps.map(\.attemptCount), is: [1])
        }
    }

    private func tryResets(_ subjects: [Subject], of type: String, round: String) async throws {
        for subject in subjects {
            let id = subject.id
            try expectRisk(
                of: subject, in: await client.send(PlanRepairRequest(namespace: namespace, workflowID: id, eventID: 4)))
            try await client.expectRefusal(
                of: RepairRunRequest(namespace: namespace, workflowID: id, eventID: 4), with: .failedPrecondition)
            for newID in ["", "other"] {
                let copy = PlanCopyRequest(namespace: namespace, workflowID: id, newWorkflowID: newID)
                try expectRisk(of: subject, in: await client.send(copy).plan ?? RepairPlan())
            }
        }
        // The last task of the other runs comes after their step.
        let lastIDs = subjects.filter { !$0.hasEnded }.map(\.id)
        for (point, ids) in [("first-task", subjects.map(\.id)), ("last-task", lastIDs)] {
            let job = "\(type)-\(round)-\(point)"
            try await client.send(
                StartBatchResetRequest(
                    namespace: namespace, workflowIDs: ids, resetTo: point, jobID: job, reason: "drill"))
            try await expectSkipped(ids.count, by: job)
        }
    }

    private func tryRepairs(_ subjects: [Subject], of type: String) async throws {
        let query = "WorkflowId IN (\(subjects.map { "'\($0.id)'" }.joined(separator: ", ")))"
        for decidesAgain in [false, true] {
            for subject in subjects {
                let plan = try await client.send(
                    PlanRepairRequest(namespace: namespace, workflowID: subject.id, decidesAgain: decidesAgain))
                try expectRisk(of: subject, in: plan)
                try client.require(plan.advice?.action != "repair", "a repair of \(subject.id) is advised")
                try await client.expectRefusal(
                    of: RepairRunRequest(namespace: namespace, workflowID: subject.id, decidesAgain: decidesAgain),
                    with: .failedPrecondition)
            }
            for ignoresAdvice in [false, true] {
                let job = "\(type)-\(decidesAgain)-\(ignoresAdvice)"
                try await client.send(
                    StartBatchRepairRequest(
                        namespace: namespace, query: query, jobID: job, reason: "drill", decidesAgain: decidesAgain,
                        ignoresAdvice: ignoresAdvice))
                try await expectSkipped(subjects.count, by: job)
            }
        }
    }

    private func consent(to subject: Subject) async throws {
        try await client.send(RepairRunRequest(namespace: namespace, workflowID: subject.id, allowsRepeats: true))
        try client.require(
            await activities(subject.owner).contains { $0.activityType?.name == subject.step },
            "the step of \(subject.id) does not run again with consent")
        try await client.terminate(subject.id)
    }

    private func expectRisk(of subject: Subject, in plan: RepairPlan) throws {
        try client.require(
            !plan.obstacle.isEmpty && plan.risks.contains { $0.contains("\(subject.step) allows a single attempt") },
            "\(subject.id) has the risks \(plan.risks), and the obstacle '\(plan.obstacle)'")
    }

    private func expectSkipped(_ count: Int, by id: String) async throws {
        var found = Temporal.DescribeBatchOperationResponse()
        try await client.wait(for: "the end of the job \(id)") {
            found = try await job(id)
            return found.state != .running
        }
        try client.expect(
            "the runs that the job \(id) has changed and skipped",
            [found.completeOperationCount, found.failureOperationCount], is: [0, Int64(count)])
    }
}
