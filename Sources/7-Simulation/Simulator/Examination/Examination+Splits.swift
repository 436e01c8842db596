import RaftoralBase
import RaftoralMessages

extension Examination {
    /// What follows the freeze of a split.
    enum SplitCourse: String, CaseIterable {
        case toTheEnd
        /// The new nodes pause, and the operator aborts the split.
        case aborted
        /// They pause for longer than a split may stay frozen.
        case stalled
    }

    /// Returns about 200 ms before the freeze, so that the calls of the next steps meet it.
    /// - Parameter delaysAnswers: the workers have their tasks until just after the freeze.
    func split(halves: Bool, _ course: SplitCourse, delaysAnswers: Bool) {
        guard let groups = cluster.groups else { return }
        cluster.pass(.seconds(2)) { groups.isSettled }
        guard groups.splitDefault(halves: halves) else { return }
        groups.onStep = { [unowned cluster, unowned groups] step, plan in
            guard step == .frozen, course != .toTheEnd else { return }
            let pause = Fault(kind: .pause, at: 0, duration: .milliseconds(course == .stalled ? 5_500 : 300), choice: 0)
            for machine in groups.machines(of: plan.founders) { cluster.inflict(pause, on: machine) }
            if course == .aborted { groups.ask(AbortSplitRequest(groupID: plan.groupID)) }
        }
        let faults = cluster.checker.proposalFaults
        faults.freezeDelay = .milliseconds(230)
        cluster.pass(.seconds(13)) { faults.freezeDelay == nil || groups.isSettled }
        faults.freezeDelay = nil
        for worker in workers.running where delaysAnswers { worker.busyUntil = outside.now + .milliseconds(240) }
    }
}
