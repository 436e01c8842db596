import RaftoralBase

/// A failure that many calls get, encoded once. HPACK indexes its fields, so a connection sends their texts only once.
package final class PreparedFailure {
    package let status: GRPCStatus
    let fields: HeaderFields

    package init(_ status: GRPCStatus, trailers: Metadata = Metadata()) {
        invariant(!status.isOK, "a unary call succeeds by its answer")
        self.status = status
        fields = GRPCHeaders.trailersOnly(status, Metadata(), trailers, message: .indexed)
    }
}
