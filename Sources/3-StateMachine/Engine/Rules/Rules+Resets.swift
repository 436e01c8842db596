// Level 8: resets, and the size of an entry's work.
extension Rules {
    /// An entry reads other runs only within its `EntryBudget`. Before: only their number had a bound, and in a reset not even that.
    var boundsEntries: Bool { isLevel8 }
    /// A batch of a stream wakes no worker, is bounded, and is not reapplied. Before: it was a signal like any other.
    var hasStreams: Bool { isLevel9 }
    /// A reset keeps joined starts, admitted updates, and the request ids of earlier runs' signals. Before: it dropped them.
    var resetsKeepRequests: Bool { isLevel8 }
    /// A reset applies what the remaining runs of a chain have. Before: it failed if one was deleted.
    var resetsSkipDeletedRuns: Bool { isLevel8 }
    /// The workflow task that is pending is a reset point. Before: only tasks with a stored event after them were.
    var resetsToPendingTasks: Bool { isLevel8 }
    /// A reset may be a repair, and a batch job may repair runs or pause activities. Before: these fields were unknown.
    var hasRepairs: Bool { isLevel8 }
}

// Level 9: repairs.
extension Rules {
    /// A repair may remove outcomes before its point. Its steps keep their heartbeat details, idempotency keys and cancellations,
    /// and a failed Swift step records which steps had begun. Before: they began anew, also if the workflow had cancelled them.
    var resumesSteps: Bool { isLevel9 }
    /// A flaw in the history that a reset replays is a bug. Before: an import could have brought it.
    var expectsFlawlessHistories: Bool { isLevel9 }
}

// Level 10.
extension Rules {
    /// A run cannot be reset to after a message that an earlier reset has taken from it. Before: the message was sent again.
    var resetsSendMessagesOnce: Bool { isLevel10 }
}
