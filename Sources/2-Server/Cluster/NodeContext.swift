import RaftoralMessages
import RaftoralTransport
import RaftoralClusterClient
import RaftoralBase
import RaftoralTelemetry

/// Who this node is, and what all of its parts share: the environment, the limits, the log, and whether it still runs. Confined to
/// the loop.
package final class NodeContext {
    package enum Phase { case running, draining, stopped }

    package let id: NodeID
    package let clusterID: String
    package let incarnation: Incarnation
    /// Where the other nodes reach this one.
    package let address: HostPort
    package let configuration: NodeConfiguration
    package let limits: Limits
    package let allowedURLs: AllowedURLs
    package let environment: Environment
    package let clock: any Clock
    package let log: RateLimitedLogger
    package var random: SeededRandom
    package internal(set) var phase = Phase.running
    package internal(set) var history = NodeHistory()
    package let archive: ArchiveState
    package let problems = NodeProblems()
    /// The memory of the process; 0 when it is not known.
    package var residentByteCount: () -> UInt64 = { 0 }
    /// Why this node sends its clients away, and how it sees its groups.
    package internal(set) var condition: () -> (unreadyReasons: [String], groups: [GroupStatus]) = { ([], []) }
    let metrics = NodeMetrics()
    /// Of the newest proposal, to whichever group.
    var proposalSequence: UInt64 = 0
    /// When the next tick is to compare the cluster with what it should be.
    var reconcileAt: Nanoseconds = 0
    var turn: (any TurnRequest)?
    var onFailure: (NodeError) -> Void = { _ in }

    package init(
        id: NodeID, clusterID: String, incarnation: Incarnation, address: HostPort, configuration: NodeConfiguration,
        environment: Environment, logger: RaftoralLogger
    ) {
        self.id = id
        self.clusterID = clusterID
        self.incarnation = incarnation
        self.address = address
        self.configuration = configuration
        self.environment = environment
        limits = configuration.limits
        // `RunningNode` does not start with a wrong pattern.
        allowedURLs = (try? AllowedURLs(configuration.allowedURLs)) ?? AllowedURLs()
        clock = environment.clock
        archive = ArchiveState(clock: clock)
        log = RateLimitedLogger(logger, clock: clock, limits: limits.telemetry)
        random = SeededRandom(seed: environment.randomSeed)
    }

    /// A new connection that only this member serves. Close it after use.
    package func client(of member: NodeID, at address: HostPort) -> NodeClient {
        let channel = GRPCChannel(
            environment, target: address, receiver: Receiver(clusterID: clusterID, node: member), limits: limits.wire,
            random: SeededRandom(seed: random.next()))
        return NodeClient(channel, environment)
    }

    package func requestTurn() { turn?.request() }

    /// The next tick calls `GroupService.reconcile`.
    package func reconcileSoon() { reconcileAt = 0 }

    /// Stops the node at once. What was acknowledged is on disk.
    package func stop(because error: NodeError) { onFailure(error) }

    /// For keys and tokens that nobody may guess.
    package func makeSecretWord() -> UInt64 { environment.secretWord?() ?? random.next() }

    /// Unique in the cluster, because the incarnations of a node are.
    package func makeRequestID() -> String {
        let number = UInt64.random(in: 0 ... .max, using: &random)
        return withUnsafeTemporaryAllocation(of: UInt8.self, capacity: 14 + 21 + 21) { text in
            // From the last digit to the first.
            var start = text.count
            @inline(__always) func add(_ value: UInt64, radix: UInt64) {
                var rest = value
                repeat {
                    let digit = UInt8(truncatingIfNeeded: rest % radix)
                    (start, rest) = (start &- 1, rest / radix)
                    text[start] = digit &+ (digit < 10 ? UInt8(ascii: "0") : UInt8(ascii: "a") - 10)
                } while rest > 0
                start &-= 1
                text[start] = UInt8(ascii: "-")
            }
            add(number, radix: 36)
            add(incarnation.rawValue, radix: 10)
            add(id.rawValue, radix: 10)
            return String(decoding: UnsafeBufferPointer(rebasing: text[(start + 1)...]), as: UTF8.self)
        }
    }
}
