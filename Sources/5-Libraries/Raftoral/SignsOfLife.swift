import RaftoralAccess
import RaftoralBase
import RaftoralCluster
import RaftoralClusterClient
import RaftoralMessages
import RaftoralReactor
import RaftoralStorage
import RaftoralTelemetry

/// Speaks for a node whose loop is blocked by a step, over connections of its own: silent, the node would lose its runs to
/// others, and the same step would block them, too.
struct SignsOfLife: Sendable {
    let node: NodeID
    let clusterID: String
    let members: MemberList
    let security: SecurityFiles
    let limits: Limits

    /// Tells the other members that this node lives, as long as `isNeeded`, but not permanently: a loop that never continues is
    /// a lost node. Returns once all is closed.
    func send(while isNeeded: @escaping @Sendable () -> Bool) async {
        guard !members.others(than: node).isEmpty else { return }
        // Without descriptors or threads for it the node stays silent, and the others do what they do then.
        guard let thread = try? LoopThread(name: "raftoral-alive") else { return }
        _ = try? await thread.loop.hop { await send(on: thread.loop, isNeeded) }
        await thread.end()
    }

    private func send(on loop: EventLoop, _ isNeeded: @Sendable () -> Bool) async {
        var random = SystemRandomNumberGenerator()
        let plain = loop.environment(disk: MemoryDisk(), randomSeed: random.next())
        let silent = RaftoralLogger.silent
        guard
            let security = try? Security(
                security, environment: plain, files: FileDisk(), limits: limits, metrics: MetricsRegistry(),
                log: silent)
        else { return }
        defer { security.close() }
        let clients = members.others(than: node).map { member in
            let client = NodeClient(
                environment: security.environment, limits: limits.wire, target: member.address,
                random: SeededRandom(seed: random.next()))
            return (id: member.id, client: client)
        }
        defer { for (_, client) in clients { client.close() } }
        let interval = Nanoseconds.milliseconds(limits.node.ownerFailureMilliseconds / 4)
        let end = loop.clock.now + .milliseconds(limits.node.blockedOwnerMilliseconds)
        while isNeeded(), loop.clock.now < end {
            for (id, client) in clients {
                let sign = RaftEnvelope.signOfLife(from: node, to: id, in: clusterID)
                client.call(RaftServicePath.sendMessage, sign, MessageResponse.self, timeout: 4 * interval) { _ in }
            }
            await withCheckedContinuation { continuation in
                _ = loop.clock.schedule(after: interval) { continuation.resume() }
            }
        }
    }
}
