// Batch jobs and schedules.
extension Rules {
    /// A batch job keeps the runs that matched at its start, a step can depend on the newest run of its workflow, and a step waits
    /// for a limit. Before: the step failed, and the total shrank to what the job had found.
    var jobsFollowWorkflows: Bool { isLevel8 }
    /// Each time of a schedule is started, skipped, missed, dropped or waiting. Before: pauses and updates lost some.
    package var accountsForTimes: Bool { isLevel8 }
    /// The run for a time of a schedule asks for the seed of its keys. Before: its keys followed from its run id.
    package var seedsScheduledTimes: Bool { isLevel11 }
    /// A schedule waits for the reset of a run that its action has continued as. Before: the next action overlapped it.
    package var resumesContinuedActions: Bool { isLevel8 }
    /// A time with a fixed hour happens once when clocks change. Before: twice, or not at all.
    package var takesLocalTimesOnce: Bool { isLevel8 }
    /// The conflict token of a schedule changes with its remaining actions. Before: an update gave back those taken since its read.
    package var guardsRemainingActions: Bool { isLevel9 }
    /// With `buffer-all`, the times that the buffer cannot take wait as ranges. Before: they were dropped.
    package var keepsWaitingRanges: Bool { isLevel12 }
    /// A schedule whose action has the header `raftoral-latest-time` keeps the latest of its missed times. Before: the first one.
    package var keepsLatestTimes: Bool { isLevel12 }
    /// A paused schedule that a deploy has removed is paused when a deploy adds it again. Before: it was active.
    var remembersPauses: Bool { isLevel12 }
}
