import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages

/// The run that an entry is for, as far as its command tells.
package struct EntryTarget {
    private let target: Target
    private let namespace: String

    package init(_ command: ExecutionCommand, in namespace: String) {
        (target, self.namespace) = (command.runTarget, namespace)
    }

    package init(_ command: Command) {
        target = Target(command)
        namespace = if case .start(let start) = command { start.namespace } else { "" }
    }

    /// Nil unless the command names the workflow itself.
    package var workflowID: String? { if case .workflow(let id, _) = target { id } else { nil } }

    /// All replicas find the same run once nothing is added to `needs`.
    package func run(in engine: ExecutionMachine, at milliseconds: Int64, _ needs: inout Needs) -> Execution? {
        let isAnywhere = target.isInAnyNamespace
        guard let scope = engine.namespaces[namespace] ?? (isAnywhere ? engine.namespaces.standard : nil),
            let name = target.name(in: scope.number),
            let run = engine.rules.readsStore
                ? engine.need(name, at: max(milliseconds, engine.newestMilliseconds), &needs) : engine.cache[name],
            isAnywhere || run.state.namespace == scope.number,
            workflowID.map({ $0.isExactly(run.request.workflowID) }) ?? true
        else { return nil }
        return run
    }
}
