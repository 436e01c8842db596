import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralMessages
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

/// The call by which a Nexus handler gives its operation to a run outside the home.
///
/// The task comes from the home and its answer returns there, but the worker carries no time between the groups. So this shard
/// exchanges times with the home before it acts, and again before it answers. A restore then has no run without its operation, and no
/// started operation without its run.
package final class HandlerCall: WrappingCall {
    package let wrapped: any ServiceCall
    private let namespace: Namespace
    private let workflows: Workflows

    /// Returns nil if the call needs no exchange, or has had the first one.
    package init?(_ call: any ServiceCall, with callbacks: [Temporal.Callback], in name: String, _ workflows: Workflows)
    {
        guard callbacks.contains(where: \.isOfCluster), let namespace = workflows.engine.namespaces[name],
            !namespace.isHome, !(call is HandlerCall)
        else { return nil }
        (wrapped, self.namespace, self.workflows) = (call, namespace, workflows)
    }

    package func begin(_ serve: @escaping (any ServiceCall) -> Void) {
        exchangeTimes { [self] in
            guard !isCancelled else { return }
            if namespace.isOwned { serve(self) } else { failAsMoved() }
        }
    }

    package func respond(_ bytes: [UInt8]) { exchangeTimes { [self] in wrapped.respond(bytes) } }
    package func fail(_ status: GRPCStatus) { wrapped.fail(status) }
    package func fail(_ status: GRPCStatus, details: StatusDetails?) { wrapped.fail(status, details: details) }

    private func exchangeTimes(then proceed: @escaping () -> Void) {
        // Without keys the home only confirms a read, so a former leader cannot answer with an old time.
        let request = ConfirmAnswersRequest(namespaceNumber: namespace.number)
        let timeout = Nanoseconds.milliseconds(workflows.node.limits.node.proposalTimeoutMilliseconds)
        workflows.router?.callGroup(.namespaceNumber(namespace.number), request, timeout: timeout) { [self] result in
            guard case .failure(let status) = result else { return proceed() }
            fail(
                .unavailable,
                "a Nexus handler's call needs the home of namespace '\(namespace.name)' (\(status.message)): "
                    + "repeat it with the same request id")
        }
    }
}
