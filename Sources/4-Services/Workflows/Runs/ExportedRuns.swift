import RaftoralBase
import RaftoralEngine
import RaftoralRouter
import RaftoralTemporalMessages

/// The runs that retention has moved to cold storage. Their log indexes mean nothing any more, so calls may only show them.
package protocol ExportedRuns: AnyObject {
    /// Gives `body` the run with its whole history; nil when there is none. The call fails when the store cannot tell.
    func find(
        _ execution: Temporal.WorkflowExecution, in namespace: Namespace, for call: any ServiceCall,
        _ body: @escaping (Execution?) -> Void)
}

extension Workflows {
    func exportsRuns(_ namespace: String) -> Bool { engine.namespaces[namespace]?.exportsRuns == true }

    /// As `Runs.find`, but looks for `execution` in cold storage if the nodes lack the run.
    package func findAnywhere(
        _ execution: Temporal.WorkflowExecution?, as name: Runs.Name? = nil, in namespace: String,
        for call: any ServiceCall, _ body: @escaping (Execution) -> Void
    ) {
        let execution = execution ?? .init()
        let name = name ?? .workflow(id: execution.workflowID, runID: execution.runID)
        guard let space = engine.namespaces[namespace], space.exportsRuns, let exported = runs.exported else {
            return runs.find(name, in: namespace, for: call, body)
        }
        runs.lookUp(name, in: namespace, for: call) { [runs] run in
            // After a restore, another run may have the index of an exported one.
            if run?.request.workflowID.isExactly(execution.workflowID) == true {
                return runs.find(name, in: namespace, for: call, body)
            }
            exported.find(execution, in: space, for: call) { run in
                let isNamed = if case .index(let index) = name { run?.id.index == index } else { true }
                if let run, isNamed { body(run) } else { runs.find(name, in: namespace, for: call, body) }
            }
        }
    }
}
