// Level 8: runs, their tasks and their activities behave as on Temporal's server.
extension Rules {
    // MARK: - Activities

    /// The execution timeout of a workflow bounds its activities. Before: only the run timeout did.
    var boundsActivitiesByChain: Bool { isLevel8 }
    /// Without a workflow, a pause adds no attempt, and a reset overrules any failure.
    var countsStandaloneAttempts: Bool { isLevel8 }
    /// An activity knows the recent commands of operators. Before: only the last one, and only without a workflow.
    var remembersControls: Bool { isLevel8 }
    /// An attempt that returns undelivered to a paused activity leaves its queue. Before: it could time out during the pause.
    var pausesReturnedAttempts: Bool { isLevel8 }
    /// An update mask may name the parts of a priority, and the error types of a retry policy.
    var takesAllOptionPaths: Bool { isLevel8 }
    /// The message of a schedule-to-close timeout in a workflow does not depend on when the attempt began.
    var wordsCloseTimeoutsAlike: Bool { isLevel8 }
    /// The wait before a retry takes a bounded time to compute, because an imported activity may have any attempt.
    var boundsBackoffSteps: Bool { isLevel8 }

    // MARK: - Workflow tasks and updates

    /// A worker that asks for more time keeps its updates. Before: they were rejected.
    var extendsTasks: Bool { isLevel8 }
    /// The answers to updates are checked in the order in which they are applied.
    var ordersUpdateAnswers: Bool { isLevel8 }
    /// A start whose update is refused has no effect. Before: the run began, or ended another one.
    var checksUpdateBeforeStart: Bool { isLevel8 }
    /// A repeated task that is out when its run is ended leaves no events.
    var dropsRepeatedTasks: Bool { isLevel8 }

    // MARK: - Chains

    /// Runs that continue as new begin a second apart, whatever their own delays are.
    var brakesEveryContinuation: Bool { isLevel8 }
    /// A new chain gets the corrections that could change the course of a running one: continue-as-new keeps no retry
    /// policy, and a workflow task cannot be extended without end.
    var correctsNewChains: Bool { isLevel8 }

    // MARK: - Versions

    /// A child inherits a one-time override that its parent has not used yet.
    var inheritsOneTimeOverrides: Bool { isLevel8 }
    /// A version is draining while it executes any task. Before: activities did not count.
    var countsBusyVersions: Bool { isLevel8 }

    // MARK: - What readers see

    /// Search attributes lose the server's own names and null values, and the predefined ones get their types.
    var cleansSearchAttributes: Bool { isLevel8 }
    /// Events and the state have the ids of namespaces, the reasons of suggestions and terminations, counts of external
    /// payloads, and what workers say of themselves. A link stands in an event once.
    package var fillsAllFields: Bool { isLevel8 }
    /// A task queue keeps the reason for which its last limit was lifted.
    var keepsLiftedLimits: Bool { isLevel8 }
}
