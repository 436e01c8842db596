import RaftoralOperatorMessages
import RaftoralTemporalMessages

/// A request that stops work. Programs give whole stack traces as its reason, which must not keep it from acting.
protocol ReasonedRequest {
    var reason: String { get set }
}

enum Reason {
    /// What is kept of the reason for a batch job, and for cancelling or terminating a standalone activity or Nexus operation.
    static let keptByteCountMax = 4_000
}

extension ReasonedRequest {
    var withShortReason: Self {
        var request = self
        if reason.utf8.count > Reason.keptByteCountMax {
            request.reason = String(decoding: reason.utf8.prefix(Reason.keptByteCountMax), as: UTF8.self)
        }
        return request
    }
}

extension Temporal.RequestCancelActivityExecutionRequest: ReasonedRequest {}
extension Temporal.TerminateActivityExecutionRequest: ReasonedRequest {}
extension Temporal.RequestCancelNexusOperationExecutionRequest: ReasonedRequest {}
extension Temporal.TerminateNexusOperationExecutionRequest: ReasonedRequest {}
extension Temporal.StartBatchOperationRequest: ReasonedRequest {}
extension Temporal.StopBatchOperationRequest: ReasonedRequest {}
