/// Mistakes that a node can be told to make, so that tests can show that they would be found. For tests only: the
/// interface is hidden behind `@_spi(Injected)`, and nothing else sets it.
@_spi(Injected)
public struct NodeInjectedBugs: OptionSet, Sendable, Hashable {
    public let rawValue: UInt128

    public init(rawValue: UInt128) { self.rawValue = rawValue }

    #if WITHOUT_INJECTED_BUGS
    @inlinable public func contains(_: Self) -> Bool { false }
    #endif

    /// A callback to a URL counts as delivered when no response has come.
    public static let dropsUnansweredCallbacks = NodeInjectedBugs(rawValue: 1 << 56)
    /// Reads are answered from whatever this node knows.
    public static let readsWithoutBarrier = NodeInjectedBugs(rawValue: 1 << 0)
    /// What the log says of term and vote is not believed after a restart.
    public static let forgetsHardState = NodeInjectedBugs(rawValue: 1 << 1)
    /// The id of a removed node is given to the next one.
    public static let reusesNodeIDs = NodeInjectedBugs(rawValue: 1 << 2)
    /// Commands are applied with the clock of the node that applies them.
    public static let readsClockInApply = NodeInjectedBugs(rawValue: 1 << 3)
    /// Responses that have to wait for the disk leave at once.
    public static let respondsBeforeWritten = NodeInjectedBugs(rawValue: 1 << 4)
    /// A snapshot that a leader sent is acknowledged, and the state stays as it was.
    public static let skipsRestoringSnapshots = NodeInjectedBugs(rawValue: 1 << 5)
    /// A run's earlier owners may record steps.
    public static let ignoresEpochs = NodeInjectedBugs(rawValue: 1 << 6)
    /// A proposal that was sent twice is applied twice.
    public static let appliesRepetitions = NodeInjectedBugs(rawValue: 1 << 7)
    /// A request id is forgotten with the next one.
    public static let forgetsRequests = NodeInjectedBugs(rawValue: 1 << 8)
    /// A group's time is the time of day of whoever leads it.
    public static let followsWallClock = NodeInjectedBugs(rawValue: 1 << 9)
    /// Two instances of one node may take part at the same time, and earlier ones again.
    public static let admitsAnyInstance = NodeInjectedBugs(rawValue: 1 << 10)
    /// An instance takes part though its log ends before what the node has acknowledged.
    public static let admitsShortLogs = NodeInjectedBugs(rawValue: 1 << 11)
    /// Events that come while a workflow task is out get their places in the history at once.
    public static let appendsDuringTasks = NodeInjectedBugs(rawValue: 1 << 12)
    /// A worker may end a run without having seen all of its events.
    public static let closesOverUnseenEvents = NodeInjectedBugs(rawValue: 1 << 13)
    /// A task that was handed to a poll whose worker is gone stays with it.
    public static let keepsTasksOfDeadPolls = NodeInjectedBugs(rawValue: 1 << 14)
    /// A signal that is sent again counts again.
    public static let forgetsSignals = NodeInjectedBugs(rawValue: 1 << 15)
    /// Signals may spoil one workflow task after the other.
    public static let neverProtectsTasks = NodeInjectedBugs(rawValue: 1 << 16)
    /// Workers get the activities of a paused run.
    public static let ignoresPauses = NodeInjectedBugs(rawValue: 1 << 31)
    /// An update that breaks its workflow task comes with the next one again.
    public static let keepsBreakingUpdates = NodeInjectedBugs(rawValue: 1 << 17)
    /// A run knows only the last 16 signals of the runs before it.
    public static let forgetsSignalsOfEarlierRuns = NodeInjectedBugs(rawValue: 1 << 18)
    /// A start that is sent again after its activity has ended begins another one.
    public static let forgetsActivityStarts = NodeInjectedBugs(rawValue: 1 << 29)
    /// Each attempt of a Nexus operation has another request id.
    public static let changesRequestIDs = NodeInjectedBugs(rawValue: 1 << 48)
    /// A run that continues as new does not pass on its completion callbacks.
    public static let forgetsCallbacks = NodeInjectedBugs(rawValue: 1 << 49)
    /// The leader takes a failed upload to cold storage for a successful one.
    public static let ignoresFailedExports = NodeInjectedBugs(rawValue: 1 << 34)
    /// A query waits for a moment without any workflow task.
    public static let queriesWaitForIdleness = NodeInjectedBugs(rawValue: 1 << 19)
    /// A poll whose task has ended before it was sent is neither answered nor queued again.
    public static let forgetsPolls = NodeInjectedBugs(rawValue: 1 << 20)
    /// A task stays in the queue of one worker as long as that worker polls now and then.
    public static let ignoresStickyTimeouts = NodeInjectedBugs(rawValue: 1 << 21)
    /// A run whose worker pins it follows its target all the same.
    public static let forgetsPins = NodeInjectedBugs(rawValue: 1 << 30)
    /// Tasks that have ended stay in their queues, and use up their rates.
    public static let keepsDeadTasks = NodeInjectedBugs(rawValue: 1 << 22)
    /// A quota also refuses the repetition of a start that has succeeded.
    public static let checksQuotaFirst = NodeInjectedBugs(rawValue: 1 << 52)
    /// Deleted runs still count for the stored bytes of their namespace.
    public static let keepsDeletedBytes = NodeInjectedBugs(rawValue: 1 << 53)
    /// A schedule does not count the times that it skips.
    public static let forgetsSkippedTimes = NodeInjectedBugs(rawValue: 1 << 23)
    /// A full disk also refuses the commands that would free space.
    public static let neverUsesReserve = NodeInjectedBugs(rawValue: 1 << 24)
    /// An empty node founds a cluster as soon as its peers have answered as empty.
    public static let foundsWithoutPromises = NodeInjectedBugs(rawValue: 1 << 36)
    /// A founder's promise ends with its process.
    public static let forgetsPromise = NodeInjectedBugs(rawValue: 1 << 37)
    /// A founder promises a roster that shares no majority with its earlier ones.
    public static let promisesAnyRoster = NodeInjectedBugs(rawValue: 1 << 38)
    /// A founder enters a cluster on the word of a node that its later rosters lack.
    public static let followsAnyFounder = NodeInjectedBugs(rawValue: 1 << 39)
    /// A founder keeps waiting for one that has lost its disk.
    public static let keepsFirstPromise = NodeInjectedBugs(rawValue: 1 << 40)
    /// The empty nodes that answer found a cluster, however few they are.
    public static let foundsWithAnyPeers = NodeInjectedBugs(rawValue: 1 << 41)
    /// A node that returns with an empty disk votes beside its former self.
    public static let promotesBesideFormer = NodeInjectedBugs(rawValue: 1 << 42)
    /// `--non-voter` has no effect.
    public static let promotesNonVoters = NodeInjectedBugs(rawValue: 1 << 43)
    /// A first node ignores that members of a cluster call it.
    public static let ignoresCallingMembers = NodeInjectedBugs(rawValue: 1 << 44)
    /// A second cluster that was stopped serves again after a restart.
    public static let forgetsClaim = NodeInjectedBugs(rawValue: 1 << 45)
    /// A node accepts the streams that are meant for the former holder of its address.
    public static let takesStreamsOfFormer = NodeInjectedBugs(rawValue: 1 << 46)
    /// A lease counts from when the node hears that any entry is archived, however old that is (`NO_OWN_CLOCK`).
    public static let leasesByArchivedIndex = NodeInjectedBugs(rawValue: 1 << 57)
    /// Answers and tasks leave without a lease (`NO_ACK_CHECK`).
    public static let answersWithoutLease = NodeInjectedBugs(rawValue: 1 << 58)
    /// Steps and outgoing calls begin without a lease (`NO_STEP_CHECK`).
    public static let attemptsWithoutLease = NodeInjectedBugs(rawValue: 1 << 59)
    /// A node that has lost its lease proposes no renewal (`NO_RENEW_ALWAYS`).
    public static let renewsOnlyWithLease = NodeInjectedBugs(rawValue: 1 << 60)
    /// Renewals are further apart than the bound (`NO_RENEW_EARLY`).
    public static let renewsLate = NodeInjectedBugs(rawValue: 1 << 61)
    /// A planned switch stops only the node that was asked, until it restarts (`NO_STOP_ENTRY`).
    public static let stopsOnlyOneNode = NodeInjectedBugs(rawValue: 1 << 62)
    /// The old group drops what moves although the split is aborted (`NO_DROP_AFTER_COMMIT`).
    public static let dropsWithoutCommit = NodeInjectedBugs(rawValue: 1 << 25)
    /// A new node founds its group from a state that is later than the split (`NO_IMAGE_CHECK`).
    public static let foundsFromLateState = NodeInjectedBugs(rawValue: 1 << 26)
    /// `split` and `end_split` take effect whichever plan they name (`NO_PLAN_ID`).
    public static let ignoresPlanIDs = NodeInjectedBugs(rawValue: 1 << 27)
    /// Only the leader that proposed `split` ends it after an abort (`NO_RECONCILE`).
    public static let endsOnlyOwnAborts = NodeInjectedBugs(rawValue: 1 << 28)
    /// A founder asks for the commit before its group has committed an entry (`NO_MAJORITY_COPY`).
    public static let commitsWithOneCopy = NodeInjectedBugs(rawValue: 1 << 32)
    /// A new group's leader ends the split before group 0 has decided it (`NO_SERVE_AFTER_COMMIT`).
    public static let servesBeforeCommit = NodeInjectedBugs(rawValue: 1 << 33)
    /// The old group applies commands and deadlines of a frozen namespace (`NO_FREEZE`).
    public static let actsWhileFrozen = NodeInjectedBugs(rawValue: 1 << 35)
    /// A read does not check after its read index that the group still owns the namespace (`NO_READ_CHECK`).
    public static let readsMovedRuns = NodeInjectedBugs(rawValue: 1 << 47)
    /// The old leader waits forever for a new group that cannot form (`NO_TIMEOUT`).
    public static let neverAbortsSplits = NodeInjectedBugs(rawValue: 1 << 50)
    /// A group acts on another group's request before it has reached its time (`NO_RECEIVE_STAMP`).
    public static let skipsTimeOfRequests = NodeInjectedBugs(rawValue: 1 << 51)
    /// A group acts on another group's answer before it has reached its time (`NO_ANSWER_STAMP`).
    public static let skipsTimeOfAnswers = NodeInjectedBugs(rawValue: 1 << 54)
    /// A completion for another group counts as delivered when no answer has come (`NO_RETRY_MOVED`).
    public static let dropsUnansweredCompletions = NodeInjectedBugs(rawValue: 1 << 55)
    /// A message that arrives again acts again (`NO_STORED_ANSWER`).
    public static let forgetsAnswers = NodeInjectedBugs(rawValue: 1 << 64)
    /// The new group of a split forgets the stored answers (`NO_INHERITED_ANSWERS`).
    public static let dropsAnswersInSplit = NodeInjectedBugs(rawValue: 1 << 65)
    /// A remote message is delivered locally if the group owns its receiver (`NO_STAYS_REMOTE`).
    public static let deliversRemoteLocally = NodeInjectedBugs(rawValue: 1 << 66)
    /// The watermark ignores the messages of all shards but the home (`NO_PLANNED_REPORT`).
    public static let watermarkSkipsShards = NodeInjectedBugs(rawValue: 1 << 67)
    /// A child's end does not wait for the answer to its start (`NO_CHILD_END_WAITS`).
    public static let childEndOvertakesStart = NodeInjectedBugs(rawValue: 1 << 68)
    /// A closed parent ignores a child whose start is answered late (`NO_LATE_CLOSE_POLICY`).
    public static let missesLateChildren = NodeInjectedBugs(rawValue: 1 << 69)
    /// The old group of a halving keeps its whole range.
    public static let keepsWholeRange = NodeInjectedBugs(rawValue: 1 << 70)
    /// A shard acts for the runs outside its range until it has dropped them.
    public static let findsStrays = NodeInjectedBugs(rawValue: 1 << 71)
    /// A notice of a task never expires.
    public static let keepsNotices = NodeInjectedBugs(rawValue: 1 << 72)
    /// Each shard takes a whole limit or quota for itself.
    public static let limitsEachShard = NodeInjectedBugs(rawValue: 1 << 73)
    /// Drainage counts only the runs of the home.
    public static let drainsAtHome = NodeInjectedBugs(rawValue: 1 << 74)
    /// A second reset ends the children that its run takes over later.
    package static let endsAdoptedChildren = NodeInjectedBugs(rawValue: 1 << 75)
    /// Only `UpdateWorkflowExecution` looks for an update that a split has interrupted.
    package static let forgetsInterruptedUpdates = NodeInjectedBugs(rawValue: 1 << 76)
    /// A schedule does not wait for the reset of a run that has continued as new.
    package static let forgetsContinuedActions = NodeInjectedBugs(rawValue: 1 << 77)
    /// Nobody repeats an admission whose proposal has failed.
    package static let forgetsFailedAdmissions = NodeInjectedBugs(rawValue: 1 << 78)
    /// An undelivered task does not follow a namespace that has moved whole.
    package static let keepsTasksOfMovedRuns = NodeInjectedBugs(rawValue: 1 << 79)
    /// A Swift run is parked over an event that its code has not seen.
    package static let parksOverEvents = NodeInjectedBugs(rawValue: 1 << 80)
    /// A node dials the members only at their recorded addresses, and at those of their streams.
    package static let searchesNoMembers = NodeInjectedBugs(rawValue: 1 << 81)
    /// A member does not say where the others are.
    package static let listsNoContacts = NodeInjectedBugs(rawValue: 1 << 82)
    /// A starting node shakes hands only at the addresses that its directory has.
    package static let shakesHandsAtOldAddresses = NodeInjectedBugs(rawValue: 1 << 83)
    /// A restart forgets which entries of `--peers` have led to members.
    package static let forgetsMetPeers = NodeInjectedBugs(rawValue: 1 << 84)
    /// A node without the membership does not say where its callers are.
    package static let listsOnlyKnownMembers = NodeInjectedBugs(rawValue: 1 << 85)
    /// A step that has chosen to pause fails all the same.
    package static let failsPausingSteps = NodeInjectedBugs(rawValue: 1 << 86)
    /// An answer ends any pause of its step.
    package static let answersAnyPause = NodeInjectedBugs(rawValue: 1 << 87)
    /// The decisions that come with a result are stored, whichever event they assume to be the last.
    package static let ignoresAssumedEvents = NodeInjectedBugs(rawValue: 1 << 88)
    /// A repeated `FinishStep` is refused, like any report about an attempt that is over.
    package static let forgetsFinishedSteps = NodeInjectedBugs(rawValue: 1 << 89)
    /// A call's marker stores its state, even if the call then fails.
    package static let storesStatesAtOnce = NodeInjectedBugs(rawValue: 1 << 90)
    /// A reset call continues with a state that has changed since, and stores its own.
    package static let ignoresStateVersions = NodeInjectedBugs(rawValue: 1 << 91)
    /// A new call takes a key that another call holds.
    package static let sharesKeys = NodeInjectedBugs(rawValue: 1 << 92)
    /// A reset may go back to before a call of a saga.
    package static let dropsSagaCalls = NodeInjectedBugs(rawValue: 1 << 93)
}
