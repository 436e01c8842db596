import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Refuses a new start of a durable function that would repeat an effect: its steps get new idempotency keys.
///
/// Other workflows pass. Their histories do not say what is undone, and release 0.4.0 copied them without a question.
struct CopyCheck {
    /// Workflows whose histories `workflow start --like` reads. A function with more failed descendants needs `--allow-repeats`.
    static let checkedWorkflowCountMax = 1_000
    private static let historiesPerProgressLine = 500
    private static let namesPerRefusal = 10

    private struct Member {
        let run: Temporal.WorkflowExecution
        /// Nil unless a function has started it as a child.
        var title: String?
    }

    let client: ClusterClient
    let scope: NamespaceOption
    let allowsRepeats: Bool

    /// Of a child the newest run counts, which may be a repair.
    /// - Parameter runs: of one workflow.
    func check(_ runs: [Temporal.WorkflowExecution]) async throws(ClientFailure) {
        var (members, seen) = (runs.map { Member(run: $0) }, Set(runs.map(\.workflowID)))
        var repeated: Set<String> = []
        var (readCount, hasFunction) = (0, false)
        while readCount < min(members.count, Self.checkedWorkflowCountMax) {
            let member = members[readCount]
            let steps = try await read(member.run)
            try checkCompensations(steps, of: member.run.workflowID)
            if readCount < runs.count { try checkParent(steps, of: member.run.workflowID) }
            let counts = steps.isFunction || member.title != nil
            hasFunction = hasFunction || counts
            if let title = member.title, !steps.isWholeFailure {
                repeated.insert(title)
            } else if counts {
                repeated.formUnion(steps.titles.values)
            }
            for (_, child) in steps.children.sorted(by: { $0.key < $1.key }) {
                let title = counts ? "child \(child.type)" : nil
                if child.hasCompleted {
                    if let title { repeated.insert(title) }
                } else if seen.insert(child.workflowID).inserted {
                    members.append(Member(run: .init(workflowID: child.workflowID), title: title))
                }
            }
            readCount += 1
            if readCount.isMultiple(of: Self.historiesPerProgressLine) {
                Console.error("Checked the steps of \(readCount) of \(members.count) workflows…")
            }
        }
        if hasFunction, readCount < members.count { repeated.insert("\(members.count - readCount) unchecked children") }
        try check(repeated: repeated.sorted())
    }

    /// A deleted run has no steps, and is no whole failure.
    private func read(_ run: Temporal.WorkflowExecution) async throws(ClientFailure) -> StepsInEffect {
        var steps = StepsInEffect()
        do {
            try await client.readHistory(of: run, in: scope) {
                if let event = try? Temporal.HistoryEvent(decoding: $0) { steps.read(event) }
            }
        } catch {
            guard error.exit == .notFound else { throw error }
        }
        return steps
    }

    private func checkCompensations(_ steps: StepsInEffect, of workflow: String) throws(ClientFailure) {
        guard let step = steps.incompleteCompensations.min(by: { $0.key < $1.key })?.value.name else { return }
        let repair = shellCommand("workflow repair" + typedConnectionFlags(), in: scope.name)
        throw ClientFailure(
            "The compensation '\(step)' of '\(workflow)' has not completed, so a new start would repeat a step that is still in effect."
        )
        .adding(
            "If it has failed, retry it first: \(repair) --step \(step.shellQuoted) --allow-repeats -- \(workflow.shellQuoted)"
        )
        .adding("If you have undone the step by hand, give --type and --input instead of --like.")
    }

    private func checkParent(_ steps: StepsInEffect, of workflow: String) throws(ClientFailure) {
        guard steps.isFunction, !allowsRepeats, let parent = steps.parentID else { return }
        throw ClientFailure(
            "'\(workflow)' is a child of '\(parent)', which may have compensated for it, and would not get its result."
        )
        .adding("Start the parent again instead. To run the child alone, add --allow-repeats.")
    }

    private func check(repeated titles: [String]) throws(ClientFailure) {
        guard !titles.isEmpty, !allowsRepeats else { return }
        let more = titles.count > Self.namesPerRefusal ? ["others"] : []
        let list = (titles.prefix(Self.namesPerRefusal) + more).joined(separator: ", ").escapingControls()
        throw ClientFailure("No compensation has undone these, and they would run again with new keys: \(list).")
            .adding("A run that was stopped, or has failed without compensating, can be repaired instead.")
            .adding("If they have no effect, or you have undone them by hand, add --allow-repeats.")
    }
}
