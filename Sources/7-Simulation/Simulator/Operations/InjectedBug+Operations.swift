import RaftoralAuditor
import RaftoralCluster

// Bugs of backups, restores, recoveries, full disks and derived figures. Each has to be caught by the rule that it names.
extension InjectedBug {
    static let ofOperations: [InjectedBug] = [
        operationBug("a node that is cut off makes a backup", Backups.rule, [.backUp: 3, .isolate: 1], .schedule) {
            $0.bugs = [.readsWithoutBarrier]
        },
        operationBug("a restore loses the schedules", Disasters.restoreRule, [.backUp: 1], .schedule) {
            $0.storeDistortion = "DELETE FROM schedules"
        },
        operationBug("an extract loses the histories", ArchiveReader.rule, [:]) {
            ($0.usesArchive, $0.storeDistortion) = (true, "DELETE FROM run_events")
        },
        operationBug("workers keep their caches after a restore", Rule.restoresEvictRuns.description, [.backUp: 1]) {
            $0.bugs = [.forgetsRestores]
        },
        operationBug("a recovery loses the waiting tasks", "liveness", [.loseMajority: 1]) {
            $0.storeDistortion = "DELETE FROM run_tasks; UPDATE run_states SET due_ms = NULL"
        },
        operationBug("a recovery loses the counts of slots", DerivedTables.rule, [.loseMajority: 1], .limits) {
            $0.storeDistortion = "DELETE FROM slot_counts"
        },
        operationBug("a recovery loses the counts of versions", DerivedTables.rule, [.loseMajority: 1], .versions) {
            $0.storeDistortion = "DELETE FROM version_counts"
        },
        operationBug("full disks refuse deletions", FullDisks.rule, [.allDisksFull: 1]) {
            $0.bugs = [.neverUsesReserve]
        },
        operationBug("a schedule does not count skipped times", InvariantChecker.figuresRule, [:], .overlap) {
            $0.bugs = [.forgetsSkippedTimes]
        },
    ]

    /// - Parameter scenario: the only workload. Without one, the workers and their client are.
    private static func operationBug(
        _ name: String, _ rule: String, _ weights: [Fault.Kind: Int], _ scenario: ScenarioKind? = nil,
        _ inject: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        var bug = bug(name, seeds: 40, seconds: 4, weights) {
            ($0.profile, $0.weights, $0.clientCount, $0.recoverySeconds) = (.calm, weights, 0, 30)
            $0.profile?.pauseMillisecondsMean = 700
            if let scenario { $0.playOnly([scenario]) } else { $0.profile?.workerThinkMilliseconds = 100 }
            inject(&$0)
        }
        bug.rule = rule
        return bug
    }
}
