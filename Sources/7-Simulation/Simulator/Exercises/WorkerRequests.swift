import RaftoralBase
import RaftoralTemporalMessages

/// A client that also acts as a worker of its namespace. It builds the requests here, and sends them over its own connection.
package protocol WorkerRequests {
    var namespace: String { get }
}

extension WorkerRequests {
    /// - Parameter key: says which formats of functions the worker reads.
    package func workflowPoll(_ queue: String, by identity: String = "", key: String = "", deployment: [UInt8] = [])
        -> Temporal.PollWorkflowTaskQueueRequest
    {
        .init(
            namespace: namespace, taskQueue: .init(name: queue, kind: .normal), identity: identity,
            workerInstanceKey: key, deploymentOptions: deployment)
    }

    /// - Parameter rate: the tasks per second to which the worker limits the queue.
    package func activityPoll(_ queue: String, by identity: String = "", rate: Double? = nil, deployment: [UInt8] = [])
        -> Temporal.PollActivityTaskQueueRequest
    {
        .init(
            namespace: namespace, taskQueue: .init(name: queue, kind: .normal), identity: identity,
            taskQueueMetadata: rate.map { .init(maxTasksPerSecond: .init(value: $0)) }, deploymentOptions: deployment)
    }

    package func completion(
        of task: Exercise.WorkflowTask, _ commands: [Temporal.Command.Attributes] = [], by identity: String = ""
    ) -> Temporal.RespondWorkflowTaskCompletedRequest {
        .init(
            taskToken: task.taskToken, commands: commands.map { .init(attributes: $0) }, identity: identity,
            namespace: namespace)
    }
}

extension Exercise: WorkerRequests {}
