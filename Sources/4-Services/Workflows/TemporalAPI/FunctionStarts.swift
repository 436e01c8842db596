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
    /// Names the function when one is asked for. Nil: the call has failed.
    func withFunction(_ start: ExecutionCommand.Start, _ call: any ServiceCall) -> ExecutionCommand.Start? {
        guard start.request.taskQueue?.name == Execution.functionQueue else { return start }
        let id = start.request.workflowID
        let isCall = ObjectID.isCall(id, type: start.request.workflowType.name)
        guard !isCall || workflows.engine.rules.hasSwiftObjects else {
            call.fail(.failedPrecondition, "objects in Swift need the newest protocol level: upgrade all nodes")
            return nil
        }
        guard isCall || id.utf8.count <= node.limits.workflow.identifierByteCountMax else {
            call.fail(.invalidArgument, "WorkflowId length exceeds limit.")
            return nil
        }
        let type = start.request.workflowType.name
        let asked = HeaderFields(start.request.header)[SwiftStart.versionHeader].map {
            UInt32($0.dropFirst().dropLast()) ?? 0
        }
        let function = function(type, version: asked, call)
        guard function.version > 0 else {
            let message = workflows.hosts.refusal(of: type, version: asked, in: namespace)
            call.fail(GRPCStatus(.invalidArgument, message), details: .reason(.unknownType))
            return nil
        }
        var start = start
        start.function = function
        start.request.namespace = namespace
        return start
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
        if asked != nil, hosts.firstOwner(of: type, version: version, in: namespace) == nil { version = 0 }
        let owner =
            hosts.firstOwner(of: type, version: version, in: namespace)
            ?? RunOwner(node: node.id, incarnation: node.incarnation)
        return FunctionState(version: version, owner: owner.node, ownerIncarnation: owner.incarnation, epoch: 1)
    }
}
