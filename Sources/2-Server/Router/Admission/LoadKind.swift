import RaftoralBase

/// What a call means for the load of a node. It decides how long the call waits when its namespace has no room.
package enum LoadKind {
    /// A worker reports about a task. These calls go first.
    case report
    /// A worker asks for a task.
    case poll
    /// A client reads or changes what exists.
    case request
    /// A client adds a run. These calls go last.
    case start

    /// Running workflows need the calls of their workers.
    var isRefusable: Bool { self == .request || self == .start }
}

extension Method {
    private var name: Substring {
        path.utf8.lastIndex(of: UInt8(ascii: "/")).map { path[path.utf8.index(after: $0)...] } ?? path[...]
    }

    /// Nil: the call never waits, because it has no namespace, or because people need it to deal with an overload.
    package var loadKind: LoadKind? {
        guard namespace == .existing, role != .admin, role != .peer, !isExempt else {
            return nil
        }
        if role == .worker { return name.hasPrefix("Poll") ? .poll : .report }
        return Self.starts.contains(name) ? .start : .request
    }

    /// Workers read histories, callers wait for the results of accepted work, and what ends a run relieves the node.
    package var countsForQuota: Bool {
        let free = [
            "GetWorkflowExecutionHistory", "GetWorkflowResult", "Poll", "RequestCancel", "Cancel", "Terminate",
            "Delete", "Stop",
        ]
        return loadKind?.isRefusable == true && !free.contains { [name] in name.hasPrefix($0) }
    }

    /// A read that this node answers by itself, and that has no effect.
    package var isRepeatable: Bool { (role == .reader || role == .readerOrWorker) && node == .any }

    var isHeartbeat: Bool { role == .worker && name == "RecordActivityTaskHeartbeat" }
    /// Its caller asks again after an empty message.
    var isTemporalPoll: Bool { path.hasPrefix("/temporal.") && name.hasPrefix("Poll") }

    private static let starts: Set<Substring> = [
        "StartWorkflow", "StartWorkflowExecution", "SignalWithStartWorkflowExecution", "ExecuteMultiOperation",
        "StartActivityExecution", "StartNexusOperationExecution",
    ]
}
