import RaftoralBase

/// How long a machine's disk takes for each sync. It outlasts restarts, and does not affect reads and computations.
final class SyncDelay {
    static let hung = Nanoseconds.max

    /// All syncs so far.
    var count: UInt64 = 0
    /// A change ends the syncs under way.
    var time: Nanoseconds = 0 {
        didSet { for number in waiting.keys.sorted() { waiting.removeValue(forKey: number)?() } }
    }

    private let world: SimulatedWorld
    private var waiting: [UInt64: () -> Void] = [:]

    init(_ world: SimulatedWorld) { self.world = world }

    /// Calls `end` when the syncs since `earlierCount` have taken their time. Precondition: there is at least one.
    func wait(since earlierCount: UInt64, then end: @escaping () -> Void) {
        waiting[earlierCount] = end
        guard time != Self.hung else { return }
        world.schedule(after: (count - earlierCount) * time) { [self] in waiting.removeValue(forKey: earlierCount)?() }
    }
}
