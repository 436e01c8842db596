import RaftoralAuditor

extension Plan {
    /// Nil if any step disturbs the cluster or its workers.
    func calm(on profile: FaultProfile) -> Calm? {
        let isUndisturbed = steps.allSatisfy { step in
            if let action = step.action, case .client = action.body { !action.feature.isOfCluster } else { false }
        }
        guard isUndisturbed, profile.lossPerMille == 0 else { return nil }
        // A move holds runs, and their tasks fail while a Nexus endpoint is gone.
        let held = Set(
            steps.filter {
                $0.action?.hasCast == true
                    && ([.moves, .exports].contains($0.action?.feature) || $0.words.contains("operation"))
            }.map(\.cast))
        let hopMilliseconds = (profile.latency.upperBound + profile.workLatency.upperBound) / 1_000_000
        return Calm(slackMilliseconds: Int64(2 * profile.tickMilliseconds + 20 * hopMilliseconds)) {
            held.contains(Cast(of: $0))
        }
    }
}
