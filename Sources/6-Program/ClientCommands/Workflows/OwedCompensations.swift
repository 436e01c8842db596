import RaftoralBase
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The compensations and the children that a history begins and does not complete, by the ids of their first events.
private struct IncompleteSteps {
    var compensations: [Int64: String] = [:]
    var children: [Int64: String] = [:]

    mutating func read(_ event: Temporal.HistoryEvent) {
        switch event.attributes {
        case .activityTaskScheduledEventAttributes(let step):
            // docs/internals/formats.md gives the ids of the steps of durable functions.
            guard step.activityID.hasPrefix("undo "), step.activityID.utf8.contains(UInt8(ascii: "#")) else { return }
            compensations[event.eventID] = step.activityType?.name ?? step.activityID
        case .activityTaskCompletedEventAttributes(let end): compensations[end.scheduledEventID] = nil
        case .childWorkflowExecutionStartedEventAttributes(let start):
            children[start.initiatedEventID] = start.workflowExecution?.workflowID
        case .childWorkflowExecutionCompletedEventAttributes(let end): children[end.initiatedEventID] = nil
        default: return
        }
    }
}

extension ClusterClient {
    private static let historiesPerProgressLine = 500

    /// A new start would repeat what a saga has left in effect. Of a child the newest run counts, which may be a repair.
    func refuseOwedCompensations(in first: Temporal.WorkflowExecution, _ scope: NamespaceOption)
        async throws(ClientFailure)
    {
        var (waiting, seen) = ([first], Set([first.workflowID]))
        while let run = waiting.popLast() {
            var steps = IncompleteSteps()
            do {
                try await readHistory(of: run, in: scope) {
                    if let event = try? Temporal.HistoryEvent(decoding: $0) { steps.read(event) }
                }
            } catch {
                guard error.exit == .notFound else { throw error }
            }
            if let owed = steps.compensations.min(by: { $0.key < $1.key }) {
                throw Self.refusal(of: owed.value, in: run.workflowID, scope)
            }
            for id in steps.children.values.sorted() where seen.insert(id).inserted {
                waiting.append(.init(workflowID: id))
            }
            let count = seen.count - waiting.count
            if count.isMultiple(of: Self.historiesPerProgressLine) {
                Console.error("Checked the compensations of \(count) of \(seen.count) workflows…")
            }
        }
    }

    private static func refusal(of step: String, in workflow: String, _ scope: NamespaceOption) -> ClientFailure {
        let repair = shellCommand("workflow repair" + typedConnectionFlags(), in: scope.name)
        return ClientFailure(
            "The compensation '\(step)' of '\(workflow)' has not completed, so a new start would repeat a step that is still in effect."
        )
        .adding(
            "If it has failed, retry it first: \(repair) --step \(step.shellQuoted) --allow-repeats -- \(workflow.shellQuoted)"
        )
        .adding("If you have undone the step by hand, give --type and --input instead of --like.")
    }
}
