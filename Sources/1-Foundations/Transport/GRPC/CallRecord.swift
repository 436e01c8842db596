/// Hears how one call ends, whoever ends it: the handler, the caller, its deadline or a limit of the transport.
package protocol CallRecord: AnyObject {
    /// The handler has succeeded. The call may still fail, if its caller does not take the answer.
    func didSucceed(answer: [UInt8])
    /// Called once.
    func end(_ code: GRPCCode)
}
