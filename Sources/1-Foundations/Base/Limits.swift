/// Every limit of the program, with its unit in its name. Each group of limits is a struct with the defaults,
/// handed to what it limits; `validate` checks the relations between them.
public struct Limits: Sendable {
    public var raft = RaftLimits()
    public var log = LogLimits()
    public var state = StateLimits()
    public var wire = WireLimits()
    public var node = NodeLimits()
    public var workflow = WorkflowLimits()
    public var reactor = ReactorLimits()
    public var client = ClientLimits()
    public var admin = AdminLimits()
    public var telemetry = TelemetryLimits()

    public init() {}

    /// The memory that the defaults are made for.
    public static let memoryByteCountDefault = 1 << 30
    /// The least memory that limits can be fitted to.
    public static let memoryByteCountMin = 256 << 20

    /// One command or answer of Temporal's API. Either can hold the largest request, and what a node adds to it.
    package var largeMessageByteCountMax: Int { 2 * wire.messageByteCountMax }

    /// Of calls between nodes, whose messages carry such a command or answer.
    package var peerWire: WireLimits {
        var limits = wire
        limits.messageByteCountMax = largeMessageByteCountMax + (64 << 10)
        return limits
    }
}

/// Raft timing and flow. Ticks are `tickMilliseconds` long.
public struct RaftLimits: Sendable {
    /// The length of a tick, the unit of Raft's timeouts.
    public var tickMilliseconds: UInt64 = 50
    /// The time between two heartbeats of a leader.
    public var heartbeatTicks = 2
    /// Elections begin after this many silent ticks, up to twice as many, drawn anew each time.
    public var electionTicks = 12
    /// The entries of one append message. A larger entry travels alone.
    public var messageByteCountMax: UInt64 = 1 << 20
    /// Append messages that one follower has not acknowledged.
    public var inflightMessageCountMax = 256
    /// Data of the entries on their way to one follower. All groups' together fit into the queue of its connection, twice:
    /// what the queue drops is read from the log and encoded for nothing.
    public var inflightByteCountMax: UInt64 = 8 << 20
    /// Committed entries that are applied in one go.
    public var committedByteCountPerReadyMax: UInt64 = 256 << 10
    /// Entries that a leader has appended and not yet applied. It drops further proposals.
    public var uncommittedByteCountMax: UInt64 = 64 << 20

    public init() {}
}

public struct LogLimits: Sendable {
    /// The size of one file of the log.
    public var segmentByteCount: UInt64 = 64 << 20
    /// One record: an entry with its data.
    public var recordByteCountMax: UInt64 = 16 << 20
    /// A batch is written in one piece; what is more waits for the next.
    public var batchByteCountMax: UInt64 = 8 << 20
    /// One snapshot that a `ClusterTransport` receives.
    public var snapshotByteCountMax: UInt64 = 1 << 30
    /// With more segments than this, a group whose entries keep the oldest one is compacted, however few they are.
    public var segmentCountMax = 8
    /// Disk space of segments that stay for members that catch up, though no group needs them any more. It is never more
    /// than what is free besides. A node that was killed reads them all when it starts.
    public var retainedByteCountMax: UInt64 = 256 << 30
    /// Segments are allocated ahead of time in pieces of this size. A quarter of it is written as zeros ahead of small batches.
    public var fillByteCount: UInt64 = 1 << 20
    /// Space that is kept for accepted entries and for votes once the disk is full. Commands are refused before it is used up.
    public var reserveByteCount: UInt64 = 1 << 20

    public init() {}
}

public struct StateLimits: Sendable {
    /// Pages of one group's state store that are kept in memory for writing. A list keeps 1/8 of this, and a short read 1/64.
    public var cacheByteCount = 64 << 20
    /// Lists and counts that run at the same time. Further ones wait, except one of a namespace that has none running.
    public var scanCountMax = 2
    /// Short reads that run at the same time, such as those of runs that are not in memory. Each takes a worker thread.
    public var fetchCountMax = 8
    /// The journal cannot be emptied while a list runs. Beyond this size, new lists wait until it has been.
    public var journalByteCountMax = 64 << 20

    public init() {}
}

public struct NodeLimits: Sendable {
    /// One piece of a backup that a client reads.
    public var backupPieceByteCount = 1 << 20
    /// The highest rate at which a node sends a backup. It sends more slowly while that delays workflows.
    public var backupBytesPerSecondMax: UInt64 = 16 << 30
    /// A backup that nobody reads from for this long is dropped. A node has one at a time.
    public var backupIdleMilliseconds: UInt64 = 60_000
    /// The size of the pieces in which state stores are copied, for followers and for backups.
    public var imagePieceByteCount = 1 << 20
    /// The highest rate at which a node reads its state store for a copy. It reads more slowly while that delays workflows.
    public var imageBytesPerSecondMax: UInt64 = 16 << 30
    /// An image of another node's state store that is larger is not taken. Nor is one that exceeds the free disk space.
    public var imageByteCountMax: UInt64 = 16 << 40
    /// An image without a reader is deleted after this time. A follower that fetches nothing for this long is offered one again.
    public var imageIdleMilliseconds: UInt64 = 30_000
    /// Pieces of one image that are read, or wait for their turn, at the same time.
    public var imageReaderCountMax = 64
    /// Entries after an image that stay in memory for nodes that fetch it.
    public var imageHeldEntryCountMax: UInt64 = 500_000
    /// The data of these entries.
    public var imageHeldByteCountMax: UInt64 = 64 << 20
    /// The time for a call that fetches a piece of an image.
    public var imagePieceTimeoutMilliseconds: UInt64 = 10_000
    /// The pause after such a call has failed, or after an image could not be made.
    public var imageRetryMilliseconds: UInt64 = 500
    /// Commands of this node that are proposed and not yet applied.
    public var pendingProposalCountMax = 65_536
    /// The size of these commands together.
    public var pendingProposalByteCountMax = 128 << 20
    /// One command of Raftoral's own API. See also `Limits.largeMessageByteCountMax`.
    public var commandByteCountMax = 3 << 20
    /// The history that a reset reads from disk goes into the log in pieces of this size.
    public var resetPieceByteCount = 1 << 20
    /// Reads that wait for the leader. As many may wait for the disk, to find runs that have left memory.
    public var pendingReadCountMax = 65_536
    /// From the proposal to its application; after this the caller learns that the outcome is unknown.
    public var proposalTimeoutMilliseconds: UInt64 = 10_000
    /// Voters of a group. Further members stay learners.
    public var voterCountMax = 5
    /// Silence after which the leader hands the runs of a node to others.
    public var ownerFailureMilliseconds: UInt64 = 2_000
    /// How long a node whose loop is blocked by a step keeps its runs, by reporting that it is alive.
    public var blockedOwnerMilliseconds: UInt64 = 60_000
    /// A Swift run that has blocked the loop for this long when its node ends is not executed again, until an operator resumes it.
    public var blockingRunMilliseconds: UInt64 = 3_000
    /// Each time a run loses its owner in the same step, the leader waits this many times longer: the step may be the cause.
    public var repeatedOwnerFailureFactor: UInt64 = 15
    /// The longest wait that `repeatedOwnerFailureFactor` leads to.
    public var repeatedOwnerFailureMillisecondsMax: UInt64 = 60_000
    /// Bytes of entries that one group applies in one turn. The turn ends with the piece
    /// (`committedByteCountPerReadyMax`) that reaches this, so a long backlog leaves time for heartbeats and answers.
    public var appliedByteCountPerTurnMax: UInt64 = 1 << 20
    /// The same as a number of entries.
    public var appliedEntryCountPerTurnMax: UInt64 = 2_048
    /// Applied entries after which the state store is updated.
    public var storeEntryCount: UInt64 = 20_000
    /// The same in bytes of entries.
    public var storeByteCount: UInt64 = 16 << 20
    /// As `storeEntryCount`, for entries found at a start. So a node that is killed repeatedly still advances.
    public var replayedStoreEntryCount: UInt64 = 2_000
    /// As `storeEntryCount`, once no entry has come for two heartbeats.
    public var idleStoreEntryCount: UInt64 = 500
    /// Applied entries that the state store lacks. Beyond this, commands and the leader's entries wait for the store.
    public var unstoredEntryCountMax: UInt64 = 200_000
    /// The same in bytes of entries. As many may wait to be applied.
    public var unstoredByteCountMax: UInt64 = 128 << 20
    /// Entries that stay in the log behind the state store, for followers that are a little behind.
    public var keptEntryCount: UInt64 = 10_000
    /// The bytes of the entries that `keptEntryCount` keeps. The log is held in memory, too.
    public var keptByteCount: UInt64 = 64 << 20
    /// A proposal that nothing was heard of for this long is proposed again.
    public var proposalRetryMilliseconds: UInt64 = 3_000
    /// A read that the leader has not confirmed for this long is sent again.
    public var readRetryMilliseconds: UInt64 = 500
    /// A node is not ready once it has been unable to catch up with a leader, or to end a write, for this long.
    public var stalledMilliseconds: UInt64 = 5_000
    /// Between the reads by which a ready node checks that it keeps up.
    public var readinessProbeMilliseconds: UInt64 = 1_000
    /// A node that has not been ready for this long sends its clients away.
    public var unreadyGraceMilliseconds: UInt64 = 5_000
    /// Calls that wait for the end of a run.
    public var pendingResultCountMax = 65_536
    /// Polls of workers that wait on this node for tasks.
    public var pollCountMax = 65_536
    /// A poll without a task gets an empty answer after this time.
    public var pollMilliseconds: UInt64 = 60_000
    /// A worker whose own queue was not polled for this long has lost the runs in its cache.
    public var stickyQueueMilliseconds: UInt64 = 10_000
    /// A task leaves such a queue after this time, unless the worker has asked for another one.
    public var stickyTaskMilliseconds: UInt64 = 5_000
    /// Arguments of all queries that wait for workers.
    public var pendingQueryByteCountMax = 64 << 20
    /// Queries to one run that wait for a worker.
    public var pendingQueryCountPerRunMax = 1_024
    /// Workers whose last heartbeat the leader keeps, for lists of workers.
    public var listedWorkerCountMax = 5_000
    /// One heartbeat of a worker.
    public var workerHeartbeatByteCountMax = 8 << 10
    /// A worker is listed for this long after its last heartbeat.
    public var listedWorkerMilliseconds: UInt64 = 300_000
    /// Raft messages that wait for one peer's connection beyond which new ones are dropped (Raft sends them again).
    public var peerQueueByteCountMax = 32 << 20
    /// Streams of peers, beyond which only members get one.
    public var peerStreamCountMax = 1024
    /// Snapshots travel between nodes in parts of this size.
    public var snapshotPartByteCount = 1 << 20
    /// A learner may become a voter when it lacks at most this many entries of the leader.
    public var caughtUpEntryCount: UInt64 = 1_000
    /// The same in bytes of entries. Both must hold.
    public var caughtUpByteCount: UInt64 = 16 << 20
    /// A member that catches up and acknowledges nothing for this long gets the same entries again.
    public var catchUpRetryMilliseconds: UInt64 = 1_000
    /// A silent reset of the leader's connection leads to an election after at most this time.
    public var suspicionMilliseconds: UInt64 = 100
    /// The time between two comparisons of the actual membership and ownership with the desired ones.
    public var reconcileMilliseconds: UInt64 = 200
    /// How often a node whose disk is full looks for space.
    public var fullDiskRetryMilliseconds: UInt64 = 500
    /// A write that takes this long makes a disk slow: its node leads no group that another one can lead.
    public var slowWriteMilliseconds: UInt64 = 1_000
    /// For how long after its last slow write a disk counts as slow.
    public var slowDiskMemoryMilliseconds: UInt64 = 10_000
    /// Before a voter is removed, the others count as alive if they were heard within this many heartbeats.
    public var freshContactHeartbeatCount: UInt64 = 5
    /// A voter that has been silent for this long may give its place to a learner, when there are as many voters as
    /// there may be.
    public var silentVoterMilliseconds: UInt64 = 60_000
    /// A member that got an id and never ran is dropped from the membership after this time.
    public var unseenMemberMilliseconds: UInt64 = 600_000
    /// For how long a start waits for members to answer its handshake. Those that refuse connections are not waited for.
    public var handshakeTimeoutMilliseconds: UInt64 = 1_500
    /// An instance of a node that does not answer a PING for this long may give its place to the next one.
    public var instanceProbeMilliseconds: UInt64 = 1_000
    /// Handshakes of one node that wait for such an answer.
    public var waitingHandshakeCountMax = 16
    /// The time between a leader's reports of what the members have acknowledged.
    public var instanceReportMilliseconds: UInt64 = 500
    /// The time between writes of these reports to disk.
    public var instanceSaveMilliseconds: UInt64 = 2_000
    /// Ownership changes of one node that are in flight at the same time.
    public var claimBatchCountMax = 1024
    /// Tasks of one queue that the leader keeps in memory. It reads further ones from the state store.
    public var queuedTaskCountPerQueueMax = 2_000
    /// The same for all queues together. A queue that is polled may always keep a few.
    public var queuedTaskCountMax = 100_000
    /// A list or count ends after this time, unless its caller's deadline comes earlier.
    public var listMillisecondsMax: UInt64 = 60_000
    /// How long a node waits for the leader and the other members when it is asked for the status of the cluster.
    public var surveyMilliseconds: UInt64 = 1_000
    /// How often the leader looks for stuck workflows, for its log and its metrics.
    public var problemCheckMilliseconds: UInt64 = 10_000
    /// Timers that a leader fires at the same time.
    public var timerBatchCountMax = 1024
    /// How much faster or slower than true time the cluster's time may pass while it approaches the time of day.
    public var clockSlewPartsPerMillionMax: UInt64 = 10_000
    /// How long a shutdown waits for open calls.
    public var shutdownGraceMilliseconds: UInt64 = 5_000
    /// From the end of the last call until connections that do not close are cut, within the grace.
    public var farewellMilliseconds: UInt64 = 500
    /// How long a shutdown waits, after its grace, for a disk that does not end its last write.
    public var closeMilliseconds: UInt64 = 30_000

    public init() {}
}

/// How a client of a cluster chooses among its nodes, and how long it repeats a call.
public struct ClientLimits: Sendable {
    /// Calls of one client that are open, whatever they wait for: names, a first answer of a peer, a pause, an answer.
    public var openCallCountMax = 65_536
    /// Addresses that are kept, of the names and of the leaders that were heard of.
    public var peerCountMax = 256
    /// How long a client avoids a peer that did not answer. The time doubles with each further failure, ±50 %.
    public var peerRestMillisecondsMin: UInt64 = 100
    /// The longest such time.
    public var peerRestMillisecondsMax: UInt64 = 10_000
    /// Peers that are slower than the nearest by less than this, or by less than half, are as good as it.
    public var equalLatencyMilliseconds: UInt64 = 2
    /// Names are resolved anew after this long, when there is a call.
    public var resolveMilliseconds: UInt64 = 30_000
    /// After this long, the next call asks the peers for their ids again.
    public var askMilliseconds: UInt64 = 10_000
    /// An attempt that may be repeated at another peer gets this much of the call's time; so does a resolver.
    public var attemptMilliseconds: UInt64 = 5_000
    /// Once all peers have failed, a call that may be repeated goes round again for so long, or until its deadline. Keep it
    /// below `workflow.rememberedRequestMilliseconds`: a cluster does not recognise what is repeated later than that.
    public var retryMilliseconds: UInt64 = 15_000
    /// The pause once all peers have failed: doubled each time, ±50 %.
    public var retryPauseMillisecondsMin: UInt64 = 50
    /// The longest such pause.
    public var retryPauseMillisecondsMax: UInt64 = 2_000

    public init() {}
}

public struct WorkflowLimits: Sendable {
    /// A workflow id, type or request id of Raftoral's own API.
    public var identifierByteCountMax = 512
    /// An input, result or recorded value of a Swift workflow.
    public var payloadByteCountMax = 2 << 20
    /// Checkpoints of one run of a Swift workflow.
    public var checkpointCountPerRunMax = 50_000
    /// Running workflows of a group. Further starts are refused.
    public var runningCountMax = 1_000_000_000
    /// The key of a variable.
    public var variableKeyByteCountMax = 1024
    /// The value of a variable.
    public var variableValueByteCountMax = 1 << 20
    /// The ids of so many requests about variables are remembered, whatever their age.
    public var rememberedRequestCountMax = 100_000
    /// Ids of requests are remembered for at least this long by the cluster's time, which is longer than clients repeat
    /// a request.
    public var rememberedRequestMilliseconds = 60_000
    /// Memory for the ids of requests about variables. When it is used up, new requests that carry an id are refused.
    public var rememberedRequestByteCountMax = 256 << 20
    /// How far a node's newest proposal may be ahead of its oldest pending one. So many ids are remembered.
    public var originWindowCountMax = 131_072
    /// One run with its input, records and result.
    public var historyByteCountPerRunMax = 64 << 20
    /// The text that says why a step or a run failed, or why a run stalls.
    public var failureByteCountMax = 16 << 10
    /// Memory for runs and variables. Runs beyond this are only in the state store. It may differ between nodes.
    public var cacheByteCountMax = 320 << 20
    /// Runs in this memory.
    public var cachedRunCountMax = 90_000
    /// A longer history stays in memory only as far as the next tasks of its run need it.
    public var cachedHistoryByteCountMax = 128 << 10
    /// The least retention that a namespace may be given.
    public var retentionMillisecondsMin = 3_600_000
    /// Below protocol level 7: ended runs that stay in memory. The run that ended first is evicted first.
    public var endedCountMax = 200_000
    /// Below protocol level 7: the memory of these runs.
    public var endedByteCountMax = 256 << 20
    /// Variables of a group.
    public var variableCountMax = 1_000_000
    /// Variables, which are all in memory. Puts are refused at ⅞ of this. Below protocol level 7, runs count, too.
    public var stateByteCountMax = 768 << 20
    /// Runs looked at for one page of a listing; a page may be shorter than asked for because of it.
    public var listScanCountMax = 20_000
    /// Runs that one node executes at the same time; the others wait for their turn.
    public var executingRunCountMax = 10_000
    /// Pieces of workflow code that are run in one go before the loop gets to do something else.
    public var jobCountPerTurnMax = 4_096

    /// What the id of one request about variables takes in memory.
    public static let rememberedRequestByteCount = 56
    /// So many of these ids are forgotten at once.
    public static let forgottenRequestCount = 1024

    public init() {}
}

public struct ReactorLimits: Sendable {
    /// The buffer into which a loop reads from connections.
    public var readBufferByteCount = 64 << 10
    /// Connections that the system queues until a listener accepts them.
    public var listenBacklogCount: Int32 = 1024
    /// Bytes read from one connection per turn before the others get theirs.
    public var readByteCountPerTurnMax = 1 << 20
    /// Connections accepted by one listener per turn.
    public var acceptCountPerTurnMax = 64
    /// How long a listener rests when the system has no descriptor or memory for another connection.
    public var acceptPauseMilliseconds: UInt64 = 100
    /// Descriptors that no accepted connection gets: for the log, the state stores, and connections to other nodes. At most
    /// a quarter of those that the process may have.
    public var reservedDescriptorCount = 256
    /// Jobs of Swift concurrency, and submitted actions, run per turn before input and output get theirs.
    public var jobCountPerTurnMax = 1024
    /// Threads for files and what else would block the loop.
    public var workThreadCountMax = 16
    /// For so long the loop stays awake for its own write, while such waits are that short and its callers are quick. It
    /// trades processor time for latency; 0 (`--no-busy-wait`) turns it off. It is always off under a CPU quota.
    public var busyWaitMicrosecondsMax: UInt64 = 500
    /// The longest pause between two reads from a worker that is far behind with its tasks. 0: requests are always read at once.
    public var readPauseMillisecondsMax: UInt64 = 8
    /// Threads that ask the resolver. Each may be held up by it for long.
    public var resolverThreadCountMax = 16
    /// How long a connection waits for the DNS lookup of its name. This time does not count toward its timeout.
    public var lookupMillisecondsMax: UInt64 = 60_000
    /// Threads for the bodies of steps that run off the loop. A body that blocks keeps its thread.
    public var stepThreadCountMax = 64
    /// Workflow code that blocks the loop for this long is reported.
    public var blockedLoopMilliseconds: UInt64 = 1_000
    /// The interval of further reports while workflow code blocks the loop.
    public var blockedLoopReportMilliseconds: UInt64 = 10_000
    /// Calls from other threads fail after this time on a loop that was stopped and does not run again.
    public var stoppedLoopMilliseconds: UInt64 = 5_000
    /// How long connecting to one address may take before the next address is tried beside it (RFC 8305 §5). After a DNS
    /// lookup has taken this long, the last addresses of the name are tried.
    public var connectStaggerMilliseconds: UInt64 = 250
    /// How long a connection that is closing waits for the other side to take bytes, and then to end its own.
    public var lingerMilliseconds: UInt64 = 5_000
    /// Silence after which the system begins to probe the other side.
    public var keepaliveSeconds: UInt32 = 60

    public init() {}
}

/// The HTTP/1.1 listener for operators. What exceeds its limits is closed or refused; the node continues.
public struct AdminLimits: Sendable {
    /// Connections to the listener for operators.
    public var connectionCountMax: UInt32 = 64
    /// Such connections from one address.
    public var connectionCountPerAddressMax: UInt32 = 32
    /// Silence after which a connection is closed; also the time that a request and its answer may take.
    public var connectionTimeoutSeconds: UInt32 = 10
    /// For the request's line and headers and what is read at once.
    public var connectionMemoryByteCount = 32 << 10

    public init() {}
}

/// What is counted and logged, whoever causes it.
public struct TelemetryLimits: Sendable {
    /// Names of metrics that a program may register.
    public var familyCountMax = 2_000
    /// Sets of labels of one name.
    public var labelSetCountPerFamilyMax = 1_000
    /// Lines of one kind that a peer can cause at once.
    public var logBurstCount: UInt64 = 10
    /// After a burst, the interval between log lines of one kind that a peer can cause.
    public var logIntervalMilliseconds: UInt64 = 1_000
    /// Streams of `grpc.health.v1.Health/Watch`.
    public var healthWatchCountMax = 1_024
    /// Lines of the program that wait to be written, because nobody reads them. Further log lines are dropped and counted.
    public var outputByteCountMax = 1 << 20
    /// Beyond that, for what is not a log line: why the program ends, for example.
    public var outputReserveByteCount = 64 << 10
    /// How long the end of the program waits for a reader of its last lines.
    public var outputFlushMilliseconds: UInt64 = 2_000

    public init() {}
}
