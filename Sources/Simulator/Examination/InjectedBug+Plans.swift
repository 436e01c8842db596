import RaftoralAuditor
@_spi(Injected) import RaftoralCluster
import RaftoralEngineMessages
import RaftoralTemporalMessages

// Bugs that the auditor catches. Each names only the features of its seeds: no script leads to it.
extension InjectedBug {
    static let ofPlans: [InjectedBug] = [
        // Reviews of release 0.4.0 found these, after 1,200 seeds of scripts had passed.
        planBug(
            "a second reset ends a child in another shard", .endsHaveCauses, [.children, .resets], hasGroups: true,
            from: 75
        ) {
            $0.nodeBugs = .endsAdoptedChildren
        },
        planBug(
            "a schedule overlaps the reset of a continued run", .schedulesKeepPolicy,
            [.schedules, .continuations, .resets]
        ) {
            $0.nodeBugs = .forgetsContinuedActions
        },
        planBug("a pause of several activities acts only on the last", .controlsActOnAll, [.controls]) {
            $0.distortion = {
                guard case .pauseActivity(var pause) = $0 else { return $0 }
                pause.scheduledEventIDs = pause.scheduledEventIDs.suffix(1)
                return .pauseActivity(pause)
            }
        },
        planBug("children outlive their parent", .commandsAreRecorded, [.children]) {
            $0.distortion = distortingCommands {
                guard case .startChildWorkflowExecutionCommandAttributes(var child) = $0 else { return $0 }
                if child.parentClosePolicy == .terminate { child.parentClosePolicy = .abandon }
                return .startChildWorkflowExecutionCommandAttributes(child)
            }
        },
        planBug("activities do not hear of their cancellation", .commandsAreRecorded, [.activities, .cancellations]) {
            $0.distortion = distortingCommands {
                if case .requestCancelActivityTaskCommandAttributes = $0 { nil } else { $0 }
            }
        },
        planBug("a repeated signal with a start counts again", .actsOnce, [.repetitions]) {
            $0.distortion = {
                guard case .start(var start) = $0, start.signal != nil else { return $0 }
                start.signal?.requestID = ""
                return .start(start)
            }
        },
        planBug("workers get the activities of a paused run", .pausesHold, [.pauses, .activities], from: 11) {
            $0.nodeBugs = .ignoresPauses
        },
        planBug("a worker keeps its cache after a restore", .decisionsFollowHistory, [.backups]) {
            $0.bugs = .forgetsRestores
        },
    ]

    /// The reviews found these too, and no seed is known to catch them. `--injected-bugs --only` hunts them by their names.
    package static let uncaught: [InjectedBug] = [
        planBug(
            "an update with a start acts again after a split", .updatesActOnce, [.updates, .continuations, .splits]
        ) {
            $0.nodeBugs = .forgetsInterruptedUpdates
        },
        planBug("a late undo releases the runs of the next move", .pausesHold, [.moves, .repetitions]) {
            $0.distortion = {
                guard case .releaseRun(var release) = $0 else { return $0 }
                release.heldMilliseconds = 0
                return .releaseRun(release)
            }
        },
        planBug("a failed admission leaves a slot unused", .waitsEnd, [.limits, .faults, .terminations]) {
            $0.nodeBugs = .forgetsFailedAdmissions
        },
        planBug(
            "an undelivered task stays behind when its namespace moves", .waitsEnd,
            [.splits, .workerFaults, .activities]
        ) {
            $0.nodeBugs = .keepsTasksOfMovedRuns
        },
        planBug("a Swift run is parked over its cancellation", .waitsEnd, [.swift, .faults]) {
            $0.nodeBugs = .parksOverEvents
        },
    ]

    private static func planBug(
        _ name: String, _ rule: Rule, _ features: Set<Feature>, hasGroups: Bool? = nil, from: UInt64 = 1,
        _ inject: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        var bug = bug("plans: \(name)", from: from, seeds: 150, [:]) {
            $0.profile = nil
            $0.drawPlan(features: features, groups: hasGroups ?? features.contains(.splits))
            $0.expectsFailures = false
            inject(&$0)
        }
        (bug.rule, bug.needsControl) = (rule.description, true)
        return bug
    }
}
