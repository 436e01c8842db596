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
    public var tickMilliseconds: UInt64 = 50
    public var heartbeatTicks = 2
    /// Elections begin after this many silent ticks, up to twice as many, drawn anew each time.
    public var electionTicks = 12
    public var messageByteCountMax: UInt64 = 1 << 20
    public var inflightMessageCountMax = 256
    /// Data of the entries on their way to one follower. All groups' together fit into the queue of its connection, twice:
    /// what the queue drops is read from the log and encoded for nothing.
    public var inflightByteCountMax: UInt64 = 8 << 20
    /// Committed entries that are applied in one go.
    public var committedByteCountPerReadyMax: UInt64 = 256 << 10
    public var uncommittedByteCountMax: UInt64 = 64 << 20

    public init() {}
}

public struct LogLimits: Sendable {
    public var segmentByteCount: UInt64 = 64 << 20
    /// One record: an entry with its data.
    public var recordByteCountMax: UInt64 = 16 << 20
    /// A batch is written in one piece; what is more waits for the next.
    public var batchByteCountMax: UInt64 = 8 << 20
    public var snapshotByteCountMax: UInt64 = 1 << 30
    /// With more segments than this, a group whose entries keep the oldest one is compacted, however few they are.
    public var segmentCountMax = 8
    /// Disk space of segments that stay for members that catch up, though no group needs them any more. It is never more
    /// than what is free besides. A node that was killed reads them all when it starts.
    public var retainedByteCountMax: UInt64 = 4 << 30
    /// Segments are filled with zeros ahead of time in pieces of this size.
    public var fillByteCount: UInt64 = 1 << 20
    /// Once the disk is full, so many zeros are kept for what has been accepted and for votes: commands are refused
    /// before they are used up.
    public var reserveByteCount: UInt64 = 1 << 20

    public init() {}
}

public struct StateLimits: Sendable {
    /// Pages of one group's state store that are kept in memory.
    public var cacheByteCount = 8 << 20

    public init() {}
}

public struct WireLimits: Sendable {
    public var messageByteCountMax = 4 << 20
    public var headerListByteCountMax = 16 << 10
    /// A header block that continues beyond this ends its connection. Up to here, and above `headerListByteCountMax`, it is
    /// a call that fails.
    public var headerBlockByteCountMax = 64 << 10
    /// Announced to clients. They queue further calls without a word, so `openCallByteCountMax` should refuse them earlier.
    public var concurrentStreamCountMax: UInt32 = 262_144
    /// Memory for the open calls of one server: each counts with its headers, its request and `callOverheadByteCount`. A
    /// connection may take as much as all of them leave free, and always `reservedCallByteCount`. Further calls fail.
    public var openCallByteCountMax = 512 << 20
    public var reservedCallByteCount = 256 << 10
    public static let callOverheadByteCount = 2 << 10
    /// After so many refused calls a connection reads no more until their answers are written.
    public var unsentRefusalCountMax = 1024
    /// With as many, a new one takes the place of one without calls. Never more than the process has descriptors for.
    public var connectionCountMax = 16_384
    /// Connections looked at to find one without calls.
    public var idleSearchCountMax = 256
    public var streamWindowByteCount: Int32 = 1 << 20
    public var connectionWindowByteCount: Int32 = 8 << 20
    public var keepaliveIntervalMilliseconds: UInt64 = 30_000
    public var keepaliveTimeoutMilliseconds: UInt64 = 10_000
    /// A client's connection without calls that was silent for longer is asked for a sign of life before it gets a call; one
    /// that gives none within the second time is replaced.
    public var idleConnectionTrustMilliseconds: UInt64 = 2_000
    public var idleProbeTimeoutMilliseconds: UInt64 = 2_000
    /// From accept to the end of the client preface and its SETTINGS.
    public var handshakeTimeoutMilliseconds: UInt64 = 10_000
    /// TLS handshakes of callers that are under way; each has `handshakeTimeoutMilliseconds`. With one more, the one that
    /// has been under way for longest is given up.
    public var handshakeCountMax = 1024
    /// Addresses of which a client remembers the names that their certificates have to bear.
    public var resolvedNameCountMax = 4096
    /// Output that the system has not taken yet beyond which a connection writes and reads no more.
    public var outputHighWatermarkByteCount = 1 << 20
    /// Output waiting in one stream beyond which its handler is asked to stop writing, until half of it is gone.
    public var streamOutputHighWatermarkByteCount = 256 << 10
    /// Output waiting in one stream beyond which the call fails: its handler did not stop writing.
    public var streamOutputByteCountMax = 64 << 20
    /// Received messages that are incomplete or not yet taken by their handlers, in one connection and in all
    /// connections of one server or channel. A call that needs more fails.
    public var inboundByteCountPerConnectionMax = 64 << 20
    public var inboundByteCountMax = 512 << 20
    /// What waits to be sent, in one connection and in all connections of one server. A call that would add more fails, and
    /// so does one whose connection would hold more than the others leave free.
    public var outboundByteCountPerConnectionMax = 128 << 20
    public var outboundByteCountMax = 256 << 20
    /// Once calls fail for want of this room, connections that take nothing for so long are cut.
    public var stalledOutputMilliseconds: UInt64 = 2_000
    /// What streams and frames have given back and is kept for the next ones, for all connections of one server or channel.
    public var keptSessionByteCountMax = 4 << 20
    /// What decompression of messages may read and write in one turn of one server or channel. What is over it waits
    /// for the next turn.
    public var inflatedByteCountPerTurnMax = 256 << 10
    /// Answers in kind to a caller that compresses: only messages of this size and more are compressed, and so many
    /// bytes of them in one turn of one server; the others go as they are.
    public var compressedByteCountMin = 1 << 10
    public var compressedByteCountPerTurnMax = 1 << 20
    /// Frames of a peer that cost work and bring none, above all RST_STREAM, and our own that it provokes: as many at once, then so many per second.
    public var unproductiveFrameBurstMax: UInt64 = 4096
    public var unproductiveFramesPerSecondMax: UInt64 = 256
    /// A call that its caller gives up after this time, or at its deadline, is no such frame: it takes only
    /// `abandonedCallMicroseconds` of each second.
    public var patienceMilliseconds: UInt64 = 10
    public var abandonedCallMicroseconds: UInt64 = 20
    /// Calls of one channel that wait for a connection or for a free stream.
    public var queuedCallCountMax = 16_384
    public var connectTimeoutMilliseconds: UInt64 = 5_000
    /// Between attempts to connect: doubled from the first to the last, and drawn from ±20 % around that.
    public var reconnectBackoffMillisecondsMin: UInt64 = 50
    public var reconnectBackoffMillisecondsMax: UInt64 = 2_000

    public init() {}
}

public struct NodeLimits: Sendable {
    /// One piece of a backup that a client reads.
    public var backupPieceByteCount = 1 << 20
    /// How fast a node hands out a backup, so that its other work has the disk and the network.
    public var backupBytesPerSecondMax: UInt64 = 64 << 20
    /// A backup that nobody reads from for this long is dropped. A node has one at a time.
    public var backupIdleMilliseconds: UInt64 = 60_000
    /// State stores are copied in pieces of this size, for followers and for backups …
    public var imagePieceByteCount = 1 << 20
    /// … and at most this fast, so that the node's other work has the disk.
    public var imageBytesPerSecondMax: UInt64 = 64 << 20
    /// An image of another node's state store that is larger is not taken.
    public var imageByteCountMax: UInt64 = 256 << 30
    /// An image goes after so long without a reader, and a follower that has not fetched anything for so long is offered
    /// one again.
    public var imageIdleMilliseconds: UInt64 = 30_000
    /// Pieces of one image that are read, or wait for their turn, at the same time.
    public var imageReaderCountMax = 64
    /// Entries, and bytes of their data, that stay in the log for those who fetch an image, after its index.
    public var imageHeldEntryCountMax: UInt64 = 500_000
    public var imageHeldByteCountMax: UInt64 = 256 << 20
    /// A call for a piece of an image; and the pause after one that failed, or after an image that could not be made.
    public var imagePieceTimeoutMilliseconds: UInt64 = 10_000
    public var imageRetryMilliseconds: UInt64 = 500
    /// Commands of this node that are proposed and not yet applied.
    public var pendingProposalCountMax = 65_536
    public var pendingProposalByteCountMax = 128 << 20
    /// One command of Raftoral's own API, and any command below `Version.rulesLevel`: older nodes take no message above
    /// `wire.messageByteCountMax`. See also `Limits.largeMessageByteCountMax`.
    public var commandByteCountMax = 3 << 20
    /// The history that a reset reads from disk goes into the log in pieces of this size.
    public var resetPieceByteCount = 1 << 20
    public var pendingReadCountMax = 65_536
    /// From the proposal to its application; after this the caller learns that the outcome is unknown.
    public var proposalTimeoutMilliseconds: UInt64 = 10_000
    public var voterCountMax = 5
    /// Silence after which the leader hands the runs of a node to others.
    public var ownerFailureMilliseconds: UInt64 = 2_000
    /// A node whose loop is blocked by a step tells the others that it lives, and keeps its runs, for so long.
    public var blockedOwnerMilliseconds: UInt64 = 60_000
    /// A run that loses one owner after the other in the same step may be what takes them down: each further owner is
    /// waited for by this much longer than the one before …
    public var repeatedOwnerFailureFactor: UInt64 = 15
    /// … up to this.
    public var repeatedOwnerFailureMillisecondsMax: UInt64 = 60_000
    /// Entries that one group applies in one turn of the loop, in bytes and in number: a turn ends with the piece
    /// (`committedByteCountPerReadyMax`) that reaches one of them. A long backlog, as after a restart, leaves the loop
    /// to heartbeats and answers in between.
    public var appliedByteCountPerTurnMax: UInt64 = 1 << 20
    public var appliedEntryCountPerTurnMax: UInt64 = 2_048
    /// The state store is brought up to date after this many applied entries, or after this many bytes of them.
    public var storeEntryCount: UInt64 = 20_000
    public var storeByteCount: UInt64 = 16 << 20
    /// As `storeEntryCount`, if it is less, for entries that a start found in the log: who is killed again and again
    /// while it applies them advances all the same.
    public var replayedStoreEntryCount: UInt64 = 2_000
    /// Applied entries that the state store has not been handed, and bytes of them, beyond which commands and entries of
    /// the leader have to wait for it.
    public var unstoredEntryCountMax: UInt64 = 200_000
    public var unstoredByteCountMax: UInt64 = 256 << 20
    /// Entries that stay in the log behind the state store, for followers that are a little behind.
    public var keptEntryCount: UInt64 = 10_000
    /// Likewise, in bytes of their data: the log is held in memory, too.
    public var keptByteCount: UInt64 = 64 << 20
    /// A proposal that nothing was heard of for this long is proposed again.
    public var proposalRetryMilliseconds: UInt64 = 3_000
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
    /// Arguments of the queries that wait for workers, and the number of those to one run.
    public var pendingQueryByteCountMax = 64 << 20
    public var pendingQueryCountPerRunMax = 1_024
    /// Workers whose last heartbeat the leader keeps, for lists of workers.
    public var listedWorkerCountMax = 5_000
    /// Of one such heartbeat.
    public var workerHeartbeatByteCountMax = 8 << 10
    /// A worker is listed for this long after its last heartbeat.
    public var listedWorkerMilliseconds: UInt64 = 300_000
    /// Raft messages that wait for one peer's connection beyond which new ones are dropped (Raft sends them again).
    public var peerQueueByteCountMax = 32 << 20
    /// Streams of peers, beyond which only members get one.
    public var peerStreamCountMax = 1024
    /// Snapshots travel between nodes in parts of this size.
    public var snapshotPartByteCount = 1 << 20
    /// A learner whose log ends at most this many entries before the leader's, and this many bytes of their data, may
    /// become a voter.
    public var caughtUpEntryCount: UInt64 = 1_000
    public var caughtUpByteCount: UInt64 = 16 << 20
    /// A member that catches up and acknowledges nothing for this long gets the same entries again.
    public var catchUpRetryMilliseconds: UInt64 = 1_000
    /// A silent reset of the leader's connection leads to an election after at most this time.
    public var suspicionMilliseconds: UInt64 = 100
    public var reconcileMilliseconds: UInt64 = 200
    /// How often a node whose disk is full looks for space.
    public var fullDiskRetryMilliseconds: UInt64 = 500
    /// A write under way for this long makes a disk slow: its node leads no group that another one can lead.
    public var slowWriteMilliseconds: UInt64 = 1_000
    /// For how long after its last slow write a disk counts as slow.
    public var slowDiskMemoryMilliseconds: UInt64 = 10_000
    /// A voter heard of within the time of so many heartbeats counts as living when another one is to be removed.
    public var freshContactHeartbeatCount: UInt64 = 5
    /// A voter that has been silent for this long may give its place to a learner, when there are as many voters as
    /// there may be.
    public var silentVoterMilliseconds: UInt64 = 60_000
    /// A member that has never come is dropped from the directory after this time: its joiner never heard its id.
    public var unseenMemberMilliseconds: UInt64 = 600_000
    /// For how long a start waits for members to answer its handshake. Those that refuse connections are not waited for.
    public var handshakeTimeoutMilliseconds: UInt64 = 1_500
    /// An instance of a node that does not answer a PING for this long may give its place to the next one.
    public var instanceProbeMilliseconds: UInt64 = 1_000
    /// Handshakes of one node that wait for such an answer.
    public var waitingHandshakeCountMax = 16
    /// Between the reports of a leader on what the members have acknowledged, and between writes of them to disk.
    public var instanceReportMilliseconds: UInt64 = 500
    public var instanceSaveMilliseconds: UInt64 = 2_000
    /// Ownership changes of one node that are under way at the same time.
    public var claimBatchCountMax = 1024
    /// Timers that a leader fires at the same time.
    public var timerBatchCountMax = 1024
    /// How much faster or slower than true time the cluster's time may pass while it approaches the time of day.
    public var clockSlewPartsPerMillionMax: UInt64 = 10_000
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
    /// A peer that did not answer is left alone for so long, doubled with each further failure, ±50 %.
    public var peerRestMillisecondsMin: UInt64 = 100
    public var peerRestMillisecondsMax: UInt64 = 10_000
    /// Peers that are slower than the nearest by less than this, or by less than half, are as good as it.
    public var equalLatencyMilliseconds: UInt64 = 2
    /// Names are resolved anew after this long, when there is a call.
    public var resolveMilliseconds: UInt64 = 30_000
    /// Peers are asked who they are after this long, when there is a call.
    public var askMilliseconds: UInt64 = 10_000
    /// An attempt that may be repeated at another peer gets this much of the call's time; so does a resolver.
    public var attemptMilliseconds: UInt64 = 5_000
    /// Once all peers have failed, a call that may be repeated goes round again for so long, or until its deadline. Keep it
    /// below `workflow.rememberedRequestMilliseconds`: a cluster does not recognise what is repeated later than that.
    public var retryMilliseconds: UInt64 = 15_000
    /// The pause once all peers have failed: doubled each time, ±50 %.
    public var retryPauseMillisecondsMin: UInt64 = 50
    public var retryPauseMillisecondsMax: UInt64 = 2_000

    public init() {}
}

public struct WorkflowLimits: Sendable {
    public var identifierByteCountMax = 512
    public var payloadByteCountMax = 2 << 20
    public var checkpointCountPerRunMax = 50_000
    public var runningCountMax = 1_000_000
    public var variableKeyByteCountMax = 1024
    public var variableValueByteCountMax = 1 << 20
    /// The ids of so many requests about variables are remembered, whatever their age.
    public var rememberedRequestCountMax = 100_000
    /// Ids of requests are remembered for at least this long by the cluster's time, which is longer than clients repeat
    /// a request.
    public var rememberedRequestMilliseconds = 60_000
    /// Memory for the ids of requests about variables. When it is used up, new requests that carry an id are refused.
    public var rememberedRequestByteCountMax = 256 << 20
    /// Out-of-order proposals of one life of one node that are remembered. A node takes no command that would be so far
    /// ahead of its oldest one that waits.
    public var originWindowCountMax = 131_072
    /// One run with its input, records and result.
    public var historyByteCountPerRunMax = 64 << 20
    /// The text that says why a step or a run failed, or why a run stalls.
    public var failureByteCountMax = 16 << 10
    /// Ended runs that are remembered; the run that ended first is forgotten first.
    public var endedCountMax = 200_000
    public var endedByteCountMax = 256 << 20
    public var variableCountMax = 1_000_000
    /// Runs and variables together, beyond which starts, checkpoints and puts are refused.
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
    public var readBufferByteCount = 64 << 10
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
    public var workThreadCountMax = 4
    /// Threads that ask the resolver. Each may be held up by it for long.
    public var resolverThreadCountMax = 4
    /// Threads for the bodies of steps that run off the loop. A body that blocks keeps its thread.
    public var stepThreadCountMax = 64
    /// Workflow code that keeps the loop for this long is reported …
    public var blockedLoopMilliseconds: UInt64 = 1_000
    /// … and again after each of these while it continues.
    public var blockedLoopReportMilliseconds: UInt64 = 10_000
    /// Calls from other threads fail after this time on a loop that was stopped and does not run again.
    public var stoppedLoopMilliseconds: UInt64 = 5_000
    /// How long connecting to one address may take before the next address is tried beside it (RFC 8305 §5).
    public var connectStaggerMilliseconds: UInt64 = 250
    /// How long a connection that is closing waits for the other side to take bytes, and then to end its own.
    public var lingerMilliseconds: UInt64 = 5_000
    /// Silence after which the system begins to probe the other side.
    public var keepaliveSeconds: UInt32 = 60

    public init() {}
}

/// The HTTP/1.1 listener for operators. What exceeds its limits is closed or refused; the node continues.
public struct AdminLimits: Sendable {
    public var connectionCountMax: UInt32 = 64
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
    /// Lines of one kind that a peer can cause at once …
    public var logBurstCount: UInt64 = 10
    /// … and then one each of these.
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

/// Of trace contexts, by the standard. Not to be set: what a run came with has to be read alike on every node.
public enum TraceLimits {
    public static let traceparentByteCount = 55
    /// What is kept of a `tracestate`.
    public static let tracestateByteCountMax = 512
    public static let tracestateMemberCountMax = 32
    /// Members with more than this are the first to go when there is no room for all.
    public static let shortMemberByteCountMax = 128
    /// A `tracestate` beyond this is not looked at.
    public static let receivedTracestateByteCountMax = 8 << 10
}

/// Bounds of the message codec, which takes no configuration.
public enum CodecLimits {
    /// A decoding may take this much memory for its structs, whatever the length of its input …
    public static let decodingByteCountMin = 64 << 10
    /// … and this much for each byte of input beyond. The smallest Raft entry that is ever sent asks for about 22.
    public static let decodingByteCountPerInputByte = 32
    /// What each thread keeps between messages.
    public static let keptArenaByteCountMax = 4 << 20
    /// Identifiers on the wire stay below 2^63, so that arithmetic on them cannot overflow.
    public static let identifierMax = UInt64(Int64.max)
}
