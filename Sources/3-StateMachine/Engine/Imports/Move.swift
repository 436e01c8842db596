import RaftoralBase
import RaftoralEngineMessages

/// An export asks the parts of a run whether it can move to another cluster.
struct Move: PartVisitor {
    /// A text continues the words "workflow 'id'". Of several obstacles, the caller hears the earliest case.
    enum Obstacle: Comparable {
        case lasting(String)
        case nexusOperation
        case taskAtWorker
        /// It ends by itself. A forced move ignores it, and a task at a worker.
        case busy(String)
        case unansweredMessage
    }

    let command: ExecutionCommand.HoldRun
    /// Nil for a forced move, and if this shard has no parent of the run.
    let parent: Execution?

    func visit(_ part: some RunPart, _ found: inout [Obstacle]) {
        if let obstacle = part.obstacle(to: self) { found.append(obstacle) }
    }

    func requireNoObstacle(in run: Execution) throws(ExecutionRejection) {
        let name = "workflow '\(run.request.workflowID)'"
        func wait(because reason: String) throws(ExecutionRejection) {
            guard !command.isForced else { return }
            reached("a hold meets a task at a worker or a closing parent")
            throw .notReady("\(name) \(reason): try again when that has ended")
        }
        for obstacle in run.reduceParts([], self).ordered() {
            switch obstacle {
            case .lasting(let reason): throw .precondition("\(name) \(reason)")
            case .nexusOperation:
                throw .precondition(
                    "\(name) calls or handles a Nexus operation, which cannot move: let the operation end")
            case .taskAtWorker: try wait(because: "has a task at a worker")
            case .busy(let reason): try wait(because: reason)
            case .unansweredMessage:
                reached("a hold meets an unanswered message to another shard")
                throw .notReady("\(name) waits for the answer to a message to another group")
            }
        }
    }
}
