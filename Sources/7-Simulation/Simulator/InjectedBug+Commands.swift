import RaftoralAuditor
import RaftoralEngineMessages
import RaftoralTemporalMessages

// Bugs by which the engine overlooks a part of a command. An exercise has to catch each by its own rule.
extension InjectedBug {
    static let ofCommands: [InjectedBug] = [
        commandBug("a reset ends the pause of an activity", .controls) {
            guard case .resetActivity(var reset) = $0 else { return $0 }
            reset.request.keepPaused = false
            return .resetActivity(reset)
        },
        commandBug("a deleted activity is only terminated", .standalone) {
            guard case .deleteStandaloneActivity(let deletion) = $0 else { return $0 }
            let request = deletion.request
            return .terminateStandaloneActivity(
                .init(request: .init(activityID: request.activityID, runID: request.runID)))
        },
        commandBug("a schedule forgets its time zone", .calendar) {
            guard case .createSchedule(var creation) = $0 else { return $0 }
            creation.definition.spec.timezoneName = ""
            return .createSchedule(creation)
        },
        commandBug("a batch job counts runs without acting on them", .workflowJob) {
            guard case .batchStep(var step) = $0 else { return $0 }
            step.commands = []
            return .batchStep(step)
        },
        commandBug("a stopped batch job counts as completed", .stoppedJob) {
            guard case .endBatch(var end) = $0 else { return $0 }
            end.problem = ""
            return .endBatch(end)
        },
        commandBug("a completion over HTTP loses its result", .completion, .firstCompletionCounts) {
            guard case .completeOperation(var completion) = $0 else { return $0 }
            completion.outcome.content = []
            return .completeOperation(completion)
        },
        commandBug("an import keeps the first read of a parent", .move, .movesLoseNothing) {
            guard case .importRun(let run) = $0, run.stage == .fenced, !run.execution.workflowID.hasSuffix("early")
            else { return $0 }
            return .markRun(.init(epoch: run.epoch, execution: run.execution, stage: .fenced))
        },
        commandBug("an import leaves its namespace open", .move, .movesLoseNothing) {
            guard case .beginImport(var begin) = $0 else { return $0 }
            begin.closesNamespace = false
            return .beginImport(begin)
        },
        commandBug("an import releases a run that has failed", .move, .movesLoseNothing) {
            guard case .markRun(var mark) = $0 else { return $0 }
            mark.stage = .fenced
            return .markRun(mark)
        },
    ]

    private static func commandBug(
        _ name: String, _ kind: ExerciseKind, _ distort: @escaping @Sendable (ExecutionCommand) -> ExecutionCommand
    ) -> InjectedBug {
        exerciseBug(name, kind) { $0.distortion = distort }
    }

    private static func commandBug(
        _ name: String, _ kind: ScenarioKind, _ rule: Rule,
        _ distort: @escaping @Sendable (ExecutionCommand) -> ExecutionCommand
    ) -> InjectedBug {
        var bug = bug(name, seeds: 10, seconds: 6, [:]) {
            $0.distortion = distort
            $0.playCalmly(kind)
        }
        bug.rule = rule.description
        return bug
    }
}
