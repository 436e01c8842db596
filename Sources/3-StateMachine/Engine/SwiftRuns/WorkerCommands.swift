import RaftoralBase
import RaftoralEngineMessages
import RaftoralModel

/// A change of the `WorkerRegistry`. Only leaders propose these.
protocol RegistryOfWorkersCommand: GroupCommand {}

extension RegistryOfWorkersCommand { static var requiredLevel: UInt32 { Version.contractLevel } }

extension ExecutionCommand.RegisterWorker: RegistryOfWorkersCommand {
    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        guard engine.namespaces[number: worker.namespace] != nil else { throw .moved }
        guard engine.liveWorker(digest: worker.digest, in: worker.namespace) == nil else { return .done }
        var new = worker
        new.owner = NodeID(worker: change.index)
        new.registeredMilliseconds = change.now
        engine.workers.keep(in: engine.namespaces)
        try engine.workers.add(new, with: workflows)
        return .done
    }
}

extension ExecutionCommand.LeadWorkers: RegistryOfWorkersCommand {
    func apply(in engine: ExecutionMachine, _: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.workers.lead(by: token)
        return .done
    }
}

extension ExecutionCommand.EndWorker: RegistryOfWorkersCommand {
    func apply(in engine: ExecutionMachine, _: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        // A deposed leader proposes its entries again, and the next one may have renewed the lease.
        guard token == 0 || token == engine.workers.leadToken else { throw .outdated }
        let isLost = token != 0 && engine.workers[owner].map(engine.isRewound) == false
        engine.workers.end(owner, isLost: isLost, lastRun: lastRun)
        return .done
    }
}

extension ExecutionCommand.ForgetWorker: RegistryOfWorkersCommand {
    func apply(in engine: ExecutionMachine, _: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        engine.workers.forget(owner)
        engine.workers.keep(in: engine.namespaces)
        return .done
    }
}

extension ExecutionCommand.MoveRun: EngineCommand {
    static var requiredLevel: UInt32 { Version.contractLevel }
    var runTarget: Target { .own(run) }

    func apply(in engine: ExecutionMachine, _ change: inout Change) throws(ExecutionRejection) -> ExecutionResult {
        let run = try engine.task(self.run)
        guard let function = run.state.function, function.epoch == epoch else { throw .outdated }
        guard owner != .none else {
            engine.update(run, &change) { $0.swift.returnToQueue(self, engine.workers, $1) }
            return .done
        }
        // A worker has only code of its own namespace.
        guard run.swift.activeOwner?.node.isQueue == true, let worker = engine.workers[owner], !worker.hasEnded,
            worker.has(function.owner.queuedCode)
        else { throw .outdated }
        engine.update(run, &change) { run, change in
            if isOfLevel11 { run.swift.stopStoringAttempts() }
            run.swift.changeOwner(.init(run: run.id, newOwner: owner, newOwnerIncarnation: 1), change.rules)
            run.state.function?.releasedIndex = function.releasedIndex
        }
        return .done
    }
}

extension SwiftPart {
    /// A run that has lost so many workers without advancing is executed alone, and only on a worker.
    package static let suspiciousLossCount: UInt32 = 2

    /// False for a run that stays with its worker only until other code comes: it has stalled, or its input does not fit.
    /// The worker has to end the latter when it is cancelled.
    package var occupiesOwner: Bool {
        run.isRunning && run.state.function?.stalled.isEmpty == true
            && (run.trouble.current?.failureType != Wait.notBegun || run.state.isCancelRequested)
    }

    /// A worker gets a run only from its leader. So a new run waits in its queue, also if a worker has its parent or predecessor.
    func enterQueue(_ workers: WorkerRegistry, in namespace: Namespace.Number) {
        guard let function = run.state.function, !function.owner.isNode else { return }
        let queue = workers.queue(for: function, type: run.request.workflowType.name, in: namespace)
        run.state.function?.owner = queue
        run.state.function?.ownerIncarnation = 0
    }

    /// The run has shown that it does not end its workers here.
    func didAdvance() { if run.state.function?.lossCount != 0 { run.state.function?.lossCount = 0 } }

    fileprivate func returnToQueue(
        _ move: ExecutionCommand.MoveRun, _ workers: WorkerRegistry, _ change: borrowing Change
    ) {
        guard var function = run.state.function else { invariantBroken("the run is one of a function") }
        let former = workers[function.owner]
        let isLoss = former?.isLost == true && occupiesOwner
        let isProven = isLoss && function.lossCount >= Self.suspiciousLossCount && former?.lastRun == run.id.index
        if isLoss {
            function.lossCount = min(function.lossCount, .max - 1) + 1
        } else if former?.hasEnded == false, !move.isUnexecuted, !waitsToRepeatStep {
            function.lossCount = 0
        }
        let queue = workers.queue(for: function, type: run.request.workflowType.name, in: run.state.namespace)
        changeOwner(.init(run: run.id, newOwner: queue, isUnexecuted: move.isUnexecuted), change.rules)
        run.state.function?.lossCount = function.lossCount
        if function.owner.isWorker {
            run.state.function?.releasedIndex = move.isUnexecuted ? function.releasedIndex : change.index
        }
        if move.parkedEventCount > 0 { _ = park(at: move.parkedEventCount) }
        if isProven, let former {
            stall(
                "\(StallCause.fatalToWorkers.rawValue): \(function.lossCount) workers have vanished while they executed it, "
                    + "and the last one, '\(former.identity)', executed nothing else", change)
        } else if function.lossCount >= Self.suspiciousLossCount, run.trouble.current == nil {
            run.trouble.didLoseWorkers(function.lossCount, change)
        }
    }
}
