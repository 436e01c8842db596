import RaftoralBase
import RaftoralModel
import RaftoralTemporalMessages

// A Swift run sets search attributes by a marker, which its replays find, and directly behind it the event that a worker's run has.
// So resets, continue-as-new, exports and limits by attribute treat both kinds of runs alike.
extension SwiftCommands {
    func upsert(
        _ values: [String: Payload], by record: HistoryEvent, in run: Execution, _ function: WorkflowRun,
        _ change: inout Change
    ) throws(CommandRejection) -> CommandResult {
        if try function.known(record) != nil { return .alreadyRecorded }
        try change.limits.check(record, of: function, stateByteCount: stateByteCount(beside: record))
        let attributes = Temporal.SearchAttributes(indexedFields: values.mapValues { Temporal.Payload($0) })
        let problem =
            attributes.swiftNameProblem(engine.rules)
            ?? attributes.problem(run.attributeTypes, present: run.request.searchAttributes)
            ?? run.commands.problem(in: [Temporal.Command(upserting: attributes)], change)?.reason
        if let problem { return fail(record, because: problem, in: run, &change) }
        engine.update(run, &change) { run, change in
            run.swift.add(record, change)
            run.commands.upsert(attributes, change)
            run.didChangeRequest()
        }
        return .recorded
    }
}

extension Temporal.SearchAttributes {
    /// Why the code of a Swift run may not set them: no filter would find the value. It may remove what its start has set.
    func swiftNameProblem(_ rules: Rules) -> String? {
        let names = indexedFields.filter { !$0.value.isNull }.keys
        if names.contains("") { return "the name of a search attribute is empty: give it one" }
        let reserved = names.filter { Column(rawValue: $0) != nil || $0.utf8.starts(with: "Raftoral".utf8) }
        return reserved.min { $0.utf8.lexicographicallyPrecedes($1.utf8) }.map {
            "the name \($0) is reserved for a built-in search attribute: choose another one"
        } ?? nameProblem(rules)
    }
}

extension SwiftPart {
    /// A repair keeps this checkpoint of the former run, although it comes after the point.
    func keep(_ checkpoint: EventAttributes, at eventID: Int64, of base: Execution, _ change: borrowing Change) {
        if let step = base.history.event(eventID)?.checkpoint { truncateStream(ofKept: step, of: base, change) }
        run.append(checkpoint, change)
        guard run.isSwiftWorkflow, eventID < base.history.count,
            case .upsertWorkflowSearchAttributesEventAttributes(let event)? = base.history[eventID + 1]
        else { return }
        run.commands.upsert(event.searchAttributes, change)
        run.didChangeRequest()
    }
}

extension Temporal.Command {
    fileprivate init(upserting attributes: Temporal.SearchAttributes) {
        self.init(attributes: .upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: attributes)))
    }
}
