import RaftoralBase
import RaftoralMessages
import RaftoralTemporalMessages

// The key by which limits tell the runs of a type apart is a search attribute, as it is for the functions of the SDKs.
extension Temporal.StartWorkflowExecutionRequest {
    var runKey: Temporal.Payload? { searchAttributes?.indexedFields[SDKName.keyAttribute] }
}

extension Temporal.SearchAttributes? {
    package mutating func setRunKey(_ key: Temporal.Payload) {
        var attributes = self ?? .init()
        attributes.indexedFields[SDKName.keyAttribute] = key
        self = attributes
    }
}

extension Temporal.Payload {
    package init(runKey: String) { self.init(text: runKey, type: "Keyword") }
}

extension Temporal.Command {
    /// A Swift child without a key of its own inherits that of its parent, unless it has a fairness key.
    mutating func giveKey(to child: Command.Delegation, of parent: Execution) {
        let inherits = child.taskQueue == Execution.functionQueue && child.options?.fairnessKey.isEmpty != false
        guard let key = child.runKey.isEmpty ? (inherits ? parent.request.runKey : nil) : .init(runKey: child.runKey),
            case .startChildWorkflowExecutionCommandAttributes(var start)? = attributes
        else { return }
        start.searchAttributes.setRunKey(key)
        attributes = .startChildWorkflowExecutionCommandAttributes(start)
    }
}
