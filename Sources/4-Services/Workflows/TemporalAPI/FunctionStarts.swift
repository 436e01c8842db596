import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralModel
import RaftoralProtobuf
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport

// Clients of the public contract start functions inside nodes by a queue that is reserved for them.
extension TemporalService {
    /// Gives `body` the start of a Swift workflow with its version and its first owner, or fails the call.
    func addFunction(
        to start: ExecutionCommand.Start, for call: any ServiceCall,
        then body: @escaping (ExecutionCommand.Start) -> Void
    ) {
        let id = start.request.workflowID
        let isCall = ObjectID.isCall(id, type: start.request.workflowType.name)
        guard !isCall || workflows.engine.rules.hasSwiftObjects else {
            return call.fail(.failedPrecondition, "objects in Swift need the newest protocol level: upgrade all nodes")
        }
        guard isCall || id.utf8.count <= node.limits.workflow.identifierByteCountMax else {
            return call.fail(.invalidArgument, "WorkflowId length exceeds limit.")
        }
        let type = start.request.workflowType.name
        let asked = HeaderFields(start.request.header)[SwiftStart.versionHeader].map {
            UInt32($0.dropFirst().dropLast()) ?? 0
        }
        workflows.lookUpCode(of: type, version: asked, in: namespace, for: call) {
            let function = function(type, version: asked, call)
            guard function.version > 0 else {
                let message = workflows.hosts.refusal(of: type, version: asked, in: namespace)
                return call.fail(GRPCStatus(.invalidArgument, message), details: .reason(.unknownType))
            }
            var start = start
            start.function = function
            start.request.namespace = namespace
            body(start)
        }
    }

    /// Those that a workflow starts as its children.
    func functions(startedBy commands: [Temporal.Command], _ call: any ServiceCall) -> [ChildFunction] {
        var functions: [ChildFunction] = []
        for command in commands {
            guard case .startChildWorkflowExecutionCommandAttributes(let child)? = command.attributes,
                child.taskQueue?.name == Execution.functionQueue, let type = child.workflowType?.name,
                !functions.contains(where: { $0.type == type })
            else { continue }
            functions.append(ChildFunction(type: type, state: function(type, call)))
        }
        return functions
    }

    private func function(_ type: String, version: UInt32? = nil, _ call: any ServiceCall) -> FunctionState {
        var state = workflows.firstState(ofSwift: type, version: version, in: namespace)
        state.trace = call.trace?.description ?? ""
        return state
    }
}

extension Workflows {
    /// Of a new run in that version, or else in the newest one. Version 0: no member or worker has had the workflow.
    package func firstState(ofSwift type: String, version asked: UInt32? = nil, in namespace: String) -> FunctionState {
        var version = asked ?? hosts.highestVersion(of: type, in: namespace) ?? 0
        if asked != nil, !hosts.knows(type, version: version, in: namespace) { version = 0 }
        let owner =
            hosts.firstOwner(of: type, version: version, in: namespace)
            ?? RunOwner(node: node.id, incarnation: node.incarnation)
        return FunctionState(version: version, owner: owner.node, ownerIncarnation: owner.incarnation, epoch: 1)
    }
}
