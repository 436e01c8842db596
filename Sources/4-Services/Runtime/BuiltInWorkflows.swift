import RaftoralBase
import RaftoralCoreMessages

extension WorkflowRegistry {
    /// The runtime's own workflows, which `types` leaves out. A registry has them once it has any workflow that is a type.
    package static let builtInTypes = [ChildBatch.workflowType]

    /// What a node or a worker announces. A message cannot carry a name with NUL.
    package var codes: [WorkflowCode] {
        (types + Self.builtInTypes).filter { !$0.utf8.contains(0) }.flatMap { type in
            versions(of: type).map { WorkflowCode(type: type, version: $0) }
        }
    }
}
