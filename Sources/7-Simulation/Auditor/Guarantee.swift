/// What Raftoral promises. The auditor's rules belong to these.
package enum Guarantee: String, Sendable {
    case durable = "Durable"
    case once = "Once"
    case steps = "Steps"
    case history = "History"
    case messages = "Messages"
    case shards = "Shards"
    case progress = "Progress"
    case honestStatus = "Honest status"
    case oneCluster = "One cluster"
    case restorable = "Restorable"
    case noSurprises = "No surprises"
    case noPoison = "No poison"
    case outages = "Outages"
}

package struct Rule: Hashable, Sendable, CustomStringConvertible {
    package let guarantee: Guarantee
    private let text: String

    private init(_ guarantee: Guarantee, _ text: String) { (self.guarantee, self.text) = (guarantee, text) }

    package var description: String { "\(guarantee.rawValue), \(text)" }

    package static let acknowledgedActs = Rule(.durable, "an acknowledged call has acted")
    package static let runsStay = Rule(.durable, "only a deletion removes a run")
    package static let resetsKeepSignals = Rule(.durable, "a reset keeps the signals of its base")
    package static let readsAreCurrent = Rule(.durable, "a query sees what was acknowledged before it")
    package static let actsOnce = Rule(.once, "a call acts once")
    package static let updatesActOnce = Rule(.once, "an update that is sent again acts in one run")
    package static let updatesOutlastSplits = Rule(
        .once, "an update that the server sends back acts before or after continue-as-new")
    package static let idsOutlastRuns = Rule(.once, "the chosen id of a signal or an update stands for one request")
    package static let idsStartOnce = Rule(.once, "the id of a function or a call stands for one start")
    package static let seedsOutlastRestores = Rule(.once, "a namespace keeps the seed of its keys")
    package static let operationsKeepIDs = Rule(.once, "the attempts of an operation have one request id")
    package static let operationsActOnce = Rule(.once, "an operation starts one handler, and its result arrives once")
    package static let firstCompletionCounts = Rule(.once, "the first completion over HTTP ends an operation")
    package static let movesLoseNothing = Rule(
        .once, "a moved run loses nothing, repeats nothing, and rests while it is held")
    package static let refusedNeverActs = Rule(.once, "a refused call never acts")
    package static let oneOpenRun = Rule(.once, "a workflow id has one open run")
    package static let attemptsRunOnce = Rule(.steps, "an attempt runs once")
    package static let repeatsHaveConsent = Rule(.steps, "a single attempt runs again only with consent")
    package static let recordedStepsRest = Rule(.steps, "a recorded step never runs again")
    package static let repairsKeepKeys = Rule(.steps, "a repaired step keeps its run id")
    package static let swiftRepairsKeepSteps = Rule(
        .steps, "the repair of a Swift run keeps the steps before the failed one, and its key")
    package static let decisionsFollowHistory = Rule(.history, "a worker decides by the stored history")
    package static let restoresEvictRuns = Rule(
        .history, "after a restore, a worker evicts a run before it gets a task of it")
    package static let commandsAreRecorded = Rule(.history, "the history has the commands of each task")
    package static let resultsAreTrue = Rule(.history, "a result reaches the step or the caller that has asked for it")
    package static let listsFollowHistory = Rule(.history, "a list agrees with the history")
    package static let fieldsAreKept = Rule(.history, "the fields of a request reappear in its event and its task")
    package static let readsAreExact = Rule(.history, "descriptions and pages agree with the history")
    package static let listsFollowFilter = Rule(.history, "a list or a count has the runs of its filter")
    package static let pinsHold = Rule(.history, "a pinned run stays on its version")
    package static let revisionsAreUnique = Rule(.history, "a revision names one value")
    package static let messagesArriveOnce = Rule(.messages, "a message arrives once")
    package static let messagesKeepOrder = Rule(.messages, "the messages of a workflow id keep their order")
    package static let resetsKeepChildren = Rule(.messages, "a reset keeps each child")
    package static let orphansRest = Rule(.messages, "a child whose start is not recorded does no work")
    package static let sameAsOneGroup = Rule(.shards, "shards give the outcome of one group")
    package static let stallsAreQuiet = Rule(.progress, "a stalled function keeps no worker busy")
    package static let workContinues = Rule(.progress, "work continues while its groups are up")
    package static let pollsGetTasks = Rule(.progress, "a shard that accepts a start hands out its task")
    package static let nothingIsLate = Rule(.progress, "without faults, nothing is late")
    package static let runsEndUnderSignals = Rule(.progress, "a run ends under steady signals")
    package static let pollsAreAnswered = Rule(.progress, "a poll is answered by its deadline or its worker's shutdown")
    package static let rightDecisionsAreTaken = Rule(.progress, "decisions on the right history are taken")
    package static let repetitionsGetTasks = Rule(.progress, "a repeated result gets the same tasks")
    package static let nodesServe = Rule(.progress, "a connected node serves")
    package static let waitsEnd = Rule(.progress, "a wait ends, or is reported as stuck")
    package static let awaitedChildrenLive = Rule(.progress, "an awaited child is open, or the wait is reported")
    package static let statusShowsStalls = Rule(.honestStatus, "what stops work shows in the status")
    package static let drainageIsExact = Rule(.honestStatus, "a version is drained when its last pinned run has ended")
    package static let noNeedlessRecovery = Rule(.honestStatus, "a working cluster is not advised to recover")
    package static let replacedClusterRests = Rule(.oneCluster, "a replaced cluster does not serve")
    package static let archiveRestores = Rule(.restorable, "the archive restores to the time that the status names")
    package static let endsHaveCauses = Rule(.noSurprises, "a termination has a cause")
    package static let timeoutsCompensate = Rule(.steps, "a function that times out compensates, or is stuck")
    package static let blockedRunsEnd = Rule(.steps, "a cancellation ends a blocked function unless a step has begun")
    package static let fullFunctionsStall = Rule(.steps, "a full history refuses signals, and ends no function")
    package static let childrenKeepDelays = Rule(.noSurprises, "a child begins after its delay, and is only cancelled")
    package static let refusalsHaveCauses = Rule(
        .noSurprises, "a namespace refuses starts only if somebody has asked for that")
    package static let failuresHaveCauses = Rule(.noSurprises, "a message fails only for the state of its receiver")
    package static let timesAreKept = Rule(.noSurprises, "no timer or timeout fires early")
    package static let successorsInherit = Rule(.noSurprises, "the next run of a chain inherits its options")
    package static let idsFollowPolicy = Rule(.noSurprises, "a start follows the policies of its workflow id")
    package static let resetsFollowOptions = Rule(.noSurprises, "a reset keeps and reapplies what it was asked to")
    package static let responsesFollowState = Rule(.noSurprises, "a response follows from its request and its run")
    package static let retriesFollowPolicy = Rule(.noSurprises, "retries and cron runs follow their options")
    package static let jobsActOnTheirRuns = Rule(.noSurprises, "a batch job acts on the runs of its filter")
    package static let callOffsHold = Rule(.noSurprises, "what was called off runs again only with consent")
    package static let limitsHold = Rule(.noSurprises, "a limit holds")
    package static let pausesHold = Rule(.noSurprises, "what is paused or held gets no tasks")
    package static let schedulesKeepTimes = Rule(.noSurprises, "a schedule acts once at each of its times")
    package static let queuesFollowSettings = Rule(.noSurprises, "a queue keeps its priorities, weights and rates")
    package static let retentionHolds = Rule(.noSurprises, "an ended run stays for its retention, and until its export")
    package static let standaloneRunsObey = Rule(.noSurprises, "a standalone activity or operation ends once, as asked")
    package static let tasksFollowRouting = Rule(.noSurprises, "tasks go to the version that the deployment names")
    package static let variablesAreLinearizable = Rule(.durable, "one order of the calls explains a variable")
    package static let featuresFollowManual = Rule(.noSurprises, "in a healthy cluster, a feature acts as documented")
    package static let controlsActOnAll = Rule(.noSurprises, "a control acts on all its activities")
    package static let schedulesKeepPolicy = Rule(.noSurprises, "a schedule keeps its overlap policy")
    package static let outagesPause = Rule(.outages, "only an answer or a final failure fails a step that pauses")
    package static let leasesAreRenewed = Rule(.outages, "a worker keeps its leases unless a majority fails")
    package static let absenceEndsNoLease = Rule(.outages, "the cluster's own absence ends no lease")
    package static let lateResultsAnswer = Rule(.outages, "a late result answers the pause of its attempt")
    package static let stopsFailNoPolls = Rule(.outages, "an orderly stop fails no long poll")
    package static let leadersAreElected = Rule(.progress, "a majority that can write elects a leader")
    package static let timeFollowsClocks = Rule(
        .honestStatus, "a cluster catches up with its clocks, or is reported as ahead")
    package static let readersSeeOneHistory = Rule(
        .history, "a reader gets the stored events, or an error after a rewind")
    package static let streamsFollowResults = Rule(.history, "a stream ends with the values of the recorded attempt")
    package static let formatsAreKept = Rule(.history, "only a worker that reads a run's format gets its tasks")
    package static let parentsFindChildren = Rule(.messages, "a parent never collides with its own child")
    package static let archiveKeepsItsSpan = Rule(.restorable, "the archive prunes only what is old")
    package static let updatesFailAlone = Rule(.noPoison, "an update that breaks its task fails alone")
    package static let callsAreAnswered = Rule(.noPoison, "a call gets an answer that the API documents")
    package static let callsReadPredecessors = Rule(.durable, "a call of an object has read its predecessor's state")
    package static let objectsAreLinearizable = Rule(.durable, "a read of an object has its last stored state")
    package static let deletionsEndDelayedCalls = Rule(.durable, "the deletion of an object ends its delayed calls")
    package static let oneCallHoldsKey = Rule(.once, "one call at a time holds the key of an object")
    package static let failedCallsStoreNothing = Rule(.history, "only a completed call changes an object")
    package static let callsKeepOrder = Rule(.messages, "the calls of an object keep their order")
    package static let compensationsAreFinal = Rule(.once, "no reset goes back to before a call of a saga")
    package static let keysAreFreed = Rule(.progress, "the calls of objects end, free their keys and expire")
    package static let callsFailForCauses = Rule(.noSurprises, "a call of an object fails only for a cause")
}

/// A rule that did not hold.
package struct Finding: Sendable {
    package let rule: Rule
    package let workflowID: String?
    package let detail: String
}
