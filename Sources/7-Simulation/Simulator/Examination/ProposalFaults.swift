import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages

/// What happens to commands between their node and the log. The node's own services meet these faults as its callers do.
final class ProposalFaults {
    enum Kind: String {
        /// The node refuses the command at once, as under load.
        case refused
        /// The node hears after a while that the outcome is unknown.
        case lost
        /// Likewise, and the command reaches the log after that.
        case late
    }

    /// When the last command that was held up has had its end.
    private(set) var quietAt: Nanoseconds = 0
    /// The next entry that freezes a split is late by this time, so that calls can be under way then.
    var freezeDelay: Nanoseconds?
    private let world: SimulatedWorld
    private var random: SeededRandom
    private var ends: [Kind: Nanoseconds] = [:]
    /// The proposals so far, by the numbers of their commands' fields.
    private var counts: [[UInt8]: Int] = [:]

    /// The other kinds count as so frequent that the fault hardly takes them.
    private static let sparedCount = 1_000

    init(_ world: SimulatedWorld) { (self.world, random) = (world, world.random("proposals")) }

    func begin(_ kind: Kind, for time: Nanoseconds) {
        ends[kind] = world.now + time
        counts = [:]
    }

    func end() { ends = [:] }

    private func isActive(_ kind: Kind) -> Bool { world.now < ends[kind] ?? 0 }

    func refuses() -> Bool { isActive(.refused) && random.chance(perMille: 333) }

    /// The fault takes some kinds of commands, and rare ones about as often as frequent ones.
    func holdsUp(_ payload: [UInt8], expire: @escaping () -> Void, send: @escaping () -> Void) -> Bool {
        guard isActive(.lost) || isActive(.late) || freezeDelay != nil, let loop = world.current,
            let command = try? Command(decoding: payload)
        else { return false }
        var field = Array(payload.prefix(1))
        if case .execution(let input) = command {
            field += input.command.prefix(input.command.first ?? 0 < 0x80 ? 1 : 2)
            if let delay = freezeDelay, case .split? = try? ExecutionCommand(decoding: input.command) {
                freezeDelay = nil
                for action in [expire, send] { _ = loop.schedule(after: delay, action) }
                return true
            }
        }
        let count = counts[field] ?? (random.chance(perMille: 650) ? 0 : Self.sparedCount)
        counts[field] = count + 1
        guard isActive(.lost) || isActive(.late), random.chance(perMille: 16_000 / (24 + count)) else { return false }
        var delay = Nanoseconds.milliseconds(random.drawLogarithmic(20...3_000))
        _ = loop.schedule(after: delay, expire)
        if isActive(.late) {
            delay += .milliseconds(random.drawLogarithmic(130...4_000))
            _ = loop.schedule(after: delay, send)
        }
        quietAt = max(quietAt, world.now + delay + .seconds(1))
        return true
    }
}
