import RaftoralBase
import RaftoralRaft
import RaftoralTelemetry

/// What a node counts of itself while it works. What it can be asked for at any time is not counted here but read when
/// somebody looks: see `Cluster.collect`.
///
/// A call takes a few microseconds. To look up a metric by name and labels, under a lock, would take a large part of
/// that. And what is read from the state always agrees with it. Through swift-metrics the node's metrics would also
/// reach the program's backend, with its costs and names.
final class NodeMetrics {
    let proposalSeconds = MetricHistogram()
    let readSeconds = MetricHistogram()
    let writeSeconds = MetricHistogram()
    /// Raft messages in one batch on disk.
    let writeItems = MetricHistogram(bounds: [1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024])
    private(set) var failedProposalCount: UInt64 = 0
    private(set) var failedReadCount: UInt64 = 0
    var droppedPeerMessageCount: UInt64 = 0
    var unreachablePeerCount: UInt64 = 0
    var stateBatchCount: UInt64 = 0
    let images = ImageCounts()
    /// By the raw value of the kind.
    private var receivedCounts = [UInt64](repeating: 0, count: MessageKind.allCases.count)
    private var sentCounts = [UInt64](repeating: 0, count: MessageKind.allCases.count)
    /// The term and leader that were seen last, and how often they changed.
    private var leaders = FlatMap<GroupID, (term: Term, leader: NodeID)>()
    private(set) var leaderChangeCounts = FlatMap<GroupID, UInt64>()

    func received(_ kind: MessageKind) { receivedCounts[Int(kind.rawValue)] += 1 }
    func sent(_ kind: MessageKind) { sentCounts[Int(kind.rawValue)] += 1 }

    func proposalEnded(after span: Nanoseconds, succeeded: Bool) {
        proposalSeconds.observe(span)
        if !succeeded { failedProposalCount += 1 }
    }

    func readEnded(after span: Nanoseconds, succeeded: Bool) {
        readSeconds.observe(span)
        if !succeeded { failedReadCount += 1 }
    }

    func wrote(_ itemCount: Int, within span: Nanoseconds) {
        writeSeconds.observe(span)
        writeItems.observe(Double(itemCount))
    }

    /// Looked at once a tick: a leader that comes and goes in between is not counted.
    func sample(_ group: RaftGroup) {
        let now = (term: group.core.term, leader: group.leader)
        guard now.leader != .none else { return }
        guard let before = leaders.updateValue(now, forKey: group.id), before != now else { return }
        leaderChangeCounts[group.id, default: 0] += 1
    }

    func collect(into exposition: inout Exposition) {
        exposition.histogram(
            "raftoral_proposal_seconds", "From the proposal of a command here to its application here.", proposalSeconds
        )
        exposition.counter(
            "raftoral_proposals_failed_total", "Commands whose outcome could not be told, or that were not taken.",
            failedProposalCount)
        exposition.histogram(
            "raftoral_read_seconds", "From the question for a linearizable read to its confirmation.", readSeconds)
        exposition.counter("raftoral_reads_failed_total", "Reads that were not confirmed.", failedReadCount)
        exposition.histogram(
            "raftoral_log_write_seconds", "Durable writes of the log: one write and one fdatasync each.", writeSeconds)
        exposition.histogram("raftoral_log_write_items", "Raft messages in one durable write.", writeItems)
        for kind in MessageKind.allCases {
            let index = Int(kind.rawValue)
            if sentCounts[index] > 0 {
                exposition.counter(
                    "raftoral_peer_messages_sent_total", "Raft messages given to the streams to other nodes, by kind.",
                    sentCounts[index], [("kind", "\(kind)")])
            }
            if receivedCounts[index] > 0 {
                exposition.counter(
                    "raftoral_peer_messages_received_total", "Raft messages received from other nodes, by kind.",
                    receivedCounts[index], [("kind", "\(kind)")])
            }
        }
        exposition.counter(
            "raftoral_peer_messages_dropped_total", "Raft messages dropped because too much waits for a slow peer.",
            droppedPeerMessageCount)
        exposition.counter(
            "raftoral_peer_streams_broken_total", "Streams to other nodes that broke.", unreachablePeerCount)
        exposition.counter(
            "raftoral_state_batches_total", "Batches of changes written to the state stores.", stateBatchCount)
        images.collect(into: &exposition)
    }
}
