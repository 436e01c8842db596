import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// An update-with-start, while one of its two operations is handled. A failure says of each operation what became of it: SDKs
/// choose their type of error by that.
final class OperationCall: WrappingCall {
    enum Operation {
        case start
        /// - Parameter hasStarted: the call has begun a run.
        case update(hasStarted: Bool = false)
    }

    private typealias Status = Temporal.MultiOperationExecutionFailure.OperationStatus

    let wrapped: any ServiceCall
    private let operation: Operation
    private let message: String

    init(_ call: any ServiceCall, _ operation: Operation, message: String = "Update-with-Start could not be executed.")
    {
        (wrapped, self.operation, self.message) = (call, operation, message)
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        // The node is at fault then, and neither operation.
        guard status.code != .unavailable else { return wrapped.fail(status, details: details) }
        let detail = (details ?? .usual(for: status)).flatMap { try? Temporal.AnyValue(decoding: $0.encoded) }
        let reason = Status(
            code: Int32(status.code.rawValue), message: status.message, details: detail.map { [$0] } ?? [])
        let aborted = Status(
            code: Int32(GRPCCode.aborted.rawValue), message: "Operation was aborted.",
            details: [.init(typeUrl: "type.googleapis.com/temporal.api.failure.v1.MultiOperationExecutionAborted")])
        let statuses =
            switch operation {
            case .start: [reason, aborted]
            case .update(let hasStarted): [hasStarted ? Status() : aborted, reason]
            }
        let failure = Temporal.MultiOperationExecutionFailure(statuses: statuses)
        wrapped.fail(GRPCStatus(status.code, message), details: StatusDetails(failure))
    }

    /// Answers a request that has failed its check or its decoding. As for every method, the message names the field.
    static func refuse(_ call: any ServiceCall, _ refusal: RequestRefusal, _ request: [UInt8]) {
        let operation: Operation? =
            switch refusal.path.dropFirst().first {
            case "start_workflow": .start
            case "update_workflow": .update()
            default: undecodableOperation(in: request)
            }
        guard let operation else { return call.fail(refusal.status) }
        OperationCall(call, operation, message: refusal.reason).fail(refusal.status)
    }

    private static func undecodableOperation(in request: [UInt8]) -> Operation? {
        var (fields, expected): (_, [Operation]) = (ProtobufFields(request[...]), [.update(), .start])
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
