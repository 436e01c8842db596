import RaftoralAuditor
import RaftoralCluster
import RaftoralEngineMessages
import RaftoralTemporalMessages

// Bugs that the auditor catches. Each names only the features of its seeds: no script leads to it.
extension InjectedBug {
    static let ofPlans: [InjectedBug] = [
        // The scenarios do not find these.
        planBug(
            "a second reset ends a child in another shard", Rule.endsHaveCauses, [.children, .resets], hasGroups: true
        ) {
            $0.bugs = [.endsAdoptedChildren]
        },
        planBug(
            "a schedule overlaps the reset of a continued run", Rule.schedulesKeepPolicy,
            [.schedules, .continuations, .resets]
        ) {
            $0.bugs = [.forgetsContinuedActions]
        },
        planBug("a step fails although it should pause", Rule.outagesPause, [.outages]) {
            $0.bugs = [.failsPausingSteps]
        },
        planBug("an answer ends a later pause, too", Rule.attemptsRunOnce, [.outages]) {
            $0.bugs = [.answersAnyPause]
        },
        planBug("a repair repeats a single attempt", Rule.repeatsHaveConsent, [.repairs, .outages, .terminations]) {
            $0.bugs = [.repeatsSingleAttempts]
            // Few drawn plans end a run just after its single attempt.
            $0.plan = try? Plan(
                """
                nodes 1 shards 1 archive false
                1 0 start a plain refuse outage brittle
                2 1500 answerSteps a failing
                3 1400 freezeWorkers 2000
                4 2500 terminate a current
                5 5000 repairRun a safely
                """)
        },
        planBug("a pause of several activities acts only on the last", Rule.controlsActOnAll, [.controls]) {
            $0.distortion = {
                guard case .pauseActivity(var pause) = $0 else { return $0 }
                pause.scheduledEventIDs = pause.scheduledEventIDs.suffix(1)
                return .pauseActivity(pause)
            }
        },
        planBug(
            "an update with a start acts again after a split", Rule.updatesOutlastSplits,
            [.updates, .continuations, .splits]
        ) {
            $0.bugs = [.forgetsInterruptedUpdates]
        },
        planBug(
            "a late undo releases the runs of the next move", Rule.pausesHold, [.moves, .repetitions, .proposalFaults]
        ) {
            $0.distortion = {
                guard case .releaseRun(var release) = $0 else { return $0 }
                release.heldMilliseconds = 0
                return .releaseRun(release)
            }
        },
        planBug(
            "a late deprecation hits the next namespace of its name", Rule.refusalsHaveCauses,
            [.namespaces, .proposalFaults]
        ) {
            $0.distortion = {
                guard case .updateNamespace(var update) = $0 else { return $0 }
                update.id = ""
                return .updateNamespace(update)
            }
        },
        planBug(
            "a failed admission leaves a slot unused", Rule.waitsEnd, [.limits, .proposalFaults, .terminations],
            from: 45
        ) {
            $0.bugs = [.forgetsFailedAdmissions]
        },
        planBug("FinishStep ignores the last event", Rule.decisionsFollowHistory, [.activities], from: 4) {
            $0.bugs = [.ignoresAssumedEvents]
        },
        planBug("FinishStep delivers no task again", Rule.repetitionsGetTasks, [.activities], from: 2) {
            $0.bugs = [.forgetsFinishedSteps]
        },
        planBug("FinishStep drops all decisions", Rule.rightDecisionsAreTaken, [.activities], from: 2) {
            $0.distortion = {
                guard case .finishStep(var finish) = $0 else { return $0 }
                finish.decisions = nil
                return .finishStep(finish)
            }
        },
        // Most of these had scripts of their own.
        planBug("children outlive their parent", Rule.commandsAreRecorded, [.children]) {
            $0.distortion = distortingCommands {
                guard case .startChildWorkflowExecutionCommandAttributes(var child) = $0 else { return $0 }
                if child.parentClosePolicy == .terminate { child.parentClosePolicy = .abandon }
                return .startChildWorkflowExecutionCommandAttributes(child)
            }
        },
        planBug(
            "activities do not hear of their cancellation", Rule.commandsAreRecorded, [.activities, .cancellations]
        ) {
            $0.distortion = distortingCommands {
                if case .requestCancelActivityTaskCommandAttributes = $0 { nil } else { $0 }
            }
        },
        planBug("a repeated signal with a start counts again", Rule.actsOnce, [.repetitions]) {
            $0.distortion = {
                guard case .start(var start) = $0, start.signal != nil else { return $0 }
                start.signal?.requestID = ""
                return .start(start)
            }
        },
        planBug("workers get the activities of a paused run", Rule.pausesHold, [.pauses, .activities]) {
            $0.bugs = [.ignoresPauses]
        },
        planBug("a worker keeps its cache after a restore", Rule.decisionsFollowHistory, [.backups]) {
            $0.bugs = [.forgetsRestores]
        },
        planBug("a restore changes the seed of keys", Rule.seedsOutlastRestores, [.backups]) {
            $0.bugs = [.changesSeeds]
        },
        planBug("a new memo is lost", Rule.commandsAreRecorded, [.attributes]) {
            $0.distortion = distortingCommands {
                if case .modifyWorkflowPropertiesCommandAttributes = $0 { nil } else { $0 }
            }
        },
        planBug("the result of a cron run is lost", Rule.commandsAreRecorded, [.cron]) {
            $0.distortion = distortingCommands {
                guard case .completeWorkflowExecutionCommandAttributes = $0 else { return $0 }
                return .completeWorkflowExecutionCommandAttributes(.init())
            }
        },
        planBug("a repeated reset begins another run", Rule.actsOnce, [.resets, .repetitions]) {
            $0.distortion = {
                guard case .reset(var reset) = $0 else { return $0 }
                reset.request.requestID = ""
                return .reset(reset)
            }
        },
        planBug("a deprecated namespace starts runs", Rule.acknowledgedActs, [.namespaces]) {
            $0.distortion = {
                guard case .updateNamespace(var update) = $0 else { return $0 }
                update.deprecates = false
                return .updateNamespace(update)
            }
        },
        planBug("a termination only asks a run to cancel itself", Rule.acknowledgedActs, [.swift, .terminations]) {
            $0.distortion = {
                guard case .terminate(let end) = $0 else { return $0 }
                return .cancel(.init(request: .init(workflowExecution: end.request.workflowExecution)))
            }
        },
        planBug("a removed search attribute stays", Rule.acknowledgedActs, [.namespaces]) {
            $0.distortion = {
                guard case .searchAttributes(let names) = $0 else { return $0 }
                return .searchAttributes(.init(added: names.added))
            }
        },
        planBug("a piece of a reset changes a signal", Rule.resetsKeepSignals, [.resets, .continuations]) {
            $0.distortion = {
                guard case .resetPiece(var piece) = $0, piece.content.last == UInt8(ascii: "~") else { return $0 }
                piece.content[piece.content.count - 1] = 0
                return .resetPiece(piece)
            }
        },
        planBug("a callback without a response counts as delivered", Rule.waitsEnd, [.webhooks]) {
            $0.bugs = [.dropsUnansweredCallbacks]
        },
        planBug("attempts of an operation differ in their request ids", Rule.operationsKeepIDs, [.nexus]) {
            $0.bugs = [.changesRequestIDs]
        },
        planBug("pinned runs follow the current version", Rule.pinsHold, [.deployments]) { $0.bugs = [.forgetsPins] },
    ]

    /// The reviews found these too, and no seed is known to catch them. `--injected-bugs --only` hunts them by their names.
    package static let uncaught: [InjectedBug] = [
        planBug(
            "an undelivered task stays behind when its namespace moves", Rule.waitsEnd,
            [.splits, .workerFaults, .activities]
        ) {
            $0.bugs = [.keepsTasksOfMovedRuns]
        },
        planBug("a Swift run is parked over its cancellation", InvariantChecker.parkRule, [.swift]) {
            $0.bugs = [.parksOverEvents]
        },
    ]

    static func planBug(
        _ name: String, _ rule: some CustomStringConvertible, _ features: Set<Feature>, hasGroups: Bool? = nil,
        from: UInt64 = 1,
        _ inject: @escaping @Sendable (inout SimulationOptions) -> Void
    ) -> InjectedBug {
        var bug = bug("plans: \(name)", from: from, seeds: 150, [:]) {
            $0.profile = nil
            $0.drawPlan(features: features, groups: hasGroups ?? features.contains(.splits))
            inject(&$0)
        }
        (bug.rule, bug.needsControl) = (rule.description, true)
        return bug
    }

    /// - Parameter distort: returns nil to drop the command of the worker.
    private static func distortingCommands(
        _ distort: @escaping @Sendable (Temporal.Command.Attributes) -> Temporal.Command.Attributes?
    ) -> @Sendable (ExecutionCommand) -> ExecutionCommand {
        { command in
            guard case .completeWorkflowTask(var completion) = command else { return command }
            completion.request.commands = completion.request.commands.compactMap {
                $0.attributes.flatMap(distort).map { Temporal.Command(attributes: $0) }
            }
            return .completeWorkflowTask(completion)
        }
    }
}
