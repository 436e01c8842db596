import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import RaftoralTemporalMessages
import RaftoralWorkflows

/// Predicts what the engine decides about the calls of objects in a reset, so that a preview shows it.
struct CallVerdicts {
    static let expiryRisk =
        "The new run may repeat a call of an object that has expired by then, so that it acts a second time."

    let family: Family

    /// Whether the reset of this caller needs consent.
    func mayRepeatCalls(of run: Execution, from pointID: Int64) throws -> Bool {
        var base = run
        var newest = try family.run(of: run.request.workflowID)
        guard run.calling.knowsCalls || newest?.calling.knowsCalls == true else { return false }
        if let other = newest, other.id != run.id {
            base = try family.withHistory(run)
            newest = try family.withHistory(other)
        }
        let scope = family.search.scope
        return base.calling.mayRepeatCalls(from: pointID, newest: newest, at: scope.milliseconds, scope.jumps)
    }

    /// Whether the new run would not know of a call that a saga has made.
    func dropsSagaCall(of run: Execution, from pointID: Int64) throws -> Bool {
        try run.calling.dropsSagaCall(from: pointID, newest: family.run(of: run.request.workflowID))
    }

    /// Throws if the run is a call that cannot continue from this event.
    func check(call run: Execution, _ steps: RunSteps, from pointID: Int64, _ plan: inout RepairPlan) throws {
        guard let objectID = run.call.objectID else { return }
        guard let newest = try family.run(of: run.request.workflowID), newest.state.status != .completed,
            newest.state.firstRunID == run.state.firstRunID
        else { throw RepairObstacle("The call has completed or expired. Make a new call that corrects the state.") }
        let keepsTask =
            steps.timeline.tasks.contains { $0.eventID < pointID } || steps.timeline.begunCount(at: pointID - 1) > 0
        if let text = try obstacle(to: run, newest: newest, objectID, keepsTask: keepsTask) {
            plan.add(risks: [], against: [SafetyCondition.hasKey.rawValue])
            throw RepairObstacle(text)
        }
        if !newest.isRunning, newest.state.parent == nil {
            plan.caution("The client of the call has got its failure, and may have called again with a new id.")
        }
        guard !newest.isRunning, !newest.call.joiners.isEmpty else { return }
        plan.doubt(.unhandled, "Several callers have got the failure of the call, and may have compensated for it.")
    }

    private func obstacle(to run: Execution, newest: Execution, _ objectID: String, keepsTask: Bool) throws -> String? {
        if newest.call.place?.hasKey != true, try isBusy(objectID, in: run.state.namespace) {
            return "Another call holds the key. Try again when the key is free."
        }
        guard keepsTask else { return nil }
        var version = ""
        if let index = try family.reader.index(of: .state(of: objectID, in: run.state.namespace)),
            let state = try family.reader.runWithoutEvents(index)?.get()
        {
            version = ObjectState(state).version
        }
        return version == run.call.readVersion
            ? nil
            : "The state has changed since the call read it. Make a new call, or preview a reset with --to first-task."
    }

    private func isBusy(_ objectID: String, in namespace: Namespace.Number) throws(StorageError) -> Bool {
        let sql = """
            SELECT run FROM run_tasks WHERE namespace = ? AND queue = '' AND kind = \(Objects.placeKind) AND priority = 0
            AND fairness_key = ? LIMIT 1
            """
        return try family.search.database.first(sql, [.int(namespace), .text(objectID)], { $0.integer(0) }) != nil
    }
}
