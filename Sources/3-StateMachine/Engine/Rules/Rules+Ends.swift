// Level 11: only a termination skips the compensations of a durable function.
extension Rules {
    /// A timeout cancels a function's run in format 3 or later, and bounds none of its steps. Before: it ended the run at once.
    package var compensatesTimeouts: Bool { isLevel11 }
    /// A cancelled function's run that has only waited ends at once if it is blocked. Before: only behind a limit or a key.
    var endsBlockedRuns: Bool { isLevel11 }
    /// A function's run stalls at the limits of its history and of a request. Before: it was terminated.
    var stallsAtLimits: Bool { isLevel11 }
    /// A run keeps the names of the steps that may have acted, and have ended without an answer. Before: it forgot them.
    var listsAbandonedSteps: Bool { isLevel11 }
    /// From level 12 on, it also keeps the operations that a cancelled context has not begun. Before: their markers meant nothing.
    var listsSkippedOperations: Bool { isLevel12 }
    /// The leader gives final failures a verdict. Before: each one stayed in its failure group.
    package var judgesFailures: Bool { isLevel11 }
    /// The header `raftoral-delay` delays any child. Before: only a call of an object.
    package var delaysChildren: Bool { isLevel11 }
}
