import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralRouter

/// A set of handlers. Each call gets an instance for the namespace that it names.
package protocol NamespaceService {
    init(workflows: Workflows, namespace: String)
    var workflows: Workflows { get }
    var namespace: String { get }
}

extension NamespaceService {
    /// If the namespace has just been deleted, this is a number that no run has.
    package var namespaceNumber: Namespace.Number { engine.namespaces[namespace]?.number ?? .max }
    package var runLimits: RunLimits { engine.namespaces.limits(of: namespace) }
    package var node: NodeContext { workflows.node }
    package var engine: ExecutionMachine { workflows.engine }
    package var runs: Runs { workflows.runs }
    package var dispatcher: TaskDispatcher { workflows.dispatcher }

    /// Serves the method whose request the handler takes. This instance answers the calls for its own namespace.
    @discardableResult @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func serve<Request: MethodRequest>(
        _ handler: @escaping (Self) -> (any ServiceCall, Request) -> Void, on router: Router
    ) -> Route<Request> {
        router.serve { [workflows, namespace, own = handler(self)] call, request in
            let name = request.namespaceName
            if name.isExactly(namespace) { return own(call, request) }
            handler(Self(workflows: workflows, namespace: name))(call, request)
        }
    }

    /// Calls `Workflows.execute` for this namespace.
    package func execute(
        _ command: ExecutionCommand, for call: any ServiceCall,
        response: ((ExecutionResult) -> (any WireMessage)?)? = nil
    ) {
        workflows.execute(command, in: namespace, for: call, response: response)
    }
}
