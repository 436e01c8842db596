import RaftoralBase
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

// A start with a signal that may reuse its workflow id means "this run or the next one". If it finds a running function, the event of
// its signal keeps it in a header, so that resets, exports and continue-as-new take it along. Its generation keeps it from beginning
// a second run after a reset: each completion that passes starts on gives the workflow id the next generation.
extension StoredStart {
    private static let encoding = SDKName.reservedPrefix + "start"

    /// Nil if the start may not begin another run, and for a workflow on Temporal's SDKs.
    init?(_ start: ExecutionCommand.Start, finding run: Execution, _ rules: Rules) {
        guard rules.passesUnreadSignals, start.request.workflowIDReusePolicy == .allowDuplicate, !run.call.isOne
        else { return nil }
        // Until a worker has taken its first task, only a header says that a run is one of a function.
        let header = HeaderFields(start.request.header)
        guard
            run.chosenIDs.areKept || header.hasName(withPrefix: SDKName.formatHeaderPrefix)
                || header.payload(SDKName.startHeader) != nil
        else { return nil }
        self.init(of: start, generation: run.unread.generation)
    }

    init(of start: ExecutionCommand.Start, generation: UInt64) {
        var request = start.request
        request.header = []
        self.init(request: request, function: start.function, generation: generation)
    }

    /// Nil unless the engine has stored a start with the signal. Another workflow chooses the header of its signal itself.
    init?(in signal: Temporal.WorkflowExecutionSignaledEventAttributes) {
        guard signal.externalWorkflowExecution == nil,
            let payload = HeaderFields(signal.header).payload(SDKName.startHeader),
            let stored = try? StoredStart(decoding: Array(NumberedFields(payload).bytes(PayloadField.data)))
        else { return nil }
        self = stored
    }

    /// The command as it has arrived, without the id of its run.
    func start(with signal: Temporal.WorkflowExecutionSignaledEventAttributes) -> ExecutionCommand.Start? {
        guard var whole = request else { return nil }
        whole.header = Self.removed(from: signal.header)
        return ExecutionCommand.Start(
            runID: "", request: whole,
            signal: .init(
                signalName: signal.signalName, input: signal.input, identity: whole.identity,
                requestID: whole.requestID, header: whole.header, links: whole.links), function: function)
    }

    /// The encoded header with this start as one more entry.
    func added(to header: [UInt8]) -> [UInt8] {
        var payload: [UInt8] = []
        payload.appendEntry(PayloadField.metadata, "encoding", Self.encoding.utf8)
        payload.appendField(PayloadField.data, encoded())
        var whole = header
        whole.appendEntry(TemporalHeaderField.fields, SDKName.startHeader, payload)
        return whole
    }

    /// Only the engine stores a start, because nothing validates it again.
    static func removed(from header: [UInt8]) -> [UInt8] {
        guard !header.isEmpty, HeaderFields(header).payload(SDKName.startHeader) != nil else { return header }
        var rest: [UInt8] = []
        for entry in NumberedFields(header[...]).all(TemporalHeaderField.fields)
        where NumberedFields(entry).text(MapEntryField.key) != SDKName.startHeader {
            rest.appendField(TemporalHeaderField.fields, entry)
        }
        return rest
    }
}
