import RaftoralBase
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages

/// How deeply the JSON may be nested that a client gives to a durable function or an object, and the state of an object.
/// Each of our SDKs reads that much.
///
/// The workflows of Temporal's SDKs have no such limit, and the node cannot look into what a codec has encoded.
package enum ValueDepth {
    /// Returns what is wrong with the arguments, or nil.
    /// - Parameter payloads: `temporal.api.common.v1.Payloads`.
    /// - Parameter isForFunction: asked only for arguments that are long enough to matter.
    package static func problem(
        in payloads: ArraySlice<UInt8>, of request: String, if isForFunction: @autoclosure () -> Bool
    ) -> String? {
        guard payloads.count > SDKName.valueDepthMax, isForFunction(), isExceeded(by: payloads) else { return nil }
        return "a value of the \(request) is \(excess)"
    }

    static var excess: String {
        "nested more than \(SDKName.valueDepthMax) levels deep: flatten it, or keep it in a string"
    }

    static func isExceeded(by payloads: ArraySlice<UInt8>) -> Bool {
        NumberedFields(payloads).parts(PayloadsField.payloads).contains { isTooDeep(payload: $0) }
    }

    private static func isTooDeep(payload: NumberedFields) -> Bool {
        let encoding = payload.parts(PayloadField.metadata).last { $0.text(MapEntryField.key) == "encoding" }
        guard encoding?.text(MapEntryField.value).hasPrefix("json/") == true else { return false }
        return payload.bytes(PayloadField.data).withUnsafeBytes { isTooDeep(json: $0) }
    }

    private static func isTooDeep(json: UnsafeRawBufferPointer) -> Bool {
        let limit = SDKName.valueDepthMax
        var depth = 0
        var isInString = false
        var isEscaped = false
        for byte in json {
            if isInString {
                isInString = isEscaped || byte != UInt8(ascii: "\"")
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
                continue
            }
            switch Unicode.Scalar(byte) {
            case "\"": isInString = true
            case "[", "{": depth += 1
            case "]", "}": depth -= 1
            default: continue
            }
            if depth > limit { return true }
        }
        return false
    }
}

extension Temporal.StartWorkflowExecutionRequest {
    /// Our SDKs mark their starts in this way. The command line and HTTP do not.
    package var namesSDKFormat: Bool { HeaderFields(header).hasName(withPrefix: SDKName.formatHeaderPrefix) }
}

extension ExecutionCommand.Start {
    /// - Parameter last: the newest run of the workflow id, which gets the signal or the update if it is running.
    func requireDepth(after last: Execution?, in engine: ExecutionMachine) throws(ExecutionRejection) {
        guard engine.rules.limitsValueDepth, parent == nil else { return }
        var isForFunction: Bool {
            request.namesSDKFormat || engine.objects.isCall(request)
                || last.map { $0.isRunning && $0.chosenIDs.isOfFunction } == true
        }
        let problem =
            ValueDepth.problem(in: request.input[...], of: "start", if: isForFunction)
            ?? signal?.depthProblem(if: isForFunction) ?? update?.depthProblem(if: isForFunction)
        try Validation.refuse(for: problem)
    }
}

extension Temporal.SignalWorkflowExecutionRequest {
    func depthProblem(if isForFunction: @autoclosure () -> Bool) -> String? {
        ValueDepth.problem(in: input[...], of: "signal", if: isForFunction())
    }
}

extension Temporal.UpdateWorkflowExecutionRequest {
    func depthProblem(if isForFunction: @autoclosure () -> Bool) -> String? {
        guard let input = request?.input else { return nil }
        let arguments = NumberedFields(input[...]).bytes(UpdateInputField.args)
        return ValueDepth.problem(in: arguments, of: "update", if: isForFunction())
    }
}

extension Execution {
    /// Whether the limit of depth holds for what clients send to this run.
    package func limitsValueDepth(_ rules: Rules) -> Bool { rules.limitsValueDepth && chosenIDs.isOfFunction }
}
