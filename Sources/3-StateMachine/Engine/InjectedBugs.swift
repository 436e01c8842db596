/// Mistakes that the machine can be told to make, so that tests can show that they would be found. For tests only.
@_spi(Injected)
public struct EngineInjectedBugs: Sendable {
    /// Events that come while a workflow task is out get their places in the history at once.
    public var appendsDuringTasks = false
    /// A worker may end a run without having seen all of its events.
    public var closesOverUnseenEvents = false
    /// A signal that is sent again counts again.
    public var forgetsSignals = false
    /// A schedule does not count the times that it skips.
    public var forgetsSkippedTimes = false
    /// Earlier owners of a function's run may continue.
    public var ignoresEpochs = false
    /// Only the newest request about a variable is recognised when it is repeated.
    public var forgetsRequests = false
    /// A start that is sent again after its activity has ended begins another one.
    public var forgetsActivityStarts = false
    /// Signals may spoil one workflow task after the other.
    public var neverProtectsTasks = false
    /// Workers get the activities of a paused run.
    public var ignoresPauses = false
    /// An update that breaks its workflow task comes with the next one again.
    public var keepsBreakingUpdates = false
    /// A run that continues as new does not pass on its completion callbacks.
    public var forgetsCallbacks = false
    /// A run knows only the last 16 signals of the runs before it.
    public var forgetsSignalsOfEarlierRuns = false
    /// A run whose worker pins it follows its target all the same.
    public var forgetsPins = false
    /// A quota also refuses the repetition of a start that has succeeded.
    public var checksQuotaFirst = false
    /// Deleted runs still count for the stored bytes of their namespace.
    public var keepsDeletedBytes = false
    /// The old group drops what moves although the split is aborted.
    public var dropsWithoutCommit = false
    /// `split` and `end_split` take effect whichever plan they name.
    public var ignoresPlanIDs = false
    /// The old group applies commands and deadlines of a frozen namespace.
    public var actsWhileFrozen = false
    /// A message that arrives again acts again.
    public var forgetsAnswers = false
    /// The new group of a split forgets the stored answers.
    public var dropsAnswersInSplit = false
    /// A remote message is delivered locally if the group owns its receiver.
    public var deliversRemoteLocally = false
    /// The watermark ignores the messages of all shards but the home.
    public var watermarkSkipsShards = false
    /// A child's end does not wait for the answer to its start.
    public var childEndOvertakesStart = false
    /// A closed parent ignores a child whose start is answered late.
    public var missesLateChildren = false
    /// The old group of a halving keeps its whole range.
    public var keepsWholeRange = false
    /// A shard acts for the runs outside its range until it has dropped them.
    public var findsStrays = false
    /// A notice of a task never expires.
    public var keepsNotices = false
    /// Each shard takes a whole limit or quota for itself.
    public var limitsEachShard = false
    /// Drainage counts only the runs of the home.
    public var drainsAtHome = false
    /// A second reset ends the children that its run takes over later.
    package var endsAdoptedChildren = false
    /// A schedule does not wait for the reset of a run that has continued as new.
    package var forgetsContinuedActions = false
    /// An update with a start does not look for its id among the earlier runs.
    package var forgetsInterruptedUpdates = false
    /// A step that has chosen to pause fails all the same.
    package var failsPausingSteps = false
    /// An answer ends any pause of its step.
    package var answersAnyPause = false
    /// A call's marker stores its state, even if the call then fails.
    package var storesStatesAtOnce = false
    /// A reset call continues with a state that has changed since, and stores its own.
    package var ignoresStateVersions = false
    /// A new call takes a key that another call holds.
    package var sharesKeys = false
    /// A reset may go back to before a call of a saga.
    package var dropsSagaCalls = false

    public init() {}
}
