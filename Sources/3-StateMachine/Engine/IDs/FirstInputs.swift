import RaftoralBase
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// The input of the first request under an id, on its way to a run that repeats that id. A node cannot look behind a codec, so that
/// run decodes and compares it. It finds the payloads in the header of its event `ChildWorkflowExecutionStarted`.
enum FirstInput {
    /// The encoded input that a run can compare with its own when it repeats the id of a call or a child behind a codec. A larger
    /// input, or one in a store, counts as another request.
    static let comparedInputByteCountMax = 64 << 10

    static func add(_ input: [UInt8], to header: [UInt8]) -> [UInt8] {
        var header = header
        for (index, payload) in NumberedFields(input[...]).all(PayloadsField.payloads).enumerated() {
            header.appendEntry(TemporalHeaderField.fields, SDKName.firstInputPrefix + String(index), payload)
        }
        return header
    }

    /// `temporal.api.common.v1.Payloads`. It is empty if there is nothing to compare.
    static func read(from header: [UInt8]) -> [UInt8] {
        let fields = HeaderFields(header)
        var input: [UInt8] = []
        var index = 0
        while let payload = fields.payload(SDKName.firstInputPrefix + String(index)) {
            input.appendField(PayloadsField.payloads, payload)
            index += 1
        }
        return input
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    func asksToCompare(_ rules: Rules) -> Bool {
        rules.letsCallersCompare && HeaderFields(header).payload(SDKName.comparesHeader) != nil
    }
}

extension Execution {
    /// Nil unless this run has the input with which its workflow began, and an answer can carry that.
    var comparableInput: [UInt8]? {
        guard case .workflowExecutionStartedEventAttributes(let start)? = history[1],
            start.continuedExecutionRunID.isEmpty,
            (1...FirstInput.comparedInputByteCountMax).contains(start.input.count)
        else { return nil }
        let payloads = NumberedFields(start.input[...]).parts(PayloadsField.payloads)
        let isInStore = payloads.contains { payload in
            payload.parts(PayloadField.metadata).contains { $0.text(MapEntryField.value) == SDKName.referenceEncoding }
        }
        return isInStore ? nil : start.input
    }
}

extension Deliveries {
    /// What the run that makes this call has to compare: nothing if the id is new, or if the node can tell. Nil: nobody can tell.
    func firstInput(ofCall request: Temporal.StartWorkflowExecutionRequest, by caller: ParentExecution) -> [UInt8]? {
        guard request.asksToCompare(engine.rules), let last = engine.lookUp(workflowID: request.workflowID),
            last.call.isOne, case .workflowExecutionStartedEventAttributes(let first)? = last.history[1]
        else { return [] }
        let digests = [request.input, first.input].map { RequestDigest(names: [], payloads: $0[...]) }
        if digests.allSatisfy(\.isPlain) || digests[0].input == digests[1].input { return [] }
        // After a reset, a workflow makes its own calls again.
        let isOwn = last.state.parent?.execution.workflowID.isExactly(caller.execution.workflowID) == true
        return last.comparableInput ?? (isOwn ? [] : nil)
    }
}
