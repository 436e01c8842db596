import RaftoralTransport

/// Why an import or an export stops.
package struct TransferFailure: Error, CustomStringConvertible {
    /// Says what happened, to what, and what to do next.
    package var description: String
    /// The code of the call that failed, if one did.
    package var code: GRPCCode?

    package init(_ description: String, code: GRPCCode? = nil) {
        self.description = description
        self.code = code
    }
}

extension Error {
    /// The code of the call that failed, if this is a `TransferFailure`.
    package var callCode: GRPCCode? { (self as? TransferFailure)?.code }
}
