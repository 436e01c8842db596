// Level 10: an outage is no failure.
extension Rules {
    /// A step whose attempts are used up can pause. Before: it failed, whatever it or its namespace had chosen.
    var pausesSteps: Bool { isLevel10 }
    /// A run that has ended without a result keeps a cancellation, and takes a version for its repair. Before: it never changed.
    var decidesAboutEndedRuns: Bool { isLevel10 }
    /// A worker can return an attempt that it has not begun. Before: that used the attempt up.
    var takesAttemptsBack: Bool { isLevel10 }
    /// A step can ask that only a report or the lease ends its attempts. Before: the timeout ended them, too.
    var waitsForOverdueAttempts: Bool { isLevel10 }
    /// The calls of new Swift runs have marks, and their keys follow names. Before: both followed positions.
    var namesCalls: Bool { isLevel10 }
    /// An operator resumes a stalled Swift run, and nothing else one that has stopped a node. Before: each new owner tried again.
    var resumesStalledRuns: Bool { isLevel10 }
    /// An operator can pause a Swift run. Before: that was refused.
    var pausesSwiftRuns: Bool { isLevel10 }
    /// The tasks of a durable function go only to workers that read its history's format. Before: to any worker.
    var knowsSDKFormats: Bool { isLevel10 }
    /// A jump of the time makes no ended run older. Before: a clock that was ahead at a start could expire them all.
    var discountsJumps: Bool { isLevel10 }
    /// A parent takes over a child whose start a rewind has lost. Before: its second start failed, or ran the child again.
    var findsForgottenChildren: Bool { isLevel10 }
    /// A repeated completion gets its eager attempts again. Before: they timed out without having run.
    var redeliversEagerAttempts: Bool { isLevel10 }
    /// An imported run keeps the time of its arrival. Before: in a list of several shards, its old start held back newer runs.
    var notesArrivals: Bool { isLevel10 }
    /// A run that is rebuilt from a history has one update for each id. Before: one for each event that admits it.
    var replaysAdmissionsOnce: Bool { isLevel10 }
    /// Update ids differ if their bytes do. Before: rebuilt runs, a task's commands and Swift's answers mixed up equivalent ones.
    var separatesEquivalentUpdates: Bool { isLevel10 }
    /// An imported run gets what its history lacks. Before: retries for earlier runs acted again, and repaired steps got new keys.
    var movesUnrecordedState: Bool { isLevel10 }
    /// The time for the retry of an update begins again at the end of a hold. Before: a long hold used it up.
    var expectsRetriesAfterHolds: Bool { isLevel10 }
    /// A task fails if it sets a memo's key in a second Unicode normalization. Before: that replaced the value of the first.
    var refusesEquivalentMemoKeys: Bool { isLevel10 }
}
