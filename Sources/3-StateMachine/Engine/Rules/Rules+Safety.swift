// Level 9: a command does all that it says, or nothing.
extension Rules {
    /// An imported Swift run cannot be reset. Before: the new run waited for a worker that cannot exist.
    var refusesImportedSwiftResets: Bool { isLevel9 }
    /// No retry and no cron run follows a run that was asked to cancel. Before: only for Swift workflows.
    var cancelsChains: Bool { isLevel9 }
    /// The end of a run refuses its admitted updates for good. Before: a later reset of the run carried them out.
    var dropsAbortedUpdates: Bool { isLevel9 }
    /// An ended caller keeps the results of its Nexus operations. Before: the run of a later reset waited for them without end.
    var keepsLateResults: Bool { isLevel9 }
    /// One entry pauses, unpauses, resets or changes several activities, and a refusal changes none of them.
    var controlsActivitiesTogether: Bool { isLevel9 }
    /// A parent hears that its child's id is taken only if it is, and a full cluster refuses no child. Before: each refusal said so.
    var namesRefusalsOfChildren: Bool { isLevel9 }
}
