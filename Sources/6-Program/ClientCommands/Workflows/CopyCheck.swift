import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// Refuses a new start of a durable function that would repeat an effect, or rely on one that is undone. Its steps get new keys.
///
/// Other workflows pass. Their histories do not say what is undone, and release 0.4.0 copied them without a question.
struct CopyCheck {
    /// Histories that `workflow start --like` reads. A function with more failed descendants and resets needs `--allow-repeats`.
    static let checkedHistoryCountMax = 1_000
    private static let historiesPerProgressLine = 500
    private static let namesPerList = 10

    private struct Member {
        let run: Temporal.WorkflowExecution
        /// Nil unless a function has started it as a child.
        var title: String?
    }

    private let client: ClusterClient
    private let scope: NamespaceOption
    private let allowsRepeats: Bool
    private var readCount = 0
    private var repeated: Set<String> = []
    private var undone: Set<String> = []
    private var compensations: Set<String> = []
    private var singleUseIDs: Set<String> = []
    private var hasFunction = false
    private var hasCompleted = false

    init(_ client: ClusterClient, _ scope: NamespaceOption, allowsRepeats: Bool) {
        self.client = client
        self.scope = scope
        self.allowsRepeats = allowsRepeats
    }

    /// Of a child the newest run counts, which may be a repair.
    /// - Parameter runs: of one workflow, and the copied one first.
    mutating func check(_ runs: [Temporal.WorkflowExecution], keepsID: Bool) async throws(ClientFailure) {
        var (members, seen) = (runs.map { Member(run: $0) }, Set(runs.map(\.workflowID)))
        var (index, copied) = (0, StepsInEffect())
        while index < members.count, readCount < Self.checkedHistoryCountMax {
            let steps = try await readWithBases(members[index])
            try checkCompensations(steps, of: members[index].run.workflowID)
            if index == 0 { copied = steps }
            // Before its first task, a history does not show whether it is that of a function.
            if index == runs.count - 1, !keepsID, !steps.hasEnded {
                Console.error("▲ The original is still running, and a copy does its work a second time.")
            }
            if index < runs.count, steps.isFunction, steps.hasCompleted { hasCompleted = true }
            members += add(steps, of: members[index]).filter { seen.insert($0.run.workflowID).inserted }
            index += 1
        }
        guard hasFunction else { return }
        if index < members.count { repeated.insert("\(members.count - index) unchecked children") }
        try decide(risks: repeatRisks + (copied.isFunction ? risks(ofOrigin: copied, keepsID: keepsID) : []))
    }

    /// Returns the children that have not completed.
    private mutating func add(_ steps: StepsInEffect, of member: Member) -> [Member] {
        let counts = steps.isFunction || member.title != nil
        hasFunction = hasFunction || counts
        compensations.formUnion(steps.compensations)
        if counts { singleUseIDs.formUnion(steps.singleUseIDs) }
        undone.formUnion(steps.undoneTitles)
        if let title = member.title, !steps.isWholeFailure {
            repeated.insert(title)
        } else if counts {
            repeated.formUnion(steps.titles)
        }
        if counts { repeated.formUnion(steps.children.filter(\.hasCompleted).map { "child \($0.type)" }) }
        return steps.children.filter { !$0.hasCompleted }.map {
            Member(run: .init(workflowID: $0.workflowID), title: counts ? "child \($0.type)" : nil)
        }
    }

    // MARK: - Reading

    /// A deleted run has no steps, and is no whole failure.
    private mutating func readWithBases(_ member: Member) async throws(ClientFailure) -> StepsInEffect {
        var steps = try await read(member.run) ?? StepsInEffect()
        while let runID = steps.baseRunID {
            steps.add(base: try await read(.init(workflowID: member.run.workflowID, runID: runID)))
        }
        return steps
    }

    /// Nil: the run is deleted, or beyond the limit.
    private mutating func read(_ run: Temporal.WorkflowExecution) async throws(ClientFailure) -> StepsInEffect? {
        guard readCount < Self.checkedHistoryCountMax else { return nil }
        readCount += 1
        if readCount.isMultiple(of: Self.historiesPerProgressLine) { Console.error("Checking history \(readCount)…") }
        var steps = StepsInEffect()
        do {
            try await client.readHistory(of: run, in: scope) {
                if let event = try? Temporal.HistoryEvent(decoding: $0) { steps.read(event) }
            }
        } catch {
            guard error.exit == .notFound else { throw error }
            return nil
        }
        return steps
    }

    // MARK: - Refusing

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

    private var repeatRisks: [String] {
        var risks: [String] = []
        if !repeated.isEmpty {
            let advice =
                hasCompleted
                ? "The workflow has completed, so it needs no new start."
                : compensations.isEmpty
                    ? "A repair would keep their keys: preview it, if the run has failed or was stopped."
                    : "These compensations have run: \(Self.list(compensations)). Check whether they have undone those steps."
            risks.append(
                "These may still be in effect, and would run again with new keys: \(Self.list(repeated)). \(advice)")
        }
        if !singleUseIDs.isEmpty {
            risks.append(
                "The copy fails if it starts a child with a used id: \(Self.list(singleUseIDs)). Deploy the option reuse first."
            )
        }
        return risks
    }

    /// The input of a child or a continued run may stand for earlier work, such as the receipt of a charge that has been refunded since.
    private func risks(ofOrigin copied: StepsInEffect, keepsID: Bool) -> [String] {
        var risks: [String] = []
        if let parent = copied.parentID {
            risks.append(
                "The run is a child of '\(parent)', which may have compensated for it, and would not get its result. "
                    + "Start the parent again instead.")
        }
        if copied.hasPredecessor, !compensations.isEmpty {
            risks.append(
                "The run continues an earlier run, whose steps do not run again. Check that its saga has not undone any of them."
            )
        }
        if !keepsID { risks.append("Under another id, nothing prevents a repair or a second copy of the original.") }
        return risks
    }

    private func decide(risks: [String]) throws(ClientFailure) {
        let pairs = "An undo counts for the step directly after it, so these count as undone: \(Self.list(undone))."
        let notices = risks + (undone.isEmpty ? [] : [pairs])
        guard risks.isEmpty || allowsRepeats else {
            throw notices.reduce(
                ClientFailure("The function was not started again, because an effect could repeat or be missing.")
            ) {
                $0.adding($1)
            }
            .adding("If all of that is harmless, or you have undone the steps by hand, add --allow-repeats.")
        }
        for notice in notices { Console.error("▲ \(notice.escapingControls())") }
    }

    private static func list(_ titles: Set<String>) -> String {
        (titles.sorted().prefix(namesPerList) + (titles.count > namesPerList ? ["others"] : [])).joined(separator: ", ")
    }
}
