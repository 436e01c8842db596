import RaftoralBase

// Calm periods: rules that name a time hold only in them.
extension Simulation {
    /// After a fault, nodes need some time to connect again and to catch up.
    static let settlingTime = Nanoseconds.seconds(2)

    package func disturb(for duration: Nanoseconds = 0) { disturbedUntil = max(disturbedUntil, world.now + duration) }

    /// No fault has lasted, no node has started and no leader has changed. Lost packets can delay any call for any time.
    package func isCalm(since time: Nanoseconds) -> Bool {
        profile.lossPerMille == 0 && disturbedUntil + Self.settlingTime <= time && leaving == nil && damage == nil
            && diskCopy == nil && !fullDisks.isUnderWay && active.allSatisfy { $0.state == .running }
            && groups?.isSettled != false
    }
}
