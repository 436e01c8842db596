import RaftoralBase
import RaftoralCluster
import RaftoralEngine
import RaftoralEngineMessages
import RaftoralRouter

/// Proposes the hand-outs of waiting tasks without an entry for each. They join the commands that this node is about to send to the
/// log, or else share an entry. None of them misses a write of the log for that.
///
/// - A hand-out joins a proposal of the leader that Raft has not seen yet, as a `TaskOffer` that names the task.
///   `apply` carries it out after the command, in the namespace of its run, also if the command is refused. Without
///   such a proposal, hand-outs share an entry.
/// - A hand-out waits for a proposal only while the log is being written. It could not be written earlier.
/// - The proposals of followers take no hand-outs, because a follower applies its own copy of the command.
final class HandOutBatcher {
    /// The error is nil if the entry was applied, whether or not it has handed out the task.
    typealias Completion = (CommandError?) -> Void

    private struct Waiting {
        let offer: TaskOffer
        let runByteCount: Int
        /// The hand-out counts for the namespace of its poll, whichever entry has it.
        let ticket: Admission.Ticket?
        let start: Nanoseconds
        let completion: Completion

        var byteCount: Int {
            let names = offer.queue.utf8.count + offer.identity.utf8.count
            return 64 + names + offer.requestID.utf8.count + offer.version.utf8.count
        }
    }

    /// Hand-outs of waiting tasks in one log entry.
    static let countMax = 128
    /// The size of an entry with such hand-outs. A larger command takes none, because it would be encoded again.
    static let entryByteCountMax = 64 << 10
    /// The runs of an entry's hand-outs, which a replica may have to read. A run that is not in memory counts as half of this.
    static let runByteCountMax = 8 << 20

    private let group: any Group
    private let machine: EngineMachine
    private var waiting: Deque<Waiting> = []
    private var isScheduled = false

    init(_ group: any Group, _ machine: EngineMachine) { (self.group, self.machine) = (group, machine) }

    /// - Parameter run: nil if it is not in memory.
    func propose(_ offer: TaskOffer, of run: Execution?, completion: @escaping Completion) {
        // A refusal has to come at once, so that the queue does not try its other polls too.
        guard isScheduled || group.takesCommands, group.node.phase != .stopped
        else { return group.propose(offer.command) { completion($0.commandError) } }
        waiting.append(
            Waiting(
                offer: offer, runByteCount: run?.fetchedByteCount ?? Self.runByteCountMax / 2,
                ticket: machine.admission?.begin(byteCount: 0), start: group.node.clock.now, completion: completion))
        guard !isScheduled else { return }
        isScheduled = true
        group.beforeProposing { [weak self] in
            self?.isScheduled = false
            self?.flush()
        }
    }

    /// Each tick calls this too, so that a stalled disk ends hand-outs by their timeout.
    func flush() {
        guard !waiting.isEmpty else { return }
        let room = min(Self.entryByteCountMax, group.node.limits.node.commandByteCountMax)
        group.amendProposals { proposal, byteCount in
            guard let first = waiting.first, byteCount + first.byteCount <= room,
                let command = proposal as? ProposedCommand, command.takesHandOuts
            else { return nil }
            let batch = takeBatch(byteCountMax: room - byteCount)
            return command.add(batch.map { $0.offer }) { [self] in finish(batch, $0) }
        }
        while !waiting.isEmpty {
            let batch = takeBatch(byteCountMax: room)
            group.propose(batch[0].offer.command, offers: batch.dropFirst().map { $0.offer }) { [self] in
                finish(batch, $0.commandError)
            }
        }
    }

    /// Takes at least one hand-out.
    private func takeBatch(byteCountMax: Int) -> [Waiting] {
        var (batch, byteCount, runByteCount): ([Waiting], Int, Int) = ([], 0, 0)
        batch.reserveCapacity(min(waiting.count, Self.countMax))
        while !waiting.isEmpty, batch.count < Self.countMax {
            byteCount += waiting[0].byteCount
            runByteCount += waiting[0].runByteCount
            guard batch.isEmpty || byteCount <= byteCountMax && runByteCount <= Self.runByteCountMax else { break }
            batch.append(waiting.removeFirst())
        }
        return batch
    }

    private func finish(_ batch: [Waiting], _ error: CommandError?) {
        let now = group.node.clock.now
        for handOut in batch {
            if let ticket = handOut.ticket {
                machine.admission?.end(ticket, isCommand: true, time: error == nil ? (handOut.start, now) : nil)
            }
            handOut.completion(error)
        }
    }
}
