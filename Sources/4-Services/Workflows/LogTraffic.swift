import RaftoralEngine
import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralRouter

extension Admission {
    /// Learns from an applied entry who uses the cluster, through whichever node.
    func observe(_ command: ExecutionCommand, in namespace: String) {
        guard namespace.isEmpty else { return noteActivity(of: namespace) }
        // The leader's own commands name no namespace either, whichever run they are for.
        let traits = command.traits
        if traits.contains(.servesBacklog) { noteBacklog() }
        if traits.contains(.isFrequent) { noteActivity(of: defaultNamespace) }
    }

    func observe(_ command: Command) {
        guard case .start(let start) = command else { return }
        noteActivity(of: start.namespace.isEmpty ? defaultNamespace : start.namespace)
    }
}
