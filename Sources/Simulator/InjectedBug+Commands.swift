import RaftoralEngineMessages
import RaftoralTemporalMessages

// Bugs by which the engine overlooks a part of a command. Each scripted scenario has to catch one by its own rule.
extension InjectedBug {
    static let ofCommands: [InjectedBug] = [
        workerCommandBug("activities do not hear of their cancellation", .cancellation, CancellationScenario.rule) {
            if case .requestCancelActivityTaskCommandAttributes = $0 { nil } else { $0 }
        },
        workerCommandBug("a new memo is lost", .attributes, AttributeScenario.rule) {
            if case .modifyWorkflowPropertiesCommandAttributes = $0 { nil } else { $0 }
        },
        workerCommandBug("the result of a cron run is lost", .cron, CronScenario.rule) {
            guard case .completeWorkflowExecutionCommandAttributes = $0 else { return $0 }
            return .completeWorkflowExecutionCommandAttributes(.init())
        },
        commandBug("a repeated reset begins another run", .reset, ResetScenario.rule) {
            guard case .reset(var reset) = $0 else { return $0 }
            reset.request.requestID = ""
            return .reset(reset)
        },
        commandBug("a reset ends the pause of an activity", .controls, ControlScenario.rule) {
            guard case .resetActivity(var reset) = $0 else { return $0 }
            reset.request.keepPaused = false
            return .resetActivity(reset)
        },
        commandBug("a deleted activity is only terminated", .standaloneEnds, StandaloneEndScenario.rule) {
            guard case .deleteStandaloneActivity(let deletion) = $0 else { return $0 }
            let request = deletion.request
            return .terminateStandaloneActivity(
                .init(request: .init(activityID: request.activityID, runID: request.runID)))
        },
        commandBug("a deprecated namespace starts runs", .registry, RegistryScenario.rule) {
            guard case .updateNamespace(var update) = $0 else { return $0 }
            update.deprecates = false
            return .updateNamespace(update)
        },
        commandBug("a schedule forgets its time zone", .overlap, OverlapScenario.rule) {
            guard case .createSchedule(var creation) = $0 else { return $0 }
            creation.definition.spec.timezoneName = ""
            return .createSchedule(creation)
        },
        commandBug("a batch job counts runs without acting on them", .jobs, JobScenario.rule) {
            guard case .batchStep(var step) = $0 else { return $0 }
            step.commands = []
            return .batchStep(step)
        },
        commandBug("a termination only asks a run to cancel itself", .stall, StallScenario.rule) {
            guard case .terminate(let end) = $0 else { return $0 }
            return .cancel(.init(request: .init(workflowExecution: end.request.workflowExecution)))
        },
        commandBug("a stopped batch job counts as completed", .stoppedJob, StoppedJobScenario.rule) {
            guard case .endBatch(var end) = $0 else { return $0 }
            end.problem = ""
            return .endBatch(end)
        },
        commandBug("a removed search attribute stays", .attributes, AttributeScenario.rule) {
            guard case .searchAttributes(let names) = $0 else { return $0 }
            return .searchAttributes(.init(added: names.added))
        },
        commandBug("a completion over HTTP loses its result", .completion, CompletionScenario.rule) {
            guard case .completeOperation(var completion) = $0 else { return $0 }
            completion.outcome.content = []
            return .completeOperation(completion)
        },
        commandBug("an import keeps the first read of a parent", .move, MoveScenario.rule) {
            guard case .importRun(let run) = $0, run.stage == .fenced, !run.execution.workflowID.hasSuffix("early")
            else { return $0 }
            return .markRun(.init(epoch: run.epoch, execution: run.execution, stage: .fenced))
        },
        commandBug("an import leaves its namespace open", .move, MoveScenario.rule) {
            guard case .beginImport(var begin) = $0 else { return $0 }
            begin.closesNamespace = false
            return .beginImport(begin)
        },
        commandBug("an import releases a run that has failed", .move, MoveScenario.rule) {
            guard case .markRun(var mark) = $0 else { return $0 }
            mark.stage = .fenced
            return .markRun(mark)
        },
        commandBug("a piece of a reset changes a signal", .reset, ResetScenario.rule) {
            guard case .resetPiece(var piece) = $0, piece.content.last == UInt8(ascii: "~") else { return $0 }
            piece.content[piece.content.count - 1] = 0
            return .resetPiece(piece)
        },
    ]

    private static func commandBug(
        _ name: String, _ kind: ScenarioKind, _ rule: String,
        _ distort: @escaping @Sendable (ExecutionCommand) -> ExecutionCommand
    ) -> InjectedBug {
        var bug = bug(name, seeds: 10, seconds: 6, [:]) {
            $0.distortion = distort
            $0.playCalmly(kind)
        }
        bug.rule = rule
        return bug
    }

    private static func workerCommandBug(
        _ name: String, _ kind: ScenarioKind, _ rule: String,
        _ distort: @escaping @Sendable (Temporal.Command.Attributes) -> Temporal.Command.Attributes?
    ) -> InjectedBug {
        commandBug(name, kind, rule, distortingCommands(distort))
    }

    /// - Parameter distort: returns nil to drop the command of the worker.
    static func distortingCommands(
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
