import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// One of the two operations of an update-with-start.
enum JointOperation {
    case start
    /// - Parameter hasStarted: the call has begun a run.
    case update(hasStarted: Bool = false)

    private typealias Status = Temporal.MultiOperationExecutionFailure.OperationStatus

    /// The call while this operation is handled. A failure says of each operation what became of it: SDKs choose their type of
    /// error by that.
    func of(_ call: any ServiceCall, message: String = "Update-with-Start could not be executed.") -> AmendedCall {
        AmendedCall(call) { outcome, _ in
            // With `UNAVAILABLE` the node is at fault, and neither operation.
            guard case .failure(let status, let details) = outcome, status.code != .unavailable else { return nil }
            return .failure(GRPCStatus(status.code, message), self.details(of: status, details))
        }
    }

    private func details(of status: GRPCStatus, _ details: StatusDetails?) -> StatusDetails {
        let detail = (details ?? .usual(for: status)).flatMap { try? Temporal.AnyValue(decoding: $0.encoded) }
        let reason = Status(
            code: Int32(status.code.rawValue), message: status.message, details: detail.map { [$0] } ?? [])
        let aborted = Status(
            code: Int32(GRPCCode.aborted.rawValue), message: "Operation was aborted.",
            details: [.init(typeUrl: "type.googleapis.com/temporal.api.failure.v1.MultiOperationExecutionAborted")])
        let statuses =
            switch self {
            case .start: [reason, aborted]
            case .update(let hasStarted): [hasStarted ? Status() : aborted, reason]
            }
        return StatusDetails(Temporal.MultiOperationExecutionFailure(statuses: statuses))
    }

    /// Answers a request that has failed its check or its decoding. As for every method, the message names the field.
    static func refuse(_ call: any ServiceCall, _ refusal: RequestRefusal, _ request: [UInt8]) {
        let operation: Self? =
            switch refusal.path.dropFirst().first {
            case "start_workflow": .start
            case "update_workflow": .update()
            default: undecodableOperation(in: request)
            }
        guard let operation else { return call.fail(refusal.status) }
        operation.of(call, message: refusal.reason).fail(refusal.status)
    }

    private static func undecodableOperation(in request: [UInt8]) -> Self? {
        var (fields, expected): (_, [Self]) = (ProtobufFields(request[...]), [.update(), .start])
        while let (number, value) = try? fields.next() {
            guard number == MultiOperationField.operations, case .bytes(let bytes) = value,
                let operation = expected.popLast()
            else { continue }
            var alone = [UInt8]()
            alone.appendField(number, bytes)
            if (try? Temporal.ExecuteMultiOperationRequest(decoding: alone)) == nil {
                return operation
            }
        }
        return nil
    }
}
