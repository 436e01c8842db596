/// Raw values are those of `raftoral.WorkflowStatus`.
public enum WorkflowStatus: UInt32, Sendable, CaseIterable {
    case running = 1
    case completed = 2
    case failed = 3
    case cancelled = 4
    case terminated = 5
    case timedOut = 6

    public var isEnded: Bool { self != .running }
}

extension WorkflowStatus: CustomStringConvertible {
    /// The name of the case. State stores hold it beside the number.
    public var description: String {
        switch self {
        case .running: "running"
        case .completed: "completed"
        case .failed: "failed"
        case .cancelled: "cancelled"
        case .terminated: "terminated"
        case .timedOut: "timedOut"
        }
    }
}

/// Raw values are those of `raftoral.CheckpointKind`; timers have a command of their own.
public enum CheckpointKind: UInt32, Sendable {
    case step = 0
    case sideEffect = 1
    case variable = 2
    case answer = 3
}

/// Raw values are those of `raftoral.OwnerChangeReason`.
public enum OwnerChangeReason: UInt32, Sendable {
    case nodeFailure = 0
    case loadBalancing = 1
}
