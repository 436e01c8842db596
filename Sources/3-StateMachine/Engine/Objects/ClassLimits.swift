import RaftoralBase
import RaftoralTemporalMessages

extension Namespace {
    /// A call waits only for its key, so it cannot obey a limit of its type. Nodes refuse such a limit for a class that they know.
    /// This is the reason to refuse a new call if the limit came first.
    func limitConflict(of request: Temporal.StartWorkflowExecutionRequest) -> String? {
        let type = request.workflowType.name
        guard hasObjects, ObjectID.isCall(request.workflowID, type: type), settings(.admission, type)?.isLimited == true
        else { return nil }
        return "the type '\(type)' has a concurrency limit, which calls of objects cannot obey: "
            + "remove it with 'raftoral limit remove', or give the class another name"
    }
}
