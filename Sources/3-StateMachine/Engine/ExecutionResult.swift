import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages

/// What follows from an applied command. The machine performs none of it.
///
/// Several loops copy each effect, so the cases with more than two words are indirect.
public enum ExecutionEffect: Equatable, Sendable {
    /// A workflow task waits for a worker.
    case workflowTaskQueued(LogIndex)
    /// A workflow task that waited for a worker waits no more.
    case workflowTaskWithdrawn(LogIndex)
    /// An attempt of an activity waits for a worker.
    case activityQueued(LogIndex, scheduledEventID: Int64)
    /// An attempt that waited for a worker waits no more.
    case activityWithdrawn(LogIndex, scheduledEventID: Int64)
    /// A worker has the task: the one whose poll or offer has this request id.
    indirect case handedOut(requestID: String, TaskToken)
    case changed(LogIndex)
    case closed(LogIndex)
    /// The namespace was deleted, or has moved to another group.
    case namespaceDeleted(Namespace.Number)
    /// A split has frozen namespaces, or has ended. What the leader keeps in memory about their runs has to go, or be read again.
    case ownershipChanged
    /// A queue has other settings, or a slot of its limit is free.
    indirect case queueChanged(Namespace.Number, QueueKind, String)
    /// The tasks of these queues go to other versions.
    case routingChanged(Namespace.Number, queues: [String])
    /// The run waits for a limit, or does so no more.
    case admissionChanged(LogIndex)
    /// A Swift step waits in a step queue, or does so no more.
    case queuedStepChanged(LogIndex, position: UInt32)
    /// A run has changed that has Nexus operations or open callbacks to URLs, or has had operations until now.
    case nexusChanged(LogIndex)
    /// A run has changed that has messages for other shards.
    case hasRemoteMessages(LogIndex)
    /// A worker does not accept an update; nothing is left of it.
    indirect case updateRejected(LogIndex, updateID: String, failure: [UInt8])
    /// The update has broken its workflow task; nothing is left of it.
    indirect case updateAborted(LogIndex, updateID: String)
    /// The tasks that entries after this one hand out take the query along.
    indirect case queryAnnounced(LogIndex, queryID: String, query: [UInt8], at: LogIndex)
    case queriesAnswered(LogIndex, [String: Temporal.WorkflowQueryResult])
    /// The worker could not send its answer to a task that had queries.
    case queriesTooLarge(LogIndex)
}

public enum ExecutionResult: Equatable, Sendable {
    /// `isNew` is false when the run was there already. With its first task when whoever starts it takes that at once.
    case started(LogIndex, runID: String, isNew: Bool, task: TaskToken? = nil)
    /// The run has the update, or has had it before.
    case updating(LogIndex)
    /// This run of the workflow id has accepted the update in another cluster.
    case updatedBeforeImport(runID: String)
    /// This earlier run of a function has accepted the update. It may be deleted by now.
    case updatedEarlier(runID: String)
    case done
    /// The task is handed out under this token.
    case task(TaskToken)
    /// With tasks that are due at once, and handed out to the same worker. `resetEventID`: the worker has to forget all events
    /// after this one.
    case completed(next: TaskToken?, activities: [TaskToken], resetEventID: Int64 = 0)
    /// The decisions that came with the result of a step are stored, and have begun these attempts.
    indirect case decided(DecidedStep, activities: [TaskToken])
    case heartbeat(isCancelRequested: Bool, isPaused: Bool = false, isReset: Bool = false)
    indirect case options(Temporal.ActivityOptions)
    indirect case runOptions(Temporal.WorkflowExecutionOptions)
    /// Of a worker deployment, with the token that it has now.
    indirect case routed(before: DeploymentRouting, conflictToken: [UInt8])
    indirect case answered(MessageAnswer)
    case journal(ImportJournal)
    case imported(Arrival)
    /// This proposal was applied before; whoever waited for it has its answer from then.
    case duplicate
    indirect case refused(ExecutionRejection)
}

/// Why a command left the runs as they were, or failed the workflow task that it was to complete.
public enum ExecutionRejection: Error, Equatable, Sendable {
    case notFound(String)
    case invalid(String)
    case exhausted(String)
    case precondition(String)
    case exists(String)
    /// The run is held, or an import has closed its namespace.
    case unavailable(String)
    /// The workflow task of the run fails again and again.
    case notReady(String)
    /// The run is trying to end, or to complete a task at all, and takes no signal meanwhile.
    case closing
    case alreadyStarted(workflowID: String, runID: String, startRequestID: String, firstRunID: String? = nil)
    /// The last run of the workflow id has ended, and the start's policy forbids another one.
    case alreadyEnded(workflowID: String, runID: String, startRequestID: String, firstRunID: String? = nil)
    /// The start of a function, or the call of an object, has the id of another request.
    case otherStart(workflowID: String, runID: String, startRequestID: String, firstRunID: String)
    /// The workflow id has the mark of a removed run, and the start does not ask for reuse.
    case removedID(String)
    /// The signal or update has the id of another one, which that event has. `eventID` is 0 while it has no event.
    case idInUse(RequestKind, id: String, runID: String, eventID: Int64)
    /// The key of an object has too many waiting calls.
    case backlogFull(String)
    /// A run without a workflow has the id, and the policies of the start forbid another one.
    case standaloneExists(RunKind, runID: String, startRequestID: String)
    case namespaceNotFound(String)
    /// The group does not own the namespace: a split has frozen it, or another group may have it.
    case moved
    case namespaceExists(String)
    case endpointExists(String)
    case namespaceDeprecated(String)
    case scheduleExists(String)
    /// The command was made for another state, such as one with fewer forgotten runs: whoever proposed it has to look again.
    case outdated
}
