import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralTemporalMessages

// An entry that was written during an upgrade may have fields of the next level, which the nodes of its own level have dropped. The
// engine drops them before it applies the entry, so the code of a command obeys all fields that it gets.
extension Rules {
    /// The command as a program of this level reads it. The commands inside a batch step or a schedule's entry stay as they are.
    func withoutNewFields(_ command: ExecutionCommand) -> ExecutionCommand {
        switch command {
        case .start(var start) where !isLevel7:
            start.request.links = []
            start.request.onConflictOptions = nil
            start.request.versioningOverride = []
            start.request.eagerWorkerDeploymentOptions = []
            start.signal?.links = []
            start.update?.request?.dropNewFields()
            return .start(start)
        case .signal(var signal) where !isLevel7:
            signal.request.links = []
            return .signal(signal)
        case .cancel(var cancel) where !isLevel7:
            cancel.request.links = []
            return .cancel(cancel)
        case .terminate(var terminate) where !isLevel7:
            terminate.request.links = []
            return .terminate(terminate)
        case .update(var update) where !isLevel7:
            update.request.request?.dropNewFields()
            return .update(update)
        case .startActivity(var start) where !isLevel7:
            start.taskQueue = ""
            return .startActivity(start)
        case .endNexusAttempt(var end) where !isLevel8:
            end.outcome.retryAfterMilliseconds = 0
            return .endNexusAttempt(end)
        case .updateNamespace(var update) where !isLevel8:
            update.id = ""
            return .updateNamespace(update)
        case .batchStep(var step) where !isLevel8:
            step.newestRunID = ""
            step.isPart = false
            step.previousHash = 0
            step.hash = 0
            return .batchStep(step)
        case .startBatch(var start) where !isLevel9:
            start.confirmed = []
            if !isLevel8 {
                start.selection = nil
                start.variant = nil
            }
            return .startBatch(start)
        case .beginImport(var begin) where !isLevel9:
            begin.epoch = 0
            return .beginImport(begin)
        case .holdRun(var hold) where !isLevel9:
            hold.beforeRevision = 0
            return .holdRun(hold)
        case .discardRun(var discard) where !isLevel9:
            discard.heldMilliseconds = 0
            return .discardRun(discard)
        case .configureQueue(var configure) where !isLevel10:
            configure.onlyCreates = false
            return .configureQueue(configure)
        case .reset(var reset) where !isLevel11:
            reset.judgedProgress = 0
            return .reset(reset)
        case .deleteObject(var delete) where !isLevel11:
            delete.delayedRunIDs = []
            return .deleteObject(delete)
        case .advance(var advance) where !isLevel10:
            advance.presence = nil
            advance.announcesJump = false
            return .advance(advance)
        default: return command
        }
    }

    /// The same for a command of a Swift run.
    func withoutNewFields(_ command: Command) -> Command {
        switch command {
        case .checkpoint(var checkpoint) where !isLevel12:
            checkpoint.failedAttempt = nil
            checkpoint.nextStep = nil
            checkpoint.takesTime = false
            if isLevel11 { return .checkpoint(checkpoint) }
            checkpoint.slot = nil
            if isLevel10 { return .checkpoint(checkpoint) }
            checkpoint.searchAttributes = [:]
            checkpoint.exhaustion = nil
            checkpoint.isFinal = false
            checkpoint.undoneKey = ""
            if !isLevel9 { checkpoint.begunCount = 0 }
            return .checkpoint(checkpoint)
        case .delegation(var delegation) where !isLevel11:
            delegation.isCancellation = false
            delegation.runKey = ""
            delegation.header = []
            delegation.arguments = []
            delegation.salt = nil
            if isLevel10 { return .delegation(delegation) }
            delegation.options = nil
            delegation.onMaxAttempts = ""
            if !isLevel9 { delegation.withdraws = false }
            if !isLevel7 {
                delegation.isSignal = false
                delegation.parentEnd = .unspecified
            }
            return .delegation(delegation)
        case .timerStart(var timer) where !isLevel11:
            timer.endMilliseconds = 0
            return .timerStart(timer)
        case .signalWait(var wait) where !isLevel11:
            wait.endMilliseconds = 0
            return .signalWait(wait)
        case .end(var end) where !isLevel12:
            end.unreadPositions = []
            if isLevel11 { return .end(end) }
            end.next?.runKey = ""
            end.next?.header = []
            end.state = nil
            end.clearsState = false
            return .end(end)
        default: return command
        }
    }
}

extension Temporal.Request {
    fileprivate mutating func dropNewFields() {
        links = []
        completionCallbacks = []
        propagatedNexusSerializationContext = []
    }
}
