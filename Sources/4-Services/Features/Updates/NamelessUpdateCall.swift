import RaftoralRouter
import RaftoralTransport

/// An update whose caller has given it no id. Once the run has it, another group would take a repetition for a second update.
final class NamelessUpdateCall: WrappingCall {
    let wrapped: any ServiceCall
    private var isWaiting = false

    init(_ call: any ServiceCall) { wrapped = call }

    func forbidRepetition() {
        isWaiting = true
        wrapped.forbidRepetition()
    }

    func fail(_ status: GRPCStatus) { fail(status, details: nil) }

    func fail(_ status: GRPCStatus, details: StatusDetails?) {
        guard isWaiting, status.isMoved else { return wrapped.fail(status, details: details) }
        wrapped.fail(
            .aborted,
            "a split has ended the wait for the update, which the workflow may or may not carry out: "
                + "give updates a request_id, so that the wait can continue")
    }
}
