import RaftoralBase
import RaftoralEngine
import RaftoralEngineMessages

/// Carries the messages between bare engines, in the place of the leaders' `MessageLine`s.
final class BareCarrier {
    private struct Flight: Hashable {
        let sender: BareCluster.RunKey
        let messageID: Int64
    }

    /// The runs that may have remote messages.
    var senders: Set<BareCluster.RunKey> = []
    private unowned let cluster: BareCluster
    private var flights: Set<Flight> = []
    private var random: SeededRandom
    private let delayMillisecondsMax: UInt64

    init(_ cluster: BareCluster, seed: UInt64) {
        self.cluster = cluster
        random = SeededRandom(seed: seed)
        delayMillisecondsMax = random.pick([20, 300, 3_000]) ?? 1
    }

    private var sendable: [(sender: BareCluster.RunKey, remote: RemoteMessage)] {
        senders = senders.filter { cluster[$0].state.hasRemoteMessages }
        return senders.sorted().flatMap { sender in cluster[sender].outbox.batches(.newest).map { (sender, $0) } }
    }

    /// Delivers all messages and answers while the clock stands still, also the local ones that need an entry of their own.
    func deliverAll() {
        while true {
            if let sender = cluster.dueRuns.first(where: { cluster[$0].outbox.hasLocalWork }) {
                cluster.advance(sender)
            } else if !sendable.contains(where: deliver) {
                return
            }
        }
    }

    private func deliver(from sender: BareCluster.RunKey, _ remote: RemoteMessage) -> Bool {
        guard let answer = receive(remote, sentAt: cluster.agenda.now) else { return false }
        conclude(answer, for: sender)
        return true
    }

    /// Sends the messages that are not in flight. Each copy and each answer takes its own time, and some come twice.
    func sendWithDelays() {
        for (sender, remote) in sendable {
            let (flight, time) = (Flight(sender: sender, messageID: remote.key.id), cluster.agenda.now)
            guard flights.insert(flight).inserted else { continue }
            transmit { [self] in
                let answer = receive(remote, sentAt: time)
                transmit { [self] in
                    if let answer { conclude(answer, for: sender) }
                    flights.remove(flight)
                }
            }
        }
    }

    private func transmit(_ arrive: @escaping () -> Void) {
        cluster.agenda.add(after: random.drawLogarithmic(1...delayMillisecondsMax), arrive)
        guard random.chance(perMille: 100) else { return }
        cluster.agenda.add(after: random.drawLogarithmic(1...4 * delayMillisecondsMax), arrive)
    }

    /// Returns nil if the receiver is not ready.
    private func receive(_ remote: RemoteMessage, sentAt time: Int64) -> MessageAnswer? {
        let result = cluster.apply(.receiveMessage(remote: remote, sentMilliseconds: time), for: remote.receiverID)
        return if case .answered(let answer) = result { answer } else { nil }
    }

    private func conclude(_ answer: MessageAnswer, for sender: BareCluster.RunKey) {
        cluster.apply(.answerMessages(run: sender.index, answers: [answer]), for: sender.workflowID)
    }
}
