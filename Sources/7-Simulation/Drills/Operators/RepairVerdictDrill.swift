import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralSimulator
import RaftoralTemporalMessages

/// The tables of docs/operating/repairs.md: what continues, what needs consent, and what the node advises.
struct RepairVerdictDrill: OperatorDrill {
    let client: Exercise

    private struct Row {
        let story: String
        let changes: String
        var kept: UInt64 = 0
        var broken: [String] = []
        var advice = "settle"
        var steps: [String] = []
        var decidesAgain = false
    }

    private static let rows = [
        Row(story: "begin a b c, complete a, fail b, fail c, raise", changes: "retried b c", kept: 1, advice: "repair"),
        Row(story: "begin a, complete a, raise", changes: "retried", kept: 1, advice: "repair"),
        Row(story: "begin a, fail a, begin b, fail b, raise b", changes: "retried b, staysFailed a", advice: "repair"),
        Row(
            story: "begin a b hour, take a, fail b, terminate", changes: "retried a b, keepsDeadline hour",
            advice: "repair"),
        Row(story: "begin child, child begin, terminate", changes: "retried, revived Part", advice: "repair"),
        Row(
            story: "begin a b, fail a, complete b, begin c, complete c, raise a",
            changes: "retried a, keptAfterFailure c", kept: 2, advice: "repair", steps: ["a"]),
        Row(story: "begin a b, fail b, cancelFirst, raise b", changes: "retried a b", advice: "repair"),
        Row(
            story: "begin a b, signal x, cancelFirst, fail b, raise b", changes: "retried b, staysFailed a",
            advice: "repair"),
        Row(story: "decline", changes: "retried", advice: "dismiss"),
        Row(story: "begin a b, complete a, refuse b, raise b", changes: "retried b", kept: 1),
        Row(story: "begin a b, fail a, refuse b, raise a", changes: "retried a b"),
        Row(story: "begin once, take once, terminate", changes: "retried once", broken: ["actsOnce"]),
        Row(story: "begin a, fail a, raise a", changes: "retried a", broken: ["actsOnce"], decidesAgain: true),
        Row(
            story: "begin a, complete a, diverge a, diverge a", changes: "retried, forgotten a", broken: ["actsOnce"],
            advice: ""),
        Row(
            story: "begin a, fail a, begin b hour, signal x, raise a",
            changes: "retried a, forgotten b, startsAgain hour, arrivesAgain x", broken: ["unhandled"]),
        Row(story: "begin a, fail a, begin, signal x, raise a", changes: "retried a", broken: ["unhandled"]),
        Row(story: "begin a, signal x, raise", changes: "retried a", broken: ["unhandled"]),
        Row(
            story: "begin child, child begin a, child terminate, raise", changes: "retried a, revived Part",
            broken: ["wanted"]),
        Row(story: "raise, dismiss", changes: "retried", broken: ["wanted"]),
        Row(story: "raise, cancel", changes: "retried", broken: ["wanted"]),
        Row(story: "begin, pause, terminate", changes: "retried", broken: ["wanted"]),
        Row(story: "begin a, pause a, terminate", changes: "retried a", broken: ["wanted"]),
        Row(story: "begin moment, terminate", changes: "retried, due moment", broken: ["sameInput"]),
    ]

    func play() async throws {
        let rows = Self.rows.shuffled(using: &client.random)
        for (number, row) in rows.enumerated() { try await start("run-\(number)", row.story) }
        try await client.sleep(milliseconds: 2_500)
        try await checkSagas()
        for (number, row) in rows.enumerated() { try await check(row, of: "run-\(number)") }
    }

    private func check(_ row: Row, of id: String) async throws {
        let plan = try await client.send(
            PlanRepairRequest(namespace: namespace, workflowID: id, decidesAgain: row.decidesAgain, steps: row.steps))
        let changes: [String] = plan.changes.map { ([$0.effect] + $0.items.map(\.name)).joined(separator: " ") }
        let isRisky = !row.broken.isEmpty
        try client.expect(
            "the plan after '\(row.story)'",
            "\(changes.joined(separator: ", ")); \(plan.keptStepCount) \(plan.brokenConditions) \(plan.advice?.action ?? "")",
            is: "\(row.changes); \(row.kept) \(row.broken) \(row.advice)")
        try client.expect(
            "the consent after '\(row.story)'", [plan.needsRepeats, !plan.obstacle.isEmpty, !plan.risks.isEmpty],
            is: [isRisky, isRisky, isRisky])
        var repair = RepairRunRequest(
            namespace: namespace, workflowID: id, decidesAgain: row.decidesAgain, steps: row.steps, confirmed: plan)
        if isRisky { try await client.expectRefusal(of: repair, with: .failedPrecondition) }
        repair.allowsRepeats = isRisky
        try await client.send(repair)
        try client.expect(
            "the activities after '\(row.story)'",
            await activities(row.story.hasPrefix("begin child") ? id + "-child" : id).compactMap(\.activityType?.name),
            is: row.decidesAgain ? [] : plan.changes[0].items.map(\.name))
    }

    /// No consent repairs a saga that has compensated. A copy is safe if all is undone.
    private func checkSagas() async throws {
        let sagas: [(id: String, story: String, broken: [String])] = [
            ("undone", "begin a, fail a", []),
            ("partly", "begin a b, complete b, signal x, fail a", ["actsOnce", "sameInput"]),
        ]
        for (id, story, broken) in sagas {
            try await start(id, story + ", begin undo, complete undo, raise a")
            let plan = try await client.send(PlanRepairRequest(namespace: namespace, workflowID: id))
            try client.expect("the advice for \(id)", plan.advice?.action, is: broken.isEmpty ? "copy" : "settle")
            try await client.expectRefusal(
                of: RepairRunRequest(namespace: namespace, workflowID: id, allowsRepeats: true),
                with: .failedPrecondition)
            for renames in [false, true] {
                let copy = try await client.send(
                    PlanCopyRequest(
                        namespace: namespace, workflowID: id, allowsRepeats: renames,
                        newWorkflowID: renames ? "other" : client.pick("", id)))
                try client.expect(
                    "the doubts about a copy of \(id)", copy.plan?.brokenConditions,
                    is: renames ? broken + ["wanted"] : broken)
                try client.expect(
                    "whether \(id) may be copied", copy.plan?.obstacle.isEmpty, is: renames || broken.isEmpty)
                try client.expect("whether to dismiss \(id)", copy.shouldDismiss, is: renames)
            }
        }
    }
}
