import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// An event of the history from which a run is rebuilt.
struct PastEvent {
    let event: Temporal.HistoryEvent
    let attributes: EventAttributes
    /// An import continues the same run. A reset or a repair begins another one.
    let isImport: Bool
    /// Timeouts count from its time: that of the reset, or that of an imported event.
    let change: Change

    var id: Int64 { event.eventID }
}

/// Derives the state of a run from its events, for resets, repairs and imports.
struct Rebuild {
    /// It belongs to no machine, and has no history.
    let run: Execution
    private let isImport: Bool
    private(set) var check = HistoryCheck()
    /// The first event that does not fit those before it. It refuses an import. A reset replays what the engine has written or
    /// accepted, so there it is a bug, which `inconsistency` reports.
    private(set) var flaw: ImportRefusal?

    init(_ state: consuming ExecutionState, isImport: Bool) {
        run = Execution(id: RunID(group: .firstWorkflows, index: 0), state: state)
        self.isImport = isImport
    }

    /// - Parameter onlyChecks: the event does not change the state.
    mutating func take(_ event: Temporal.HistoryEvent, _ change: Change, onlyChecks: Bool = false) {
        guard let attributes = event.attributes else { return }
        do {
            try check.take(attributes, id: event.eventID)
            // Checkpoints have other links and limits.
            if !run.state.isOfSwift { try check.link(attributes) }
        } catch {
            if isImport || change.rules.expectsFlawlessHistories { flaw = flaw ?? error }
        }
        guard !onlyChecks else { return }
        var past = PastEvent(event: event, attributes: attributes, isImport: isImport, change: change)
        run.visitParts(Parts.Replay(), &past)
        if isImport { ExternalPayloads(run: run).count(in: attributes) }
        switch attributes {
        case .workflowExecutionStartedEventAttributes(let start):
            run.state.request.memo = try? Temporal.Memo(decoding: start.memo)
            run.state.request.searchAttributes = try? Temporal.SearchAttributes(decoding: start.searchAttributes)
        case .workflowExecutionOptionsUpdatedEventAttributes(let options):
            run.state.didAttach(options.attachedRequestID, eventID: past.id)
            // A reset keeps the priority that the run had last.
            if isImport, let priority = options.priority { run.state.request.priority = priority }
        case .workflowExecutionCancelRequestedEventAttributes: run.state.isCancelRequested = true
        case .upsertWorkflowSearchAttributesEventAttributes(let upsert):
            run.state.request.merge(upsert.searchAttributes?.indexedFields ?? [:])
        case .workflowPropertiesModifiedEventAttributes(let modified):
            run.state.request.merge(memo: modified.upsertedMemo?.fields ?? [:])
        default: return
        }
    }

    /// Lets the parts derive what they keep beside the state.
    func finish() { run.reduceParts((), Parts.Load()) }
}
